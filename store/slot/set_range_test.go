package slot

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAddRangeMatchesSingleAdds(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		first := r.IntN(Count)
		last := min(first+r.IntN(1<<r.IntN(15)), Count-1)
		var want Set
		for n := first; n <= last; n++ {
			want.Add(Slot(n))
		}
		require.True(t, want == SetOf(Range{Slot(first), Slot(last)}), "%d-%d", first, last)
	}
}
