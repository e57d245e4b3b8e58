package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// sharedPlan changes the shared state under the faults of a seed, and under voter changes.
func sharedPlan(seed uint64) Plan {
	pl := newPlan(seed, 12, func(p *Params) { p.sharedState, p.On[faultVoters], p.Encode = true, true, false })
	pl.Clients = 0
	return pl
}

// voterChangePlan changes the voters often, between partitions and slow disks. The first legacy nodes behave like release 0.3.0.
func voterChangePlan(seed uint64, legacy int) Plan {
	pl := newPlan(seed, 16, func(p *Params) {
		p.sharedState, p.sharedLegacy, p.Encode, p.FaultEvery = true, legacy, false, p.T/3
		p.On = [faultKinds]bool{faultVoters: true, faultSplit: true, faultSlowFsync: true}
	})
	oneShard(&pl)
	pl.Clients = 0
	for i := range pl.Faults {
		pl.Faults[i].A %= 3
		pl.Faults[i].B %= 3
	}
	return pl
}

func TestSharedState(t *testing.T) {
	n := seedCount(20, 4)
	require.Greater(t, runSeeds(t, n, sharedPlan).sharedChanges, uint64(10*n))
}

func TestSharedStateFollowsVoterChanges(t *testing.T) {
	n := seedCount(60, 10)
	require.Greater(t, runSeeds(t, n, func(seed uint64) Plan { return voterChangePlan(seed, 0) }).sharedChanges, uint64(10*n))
}

// In this seed nine nodes compete, and slow disks and links make a ballot take about half a second.
func TestSharedStateProgressesUnderContention(t *testing.T) {
	r := Run(sharedPlan(102))
	require.Nil(t, r.Violation)
	require.Greater(t, r.Counts.sharedChanges, uint64(20))
}

// Release 0.3.0 is safe only while the voters stay the same, so these runs pin them.
func TestSharedStateWithLegacyMembers(t *testing.T) {
	n := seedCount(20, 4)
	total := runSeeds(t, n, func(seed uint64) Plan {
		pl := voterChangePlan(seed, 1+int(seed%2)).with(func(p *Params) { p.AutoVoters = false })
		pl.Faults = slices.DeleteFunc(pl.Faults, func(f Fault) bool { return f.Kind == faultVoters })
		return pl
	})
	require.Greater(t, total.sharedChanges, uint64(10*n))
}

// The search starts at a seed that is known to lose a change.
func TestSharedStateNeedsJointConsensus(t *testing.T) {
	for seed := uint64(37); seed < 500; seed++ {
		if v := Run(voterChangePlan(seed, 3)).Violation; v != nil && v.Name == sharedLost {
			require.Nil(t, Run(voterChangePlan(seed, 0)).Violation, "seed %d fails with the rule too", seed)
			t.Logf("seed %d: %.200s", seed, v.Error())
			return
		}
	}
	t.Fatal("no seed shows a violation")
}
