package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
)

// sharedPlan changes the shared state under the faults of a seed, and under voter changes.
func sharedPlan(seed uint64) Plan {
	pl := newPlan(seed, 12, func(p *Params) { p.sharedState, p.On[faultVoters], p.Encode = true, true, false })
	pl.Clients = 0
	return pl
}

// voterChangePlan changes the voters often, between partitions and slow disks.
func voterChangePlan(seed uint64) Plan {
	pl := newPlan(seed, 16, func(p *Params) {
		p.sharedState, p.Encode, p.FaultEvery = true, false, p.T/3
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
	total := runSeeds(t, n, sharedPlan)
	needManySeeds(t)
	require.Greater(t, total.sharedChanges, uint64(10*n))
}

func TestSharedStateFollowsVoterChanges(t *testing.T) {
	n := seedCount(60, 10)
	total := runSeeds(t, n, voterChangePlan)
	needManySeeds(t)
	require.Greater(t, total.sharedChanges, uint64(10*n))
}

// In this seed nine nodes compete, and slow disks and links make a ballot take about half a second.
func TestSharedStateProgressesUnderContention(t *testing.T) {
	r := Run(sharedPlan(102))
	require.Nil(t, r.Violation)
	require.Greater(t, r.Counts.sharedChanges, uint64(20))
}

// The search starts at a seed that is known to lose a change.
func TestSharedStateNeedsJointConsensus(t *testing.T) {
	for seed := uint64(37); seed < 500; seed++ {
		if v := Run(voterChangePlan(seed).with(func(p *Params) { p.ablateJointConsensus = true })).Violation; v != nil && v.Name == sharedLost {
			require.Nil(t, Run(voterChangePlan(seed)).Violation, "seed %d fails with the rule too", seed)
			t.Logf("seed %d: %.200s", seed, v.Error())
			return
		}
	}
	t.Fatal("no seed shows a violation")
}

func TestSharedStateDuringOperations(t *testing.T) {
	for seed := range uint64(seedCount(4, 1)) {
		pl := OperatorPlan(*simSeed + seed).with(func(p *Params) { p.sharedState = true })
		if r := RunOperations(pl, *simTrace); r.Violation != nil && !reportKnown(r.Violation) {
			t.Errorf("seed %d: %s", pl.Seed, report(pl, r))
		}
	}
}

// Each operation returns the node that must accept a change while the departed nodes are away.
func TestSharedStateAfterPlannedDepartures(t *testing.T) {
	reset := core.Admin{Kind: core.AdminReset, Hard: true}
	pin := func(o operator, p *proc) {
		o.call(p, core.Admin{Kind: core.AdminVoters, Voters: []bus.NodeID{p.id}})
		o.w.run(pick(o.r, 0, 5*core.Second))
	}
	for name, operation := range map[string]func(o operator, a, b, c *proc) *proc{
		"stop both replicas":      func(o operator, a, b, c *proc) *proc { o.stop(b); o.stop(c); return a },
		"reset both replicas":     func(o operator, a, b, c *proc) *proc { b.admin(reset); o.call(c, reset); return a },
		"remove both replicas":    func(o operator, a, b, c *proc) *proc { o.remove(b); o.remove(c); return a },
		"stop one, reset one":     func(o operator, a, b, c *proc) *proc { o.stop(b); o.call(c, reset); return a },
		"stop the pinned voter":   func(o operator, a, b, _ *proc) *proc { pin(o, b); o.stop(b); return a },
		"reset the pinned voter":  func(o operator, a, b, _ *proc) *proc { pin(o, b); o.call(b, reset); return a },
		"stop the primary of two": func(o operator, a, b, c *proc) *proc { o.remove(c); o.stop(a); return b },
	} {
		t.Run(name, func(t *testing.T) {
			for i := range uint64(seedCount(12, 4)) {
				seed := *simSeed - 1 + i
				pl := OperatorPlan(seed).with(func(p *Params) { p.sharedState = true })
				pl.Primaries, pl.Replicas, pl.Clients = 1, 2, 0
				o := beginOperations(pl, false)
				w, primary := o.w, o.choose((*proc).serves)
				replicas := w.replicasOf(primary)
				if first := replicas[0].srv.shared; seed%2 == 0 {
					first.propose()
				} else {
					first.proposeNothing()
				}
				w.run(w.p.T)
				w.requireSharedChange(operation(o, primary, replicas[0], replicas[1]))
				require.Nil(t, w.bad, "seed %d", seed)
			}
		})
	}
}
