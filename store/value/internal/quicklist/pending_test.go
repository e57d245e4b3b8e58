package quicklist

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/dictionary"
	"github.com/sextantdb/sextant/store/internal/pool"
)

func TestReadsOfACompressedNodeDecodeItOnce(t *testing.T) {
	const limit, middle = 40, 100
	p, l := pool.New(arena.NewArena()), New()
	defer p.Close()
	p.Codec.SetEnabled(true)
	new(pool.Visitor).Attach(l, p)
	for i := range 2 * middle {
		l.Push(fmt.Append(nil, "a job that waits in a queue, number ", i), false, limit)
	}
	for _, want := range []string{"first", "other"} {
		l.Set(middle, []byte(want), limit)
		l.CompressNodes(new(dictionary.Buffer), math.MaxInt)
		require.NotZero(t, l.row.at(middle/limit).rawBytes)
		got, it := l.At(middle).Str, l.From(middle, false)
		require.Equal(t, want, string(got))
		require.Same(t, &got[0], &it.Here().Str[0])
		require.Zero(t, testing.AllocsPerRun(10, func() { it = l.From(middle, false) }))
	}
}
