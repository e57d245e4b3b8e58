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

// A primary of release 0.3.0 abandons a marked branch, and the shard fails before a replica has replaced its files of that branch.
func TestAbandonedFilesAreAKnownFailure(t *testing.T) {
	pl := outagePlan(2).with(func(p *Params) {
		p.Omit, p.upgrading = core.RuleFeatures2, true
		p.persistence, p.saveMax, p.LoadMax, p.FsyncAlways = savePoints, 1000*p.T, 0, false
	})
	pl.Primaries, pl.Replicas, pl.Clients = 1, 2, 2
	o := beginOperations(pl, *simTrace)
	w := o.w
	successor, replica, legacy := w.procs[0], w.procs[1], w.procs[2]
	upgrade := func(p *proc) {
		o.stop(p)
		p.cfg.Omit = 0
		o.recover()
	}
	promote := func(p *proc, mode core.FailoverMode) {
		p.admin(core.Admin{Kind: core.AdminFailover, Mode: mode})
		require.True(t, w.until(5*w.p.T, p.serves), w.dump())
	}
	upgrade(replica)
	upgrade(successor)
	promote(successor, core.FailoverPlain)

	o.cut(func(x, _ *proc) bool { return x == legacy })
	w.run(10 * w.p.T)
	replica.saveNow()
	legacy.data.slowSync = 100 * w.p.T
	o.heal()
	promote(legacy, core.FailoverTakeover)
	o.recover()
	promote(successor, core.FailoverPlain)
	upgrade(legacy)
	require.Nil(t, w.bad)

	for _, p := range w.procs {
		p.kill(true)
	}
	o.recover()
	require.NotNil(t, w.bad)
	require.Equal(t, abandonedFiles, w.bad.Name, w.bad.Text)
}
