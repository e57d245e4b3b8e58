package keysort

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFirstMatchesComparisonSort(t *testing.T) {
	var s Sorter
	byIndex := func(a, b int) int { return b - a }
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		want := make([]Item, r.IntN(1<<r.IntN(12)))
		s.Reset(0)
		mask := r.Uint64() >> r.IntN(65) << r.IntN(64)
		for i := range want {
			want[i] = Item{[]uint64{r.Uint64() & mask, r.Uint64() >> r.IntN(64), uint64(i) / (1 + seed%2)}[seed%3], i}
			s.Add(want[i].Key, i)
		}
		slices.SortFunc(want, func(a, b Item) int { return cmp.Or(cmp.Compare(a.Key, b.Key), byIndex(a.Index, b.Index)) })
		n := min(len(want), r.IntN(2*len(want)+1))
		require.True(t, slices.Equal(want[:n], s.First(n, byIndex)), "seed %d", seed)
	}
}

func TestKeysKeepOrder(t *testing.T) {
	floats := []float64{math.Inf(-1), -2.5, -5e-324, math.Copysign(0, -1), 0, 5e-324, 1, math.Inf(1)}
	for _, a := range floats {
		for _, b := range floats {
			require.Equal(t, cmp.Compare(a, b), cmp.Compare(FloatKey(a), FloatKey(b)), "%v, %v", a, b)
		}
	}
	texts := []string{"", "a", "aaaaaaa", "aaaaaaaa", "aaaaaaab and more", "ab", "\xff"}
	for i := 1; i < len(texts); i++ {
		require.Less(t, PrefixKey([]byte(texts[i-1])), PrefixKey([]byte(texts[i])))
	}
}
