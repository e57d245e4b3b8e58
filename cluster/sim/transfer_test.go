package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// migrating leaves out the two faults that reassign a slot by force, which gives up its keys.
func migrating(p *Params) {
	p.Migrations, p.On[faultMoveSlot], p.On[faultRaceSlots], p.On[faultCrash] = true, false, false, true
}

func TestAtomicMigration(t *testing.T) {
	n := seedCount(20, 8)
	total := runSeeds(t, n, func(seed uint64) Plan {
		return newPlan(seed, *simLen, func(p *Params) {
			migrating(p)
			p.Strict, p.InPlace = seed%4 != 0, seed%2 == 0
		})
	})
	t.Logf("%d seeds: %d handoffs, %d inherited migrations, %d elections", n, total.Handoffs, total.Inherited, total.Elections)
	require.Greater(t, total.Handoffs, uint64(n))
	require.Positive(t, total.Inherited)
}
