package sorting

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// Whatever LIMIT leaves, it is that part of all elements in their order, equal ones as they came.
func TestPartsAreThoseOfTheWholeOrder(t *testing.T) {
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		s := &call{alpha: r.IntN(2) == 0, descending: r.IntN(2) == 0, offset: int64(r.IntN(12)) - 2, count: int64(r.IntN(60)) - 1}
		weights := []float64{0, 1, -1, 1e300, -1e300, 1e-300, 2.5, -2.5, 3}
		all := make([]element, r.IntN(120))
		for i := range all {
			all[i].text = fmt.Append(nil, "element", r.IntN(50))
			if s.alpha && r.IntN(6) > 0 {
				all[i].by = fmt.Append(nil, []string{"", "a", "longer than a head", "longer than that"}[r.IntN(4)], r.IntN(20))[:r.IntN(3)]
			}
			all[i].weight = weights[r.IntN(len(weights))] * float64(1-2*r.IntN(2))
		}
		want := slices.Clone(all)
		slices.SortStableFunc(want, func(a, b element) (n int) {
			if s.alpha {
				n = cmp.Or(cmp.Compare(min(cap(a.by), 1), min(cap(b.by), 1)), bytes.Compare(a.by, b.by))
			} else {
				n = cmp.Or(cmp.Compare(a.weight, b.weight), bytes.Compare(a.text, b.text))
			}
			if s.descending {
				n = -n
			}
			return n
		})
		from, to := s.part(len(want))
		require.Equal(t, want[from:to], append([]element{}, s.ordered(all)...), "seed %d", seed)
	}
}
