//go:build integration

package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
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

func TestColdUpgrade(t *testing.T) {
	n := seedCount(100, 12)
	require.GreaterOrEqual(t, runOutageSeeds(t, n, runColdUpgrade).ColdStarts, uint64(n))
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
