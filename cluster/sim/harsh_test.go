//go:build integration

package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/store/slot"
)

func TestHarshOperations(t *testing.T) {
	n := seedCount(30, 6)
	total := checkSeeds(t, n, HarshPlan, RunOperations)
	needManySeeds(t)
	require.Greater(t, total.Elections, uint64(2*n))
}

// Each rule is switched off in a run of the fault that it is for. The same run must pass with the rule.
func TestRulesBite(t *testing.T) {
	cases := []struct {
		name   string
		rule   core.Rule
		fault  func(operator)
		seenAs string
	}{
		{"frozen-renewal", core.RuleFrozenRenewal, operator.slowDisks, unavailable},
		{"final-leases", core.RuleFinalLeases, operator.splitVoterChange, "two leased primaries"},
		{"urgent", core.RuleUrgent, operator.slowDisks, unavailable},
		{"lease-duration", core.RuleLeaseDuration, operator.isolateWithLongerTimeout, "two leased primaries"},
		{"unleased", core.RuleUnleased, operator.partition, unavailable},
		{"position", core.RulePosition, operator.restartPrimary, "slow restart"},
		{"site-proof", core.RuleSiteProof, operator.restartPrimary, "slow restart"},
		{"probation", core.RuleProbation, operator.cloneShard, unavailable},
		{"resume", core.RuleResume, operator.rollBack, "told write lost"},
		{"full-sync", core.RuleFullSync, operator.crashInFullSync, "stale copy won"},
		{"save-count", core.RuleSaveCount, operator.rollBack, "register went back"},
		{"preference", core.RulePreference, operator.outageWithSavedReplica, staleCopyWon},
		{"keepers", core.RuleKeepers, operator.outageAfterHandover, staleCopyWon},
		{"clean-stop", core.RuleCleanStop, operator.stopAhead, staleCopyWon},
	}
	skip := map[core.Rule]uint64{core.RuleResume: 29, core.RuleSaveCount: 43} // seeds that have shown no violation
	covered := core.RuleSeedsAccept | core.RuleForeignCopy                    // TestSeedsMustAcceptTheFirstVoters, and a test in core
	for _, a := range ablations {
		covered |= a.rule
	}
	for _, c := range scenarioRules {
		covered |= c.rule
	}
	for _, c := range cases {
		covered |= c.rule
		t.Run(c.name, func(t *testing.T) {
			run := func(seed uint64, omit core.Rule) *Violation {
				o := harshCluster(seed, omit)
				c.fault(o)
				return o.w.bad
			}
			for seed := skip[c.rule] + 1; seed <= skip[c.rule]+60; seed++ {
				if v := run(seed, c.rule); v != nil && v.Name == c.seenAs {
					t.Logf("seed %d: %.200s", seed, v)
					require.Nil(t, run(seed, 0), "seed %d", seed)
					return
				}
			}
			t.Fatal("no invariant breaks without the rule")
		})
	}
	require.Equal(t, core.AllRules, covered, "a rule has no test")
}

// Slow voters accept a primary's higher epoch after it has abandoned that round. Its next round builds on that record.
func TestPrimaryServesWhileItRepeatsAnEpochBump(t *testing.T) {
	o := sixNodes(t, func(*Params) {})
	w, primaries := o.w, o.w.primaries()
	fsyncTakes := func(d core.Mono) {
		for _, p := range w.procs[1:] {
			p.disk.slow, p.disk.slowAtLeast, p.disk.slowBy = core.Never, d, d
		}
	}
	w.tap = func(m *bus.Msg) {
		if m.Kind() == bus.KindAccept {
			w.tap = nil
			fsyncTakes(3 * w.p.T)
		}
	}
	for range 2 {
		w.procs[0].admin(core.Admin{Kind: core.AdminBumpEpoch})
		o.requireSteady(w.p.T, primaries)
		fsyncTakes(w.p.T / 10)
		o.requireSteady(5*w.p.T, primaries)
	}
	require.Nil(t, w.bad)
	require.Greater(t, w.procs[0].insp.Rec.Epoch, uint64(1))
}

// An election takes several fsyncs, so the two replicas of a failed primary must wait for each other for longer than T.
func TestCandidatesOnSlowDisksDoNotDuel(t *testing.T) {
	var seeds []uint64
	if *simSeeds == 0 {
		seeds = []uint64{
			7200003, 7300074, // only one replica counts the other's unchosen proposal
			1799187233000105, // the worse candidate has the faster disk
		}
	}
	for i := range uint64(seedCount(24, 2)) {
		seeds = append(seeds, *simSeed+i)
	}
	for _, seed := range seeds {
		pl := HarshPlan(seed)
		pl.Primaries, pl.Replicas = 3, 2
		o := beginOperations(pl, *simTrace)
		primary, _ := o.pair()
		fsync := pick(o.r, o.w.p.T, 2*o.w.p.T)
		for _, p := range o.w.procs {
			if o.r.pct(80) {
				p.disk.slow, p.disk.slowAtLeast, p.disk.slowBy = core.Never, fsync, fsync
			}
		}
		o.kill(primary)
		o.w.requireAvailable(3*o.w.p.T+30*fsync, true)
		if o.w.bad != nil {
			t.Errorf("seed %d: %s", pl.Seed, report(pl, o.w.result()))
		}
	}
}

