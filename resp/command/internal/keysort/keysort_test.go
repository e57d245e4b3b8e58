package keysort

import (
	"bytes"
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

func TestAllByTextMatchesComparisonSort(t *testing.T) {
	var s Sorter
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		want := make([]Item, r.IntN(1<<r.IntN(11)))
		texts := make([][]byte, len(want))
		keys, prefix := 1+r.Uint64N(1<<r.IntN(8)), bytes.Repeat([]byte{'p'}, r.IntN(20))
		s.Reset(0)
		for i := range want {
			texts[i] = slices.Clone(prefix)
			for range r.IntN(14) {
				texts[i] = append(texts[i], "\x00\x00\x00a\xff"[r.IntN(5)]) // PrefixKey pads with zeros too
			}
			want[i] = Item{r.Uint64N(keys), i}
			s.Add(want[i].Key, i)
		}
		keyOf := slices.Clone(want)
		order := func(a, b Item) int {
			return cmp.Or(cmp.Compare(keyOf[a.Index].Key, keyOf[b.Index].Key), bytes.Compare(texts[a.Index], texts[b.Index]))
		}
		got := s.AllByText(func(i int) []byte { return texts[i] })
		require.True(t, slices.IsSortedFunc(got, order), "seed %d", seed)
		slices.SortFunc(got, func(a, b Item) int { return a.Index - b.Index })
		require.True(t, slices.EqualFunc(want, got, func(a, b Item) bool { return a.Index == b.Index }), "seed %d", seed)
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
