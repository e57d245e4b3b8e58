package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/store/slot"
)

func TestOperations(t *testing.T) {
	t.Parallel()
	n := seedCount(30, 10)
	total := checkSeeds(t, n, OperatorPlan, RunOperations)
	needManySeeds(t)
	require.Greater(t, total.Elections, uint64(2*n))
}

// In this sequence one voter defers a cold candidate while the others are down.
func TestOperationsWithADeferredColdStart(t *testing.T) {
	require.Nil(t, RunOperations(OperatorPlan(1025), false).Violation)
}

// In this sequence the operator removes the former primary of a replica that has just restarted.
func TestOperationsWithAReplicaThatMissedAFailover(t *testing.T) {
	require.Nil(t, RunOperations(OperatorPlan(1799066036000022), false).Violation)
}

// sixNodes forms three shards; node i+3 replicates node i.
func sixNodes(t *testing.T, tune func(*Params)) operator {
	w := newWorld(Plan{Seed: 1, Primaries: 3, Replicas: 1, Clients: 2, Tune: func(p *Params) { *p = calmParams(); tune(p) }}, false)
	for range 6 {
		w.add().start(false)
	}
	require.True(t, w.form())
	w.addClients()
	w.run(w.p.T)
	return operator{w, stream(1, forFaults)}
}

// There are 26 ways to lose at most one node of each of three shards. The eight sets of three
// come in complementary pairs, of which a safe system survives one each, so 22 is the optimum.
func TestSixNodesSurvive22FailureSets(t *testing.T) {
	t.Parallel()
	for _, strict := range []bool{false, true} {
		survived := 0
		for set := 1; set < 27; set++ {
			o := sixNodes(t, func(p *Params) { p.Strict = strict })
			w := o.w
			for shard := range set % 4 { // after zero to three failovers
				o.call(w.procs[shard+3], core.Admin{Kind: core.AdminFailover})
				w.run(w.p.T / 10)
			}
			digits := set
			for _, p := range w.primaries() {
				if victim := []*proc{nil, p, w.replicasOf(p)[0]}[digits%3]; victim != nil {
					victim.crash(keepNone, 0, false)
				}
				digits /= 3
			}
			w.run(w.p.T * 11 / 10)
			require.Nil(t, w.bad)
			survived += b2i(w.slotsServed() == slot.Count)
		}
		require.Equal(t, 22, survived, "strict %v", strict)
	}
}

// Otherwise the shard's replies would wait for the acknowledgement timeout.
func TestStrictNodeLeavesTheInSyncSetBeforeItStops(t *testing.T) {
	o := sixNodes(t, func(p *Params) { p.Strict = true })
	for _, p := range []*proc{o.w.procs[0], o.w.procs[4]} {
		o.call(p, core.Admin{Kind: core.AdminLeave, Handover: true})
		require.Nil(t, o.w.bad)
		require.True(t, o.w.replicasOf(p)[0].srv.commits.Alone())
	}
}
