package sim

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/internal/shard/commit"
)

// committingCluster has three shards with the default node timeout, whose clients write across shards.
func committingCluster(t *testing.T, seed uint64, strict bool, latency, ackTimeout core.Mono) (o operator, primary, replica *proc) {
	w := newWorld(Plan{Seed: seed, Primaries: 3, Replicas: 1, Clients: 2, Tune: func(p *Params) {
		*p = calmParams()
		p.T, p.ReplTimeout, p.ClientEvery, p.MaxDataAge = 5*core.Second, 60*core.Second, 100*ms, 60*core.Second
		p.Jitter = 0
		p.Strict, p.Units, p.LatMin, p.LatMax, p.persistence = strict, true, latency, latency, appendOnly
	}}, false)
	for range 6 {
		p := w.add()
		p.cfg.AckTimeout = ackTimeout
		p.start(false)
	}
	require.True(t, w.form())
	w.phase, w.home = faulty, w.procs[0].view.Cluster
	w.addClients()
	w.disturbed = core.Never // the units inject no faults of their own
	w.startUnits()
	w.run(w.p.T)
	return operator{w, stream(seed, forFaults)}, w.procs[0], w.procs[3]
}

// An explicit cluster-strict-ack-timeout removes a late replica whatever the cause, and so shows that the scenario needs the rule.
func TestPrimaryThatLosesPacketsAndDiesIsReplaced(t *testing.T) {
	for _, strict := range []bool{false, true} {
		replaced := func(t *testing.T, seed uint64, ackTimeout core.Mono) bool {
			o, primary, replica := committingCluster(t, seed, strict, ms, ackTimeout)
			w := o.w
			w.net.packetLoss, primary.touched = map[*proc]int{primary: 40}, core.Never
			w.run(w.p.T)
			o.cut(func(x, _ *proc) bool { return x == primary })
			served := w.until(3*w.p.T, replica.serves)
			require.Nil(t, w.bad)
			return served
		}
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			stuck := 0
			for i := range uint64(seedCount(50, 4)) {
				seed := *simSeed - 1 + i
				assert.True(t, replaced(t, seed, 0), "seed %d", seed)
				stuck += b2i(!replaced(t, seed, 500*ms))
			}
			t.Logf("%d seeds have no failover with an explicit timeout", stuck)
			needManySeeds(t)
			require.Positive(t, stuck)
		})
	}
}

func TestFaultyReplicaIsRemovedAsSoonAsWithAnExplicitTimeout(t *testing.T) {
	for name, fault := range map[string]func(o operator, primary, replica *proc){
		"dead": func(o operator, _, replica *proc) { o.cut(func(x, _ *proc) bool { return x == replica }) },
		"zone": func(o operator, _, replica *proc) { o.cut(func(x, _ *proc) bool { return x == replica || x.i == 4 }) },
		"slow": func(o operator, primary, replica *proc) { o.w.net.stall[primary.i][replica.i] = core.Never },
	} {
		for _, latency := range []core.Mono{ms, 75 * ms} {
			for _, strict := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%dms/strict=%t", name, latency/ms, strict), func(t *testing.T) {
					removalTime := func(ackTimeout core.Mono) core.Mono {
						o, primary, replica := committingCluster(t, 1, strict, latency, ackTimeout)
						w, began := o.w, o.w.now
						fault(o, primary, replica)
						primary.data.append(op{key: -1})
						commits := primary.srv.commits // a unit may not come soon
						commits.Watch(&commit.Waiter{Goal: commits.EndGoal(commit.Committed), Done: func(commit.Result) {}})
						require.True(t, w.until(w.p.T, func() bool { return len(primary.insp.Rec.ISR) == 1 }))
						require.Nil(t, w.bad)
						return w.now - began
					}
					require.LessOrEqual(t, removalTime(0), removalTime(500*ms)+sampleEvery)
				})
			}
		}
	}
}
