//go:build integration

package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
)

func runOutageSeeds(t *testing.T, n int, run runner) Counts {
	total := checkSeeds(t, n, outagePlan, run)
	t.Logf("%d seeds: %d elections, %d cold starts, %d waits, %d of %d writes given up", n, total.Elections, total.ColdStarts, total.Waits, total.LostWrites, total.Acked)
	needManySeeds(t)
	return total
}

func TestOutages(t *testing.T) {
	n := seedCount(150, 20)
	total := runOutageSeeds(t, n, runOutages)
	require.GreaterOrEqual(t, total.ColdStarts, uint64(n-1))
	require.GreaterOrEqual(t, total.Waits, uint64(n/10))
}

func TestFaultsAtChanges(t *testing.T) {
	n := seedCount(150, 20)
	require.GreaterOrEqual(t, runOutageSeeds(t, n, runSteered).Waits, uint64(n/10))
}

func TestUpgradeAndRollback(t *testing.T) {
	n := seedCount(40, 6)
	require.GreaterOrEqual(t, runOutageSeeds(t, n, runUpgrade).Handovers, uint64(n))
}

// The election of release 0.3.0 loses writes that a surviving copy holds. Each search starts at a seed that has shown this.
func TestOutagesNeedOrderedCopies(t *testing.T) {
	for mode, from := range map[string]uint64{"strict": 18, "async": 45} {
		t.Run(mode, func(t *testing.T) {
			for seed := from; seed < from+400; seed += 2 {
				v := runOutages(outagePlan(seed).with(func(p *Params) { p.Omit = core.RuleFeatures2 }), false).Violation
				if v != nil && v.Name == staleCopyWon {
					t.Logf("seed %d: %s", seed, v)
					require.Nil(t, runOutages(outagePlan(seed), false).Violation)
					return
				}
			}
			t.Fatal("no seed loses a write")
		})
	}
}

func TestSimulatedColdStartWithOutdatedVoter(t *testing.T) {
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