// The handover times out during its election. The old primary then stands too, while its replica is still connected.
func TestShardRecoversFromAHandoverOnSlowDisks(t *testing.T) {
	released := 0
	var seeds []uint64
	if *simSeeds == 0 {
		seeds = []uint64{1799564939000046} // the survey counts an unchosen record, and the votes do not
	}
	for i := range uint64(seedCount(24, 4)) {
		seeds = append(seeds, *simSeed+i)
	}
	for _, seed := range seeds {
		pl := HarshPlan(seed)
		pl.Primaries, pl.Replicas = 3, 1
		o := beginOperations(pl, *simTrace)
		w := o.w
		_, replica := o.pair()
		fsync := pick(o.r, w.p.T, 2*w.p.T)
		for _, p := range w.procs {
			p.disk.slow, p.disk.slowAtLeast, p.disk.slowBy = core.Never, fsync, fsync
		}
		replica.admin(core.Admin{Kind: core.AdminFailover})
		if w.until(3*fsync, func() bool { return w.slotsServed() < slot.Count }) {
			released++
		}
		w.requireAvailable(3*w.p.T+30*fsync, false)
		if w.bad != nil {
			t.Errorf("seed %d: %s", pl.Seed, report(pl, w.result()))
		}
	}
	needManySeeds(t)
	require.NotZero(t, released, "no handover got as far as releasing the lease")
}

// The other voters accept the candidate's record and give it the primary's weight, while the candidate does not learn that it has won.
func TestCandidateThatMissesItsResultIsElected(t *testing.T) {
	pl := HarshPlan(9)
	pl.Primaries, pl.Replicas = 3, 1
	o := beginOperations(pl, *simTrace)
	w := o.w
	primary, replica := o.pair()
	fsync := 2 * w.p.T
	replica.disk.slow, replica.disk.slowAtLeast, replica.disk.slowBy = core.Never, fsync, fsync
	proposed := false
	w.tap = func(m *bus.Msg) {
		accept, ok := m.Body.(*bus.Accept)
		if proposed || !ok || accept.Rec.Primary.ID != replica.insp.Self {
			return
		}
		proposed = true
		w.at(1, func() {
			for _, p := range w.procs {
				w.net.cutOff(p, replica, w.now+2*w.p.T)
			}
		})
	}
	primary.crash(keepAll, 0, false)
	w.until(w.progressLimit(), func() bool { return proposed })
	w.run(2 * w.p.T)
	w.requireAvailable(3*w.p.T+30*fsync, false)
	if !proposed || w.bad != nil {
		t.Errorf("proposed: %v; %s", proposed, report(pl, w.result()))
	}
}

// The candidate has accepted its own record, and its request to the other voters waits for that save.
func TestCandidateOnASlowDiskDoesNotKeepChangingTheVoters(t *testing.T) {
	seeds := []uint64{230} // the candidate learns of the primary's failure during that save
	for i := range uint64(seedCount(8, 2)) {
		seeds = append(seeds, *simSeed+i)
	}
	for _, seed := range seeds {
		pl := HarshPlan(seed)
		pl.Primaries, pl.Replicas = 3, 1
		o := beginOperations(pl, *simTrace)
		primary, replica := o.pair()
		fsync := pick(o.r, o.w.p.T/3, o.w.p.T, 2*o.w.p.T)
		replica.disk.slow, replica.disk.slowAtLeast, replica.disk.slowBy = core.Never, fsync, fsync
		o.kill(primary)
		o.w.requireAvailable(3*o.w.p.T+30*fsync, true)
		if o.w.bad != nil {
			t.Errorf("seed %d: %s", pl.Seed, report(pl, o.w.result()))
		}
	}
}

// An election on these disks takes longer than the interval between two pings of the replication stream.
func TestReplicasOfACutOffPrimaryElectOneOfThem(t *testing.T) {
	for i := range uint64(seedCount(24, 2)) {
		pl := HarshPlan(*simSeed + i)
		pl.Primaries, pl.Replicas = 3, 2
		o := beginOperations(pl, *simTrace)
		w := o.w
		primary, _ := o.pair()
		fsync := pick(o.r, w.p.T/3, w.p.T, 2*w.p.T)
		for _, p := range w.procs {
			p.disk.slow, p.disk.slowAtLeast, p.disk.slowBy = core.Never, fsync, fsync
		}
		o.cut(func(x, y *proc) bool { return x == primary && y.insp.Shard != x.insp.Shard })
		w.requireAvailable(3*w.p.T+30*fsync, false)
		if w.bad != nil {
			t.Errorf("seed %d: %s", pl.Seed, report(pl, w.result()))
		}
	}
}
