package stream

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/dictionary"
	"github.com/sextantdb/sextant/store/internal/pool"
)

const backlogEntries = 1000

func backlogValue(ms uint64) []byte {
	return fmt.Appendf(nil, "a job that waits in a queue, number %d", ms)
}

// newBacklog returns an attached stream with the IDs 1-0 to backlogEntries-0.
func newBacklog(t testing.TB, compress bool) *Stream {
	p, s := pool.New(arena.NewArena()), New()
	t.Cleanup(p.Close)
	p.Codec.SetEnabled(compress)
	new(pool.Visitor).Attach(s, p)
	for ms := uint64(1); ms <= backlogEntries; ms++ {
		s.Append(ID{Ms: ms}, [][]byte{[]byte("job"), backlogValue(ms)}, &Limits{NodeEntries: 40})
	}
	s.CompressNodes(new(dictionary.Buffer), math.MaxInt)
	require.Equal(t, compress, s.SavedBytes() > 0)
	return s
}

func TestLookupsInACompressedNodeDecodeItOnce(t *testing.T) {
	s, found := newBacklog(t, true), true
	require.Zero(t, testing.AllocsPerRun(10, func() {
		for ms := uint64(401); ms <= 440; ms++ {
			found = found && s.Has(ID{Ms: ms}) && !s.Has(ID{ms, 1})
		}
	}))
	require.True(t, found)

	require.True(t, s.Delete(ID{Ms: 439}))
	s.CompressNodes(new(dictionary.Buffer), math.MaxInt)
	it := s.Range(ID{Ms: 439}, MaxID, false)
	require.True(t, it.Next())
	_, val := it.Field()
	require.Equal(t, backlogValue(440), val)
}

func BenchmarkHas(b *testing.B) {
	for _, compress := range []bool{false, true} {
		b.Run(fmt.Sprint("compress=", compress), func(b *testing.B) {
			s := newBacklog(b, compress)
			for i := uint64(0); b.Loop(); i++ {
				s.Has(ID{Ms: 1 + i%backlogEntries})
			}
		})
	}
}
