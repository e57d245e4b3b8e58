package topology

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEndOfRunMatchesALinearSearch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var owners SlotTable
		for range r.IntN(40) {
			owners[r.IntN(len(owners))] = 1
		}
		for range 20 {
			at := r.IntN(len(owners))
			want := at
			for want+1 < len(owners) && owners[want+1] == owners[at] {
				want++
			}
			require.Equal(t, want, owners.EndOfRun(at))
		}
	}
}
