package listpack

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMoveSearchAndWithinAgreeWithASlice(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	element := func() string {
		if r.IntN(2) == 0 {
			return strconv.FormatInt(int64(r.Uint64())>>r.IntN(64), 10)
		}
		return strings.Repeat("x", r.IntN(2<<r.IntN(8)))
	}
	pack := func(model []string) Pack {
		p := New(nil)
		for _, s := range model {
			p = p.Append([]byte(s))
		}
		return p
	}
	for range 1000 {
		model, longest := make([]string, 1+r.IntN(12)), 0
		for i := range model {
			model[i] = element()
			longest = max(longest, len(model[i]))
		}
		p, inserted := pack(model), New(nil)
		for _, s := range model {
			inserted = inserted.Insert(inserted.End(), []byte(s))
		}
		require.Equal(t, inserted, p)
		require.True(t, p.Within(longest))
		require.False(t, p.Within(longest-1))

		wanted, skip, index := model[r.IntN(len(model))], r.IntN(3), -1
		for i := 0; i < len(model) && index < 0; i += skip + 1 {
			if model[i] == wanted {
				index = i
			}
		}
		if at, before := p.Search(p.First(), []byte(wanted), skip); index < 0 {
			require.Equal(t, -1, at)
		} else {
			require.Equal(t, [2]int{p.Seek(index), index / (skip + 1)}, [2]int{at, before})
		}

		position := func(i int) int { return len(pack(model[:i])) - 1 }
		from := r.IntN(len(model))
		end, to := from+1+r.IntN(len(model)-from), r.IntN(len(model)+1)
		if from < to && to < end {
			continue
		}
		moved := p.Move(position(from), position(end), position(to))
		if to > from {
			to -= end - from
		}
		model = slices.Insert(slices.Concat(model[:from], model[end:]), to, model[from:end]...)
		require.Equal(t, pack(model), p)
		require.Equal(t, position(to), moved)
	}
}
