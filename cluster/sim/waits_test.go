package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func waitsPlan(seed uint64, ablate bool) Plan {
	pl := newPlan(seed, 8, func(p *Params) { p.waits, p.ablateWaits, p.On[faultCrash], p.Encode = true, ablate, true, false })
	pl.Clients = 0
	return pl
}

func TestWaitsOfLostEntryNodesEnd(t *testing.T) {
	total := runSeeds(t, seedCount(6, 3), func(seed uint64) Plan { return waitsPlan(seed, false) })
	needManySeeds(t)
	require.Positive(t, total.endedWaits)
	require.Positive(t, total.droppedRequests)
}

func TestWaitsNeedTheOwnersRule(t *testing.T) {
	var found *Violation
	for seed := uint64(1); found == nil && seed < 30; seed++ {
		found = Run(waitsPlan(seed, true)).Violation
	}
	require.NotNil(t, found)
	require.Equal(t, waitOrphaned, found.Name)
}
