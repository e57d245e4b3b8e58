package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard/commit"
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

// witnessedShard is a strict primary, its replica and a third voter without data, with the default node timeout.
func witnessedShard(t *testing.T, seed uint64) (o operator, primary, replica, witness *proc) {
	w := newWorld(Plan{Seed: seed, Primaries: 1, Replicas: 2, Clients: 2, Tune: func(p *Params) {
		*p = calmParams()
		p.T, p.ReplTimeout, p.ClientEvery, p.MaxDataAge = 15*core.Second, 60*core.Second, 100*ms, 150*core.Second
		p.Strict, p.persistence = true, appendOnly
	}}, true)
	for range 3 {
		w.add().start(false)
	}
	require.True(t, w.form())
	primary, replica, witness = w.procs[0], w.procs[1], w.procs[2]
	w.phase, w.home = faulty, primary.view.Cluster
	w.addClients()
	w.net.stall[primary.i][witness.i] = core.Never
	require.True(t, w.until(w.p.T, func() bool { return len(primary.insp.Rec.ISR) == 2 && len(primary.insp.Voters) == 3 }))
	return operator{w, stream(seed, forFaults)}, primary, replica, witness
}

// pauseRepeatedly stops p for stopped, lets it run for running, and repeats that for the rest of the run.
func pauseRepeatedly(p *proc, stopped, running core.Mono) {
	p.paused, p.touched = p.w.now+stopped, core.Never
	p.w.at(stopped+running, func() { pauseRepeatedly(p, stopped, running) })
}

// blockedTime runs for d, and returns how much of that time lay in pauses of more than a second between acknowledged writes.
func blockedTime(w *World, d core.Mono) (blocked core.Mono) {
	for end := w.now + d; w.now < end && w.bad == nil; {
		began, acked := w.now, w.counts.Acked
		for w.now < end && w.bad == nil && w.counts.Acked == acked {
			w.run(10 * ms)
		}
		if w.now-began > core.Second {
			blocked += w.now - began
		}
	}
	return blocked
}

func lastRemoval(w *World) string {
	for _, line := range slices.Backward(w.trace) {
		if strings.Contains(line, core.EvInSyncRemoval.String()) {
			return line
		}
	}
	return ""
}

func TestFrozenReplicaIsRemovedDespiteABusyVoter(t *testing.T) {
	for _, busy := range []string{"witness", "primary"} {
		t.Run(busy, func(t *testing.T) {
			o, primary, replica, throttled := witnessedShard(t, 1)
			w, witness := o.w, throttled
			if busy == "primary" {
				throttled = primary
			}
			pauseRepeatedly(throttled, 150*ms, 20*ms)
			w.run(w.p.T)
			replica.paused, replica.touched = w.now+2*w.p.T, core.Never
			blocked := blockedTime(w, w.p.T)
			require.Nil(t, w.bad)
			require.Less(t, blocked, 5*core.Second)
			if busy == "witness" {
				require.Regexp(t, `delayed a commit for 3\d{3} ms.*answered late: `+witness.id.Short()+"$", lastRemoval(w))
			}
		})
	}
}

func TestExtensionEndsSoonAfterOneLateProbe(t *testing.T) {
	o, primary, replica, witness := witnessedShard(t, 1)
	w := o.w
	w.run(w.p.T)
	w.net.stall[primary.i][replica.i] = core.Never
	for _, voter := range []*proc{replica, witness} {
		voter.paused, voter.touched = w.now+700*ms, core.Never
	}
	blocked := blockedTime(w, w.p.T)
	require.Nil(t, w.bad)
	require.Less(t, blocked, 3*core.Second)
	require.Contains(t, lastRemoval(w), "extended the wait")
}

func TestStallingReplicaGetsOneExtension(t *testing.T) {
	for name, c := range map[string]struct{ witnessStall, replicaStall, limit core.Mono }{
		"short stalls": {150 * ms, 2 * core.Second, 18 * core.Second},
		"long stalls":  {150 * ms, 4 * core.Second, 5 * core.Second},
	} {
		t.Run(name, func(t *testing.T) {
			o, _, replica, witness := witnessedShard(t, 1)
			w := o.w
			pauseRepeatedly(witness, c.witnessStall, 20*ms)
			w.run(w.p.T)
			pauseRepeatedly(replica, c.replicaStall, core.Second)
			blocked := blockedTime(w, 4*w.p.T)
			require.Nil(t, w.bad)
			require.Contains(t, lastRemoval(w), witness.id.Short())
			require.Less(t, blocked, c.limit)
		})
	}
}

func TestLastingPacketLossDoesNotUseUpTheExtension(t *testing.T) {
	o, primary, _, _ := witnessedShard(t, 1)
	w := o.w
	w.net.packetLoss, primary.touched = map[*proc]int{primary: 30}, core.Never
	const samples = 100
	removed := 0
	for range samples {
		w.run(8 * w.p.T / samples)
		if len(primary.insp.Rec.ISR) < 2 {
			removed++
		}
	}
	require.Nil(t, w.bad)
	require.Less(t, removed, samples/20, lastRemoval(w))
}

func TestLossyPrimaryWithAWitnessIsReplaced(t *testing.T) {
	seeds := []uint64{1798936792000006} // here the probes get through again while the replica is still late
	for i := range uint64(seedCount(2, 2)) {
		seeds = append(seeds, *simSeed+i)
	}
	for _, loss := range []int{20, 40} {
		for _, seed := range seeds {
			o, primary, replica, _ := witnessedShard(t, seed)
			w := o.w
			w.net.packetLoss, primary.touched = map[*proc]int{primary: loss}, core.Never
			w.run(w.p.T / 2)
			o.cut(func(x, _ *proc) bool { return x == primary })
			served, removal := w.until(3*w.p.T, replica.serves), lastRemoval(w)
			require.Nil(t, w.bad)
			removedAtOnce := strings.Contains(removal, "delayed a commit") && !strings.Contains(removal, "extended the wait")
			lossUnnoticed := removedAtOnce && !slices.ContainsFunc(primary.insp.Rec.ISR, func(m bus.Member) bool { return m.ID == replica.id })
			if !served && lossUnnoticed && *simSeeds == 1 { // the usual seeds must all pass, so a lost extension is not excused
				fmt.Println(knownFailure + "the probes missed the primary's packet loss")
				continue
			}
			assert.True(t, served, "seed %d, %d %% loss: %s", seed, loss, removal)
		}
	}
}
