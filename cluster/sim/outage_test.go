package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
)

func runOutageSeeds(t *testing.T, n int, run func(Plan, bool) Result) (total Counts) {
	for seed := *simSeed; seed < *simSeed+uint64(n); seed++ {
		pl := outagePlan(seed)
		r := run(pl, *simTrace)
		if r.Violation != nil {
			t.Errorf("seed %d: %s", seed, report(pl, r))
		}
		total.add(&r.Counts)
	}
	t.Logf("%d seeds: %d elections, %d cold starts, %d waits, %d of %d writes given up", n, total.Elections, total.ColdStarts, total.Waits, total.LostWrites, total.Acked)
	return total
}

func TestOutages(t *testing.T) {
	n := seedCount(150, 30)
	total := runOutageSeeds(t, n, runOutages)
	require.GreaterOrEqual(t, total.ColdStarts, uint64(n-1))
	require.GreaterOrEqual(t, total.Waits, uint64(n/10))
}

func TestUpgradeAndRollback(t *testing.T) {
	n := seedCount(40, 6)
	require.GreaterOrEqual(t, runOutageSeeds(t, n, runUpgrade).Handovers, uint64(n))
}

// The election of release 0.3.0 loses writes that a surviving copy holds, in both modes. With -sim.seeds, this counts the seeds.
func TestOutagesNeedOrderedCopies(t *testing.T) {
	var failed [2]int
	seed := uint64(0)
	for seed < uint64(seedCount(300, 300)) && (*simSeeds != 0 || slices.Contains(failed[:], 0)) {
		seed++
		v := runOutages(outagePlan(seed).with(func(p *Params) { p.Omit = core.RuleFeatures2 }), false).Violation
		if v != nil && v.Name == staleCopyWon {
			t.Logf("seed %d: %s", seed, v)
			failed[seed%2]++
		}
	}
	t.Logf("of %d seeds, %d lose a write in strict mode and %d in async mode", seed, failed[0], failed[1])
	require.NotContains(t, failed, 0)
}

func TestColdStartWithOutdatedVoter(t *testing.T) {
	eachKept(t, "testdata/cold-start-with-outdated-voter.plan", func(_ string, kept Plan) {
		runSeeds(t, seedCount(200, 24), func(variant uint64) Plan {
			pl, r := kept.with(func(p *Params) { p.Strict = variant%2 == 0 }), stream(variant, forFaults)
			pl.Clients, pl.Faults = 1+int(variant/2%2), slices.Clone(pl.Faults)
			for i := range pl.Faults {
				pl.Faults[i].At += r.in(-100*ms, 100*ms)
			}
			return pl
		})
	})
}
