//go:build integration

package system

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/sample"
	"github.com/sextantdb/sextant/integration/proc"
)

// A scenario is a sequence that seeds rarely draw. It gets the nodes of the first shard: the primary a, and the replicas b and c,
// which are the same node if there is only one. Nodes that it leaves down start together at its end.
var scenarios = []struct {
	name  string
	setup setup
	play  func(w *world, a, b, c *node)
}{
	{"stopped replica misses a handover", setup{shape: oneShard, disk: aofEverysec}, func(w *world, a, b, c *node) {
		w.stop(c)
		w.promote(b)
		w.wait(1.5)
		w.cutPower(func(n *node) powerLoss { return map[*node]powerLoss{a: {1, true}}[n] }, nothing, a, b)
		w.start(a, c)
	}},
	{"cache databases change around a failover", setup{shape: oneShard, disk: aofEverysec, endpoint: true, caches: true}, func(w *world, a, _, _ *node) {
		r := rand.New(rand.NewPCG(1, 2))
		for range 2 {
			evictFromCacheDatabase(w, r)
		}
		require.Positive(w.t, a.Number("evicted_keys"))
		w.crash(a)
		w.requireService(failoverLimit)
		evictFromCacheDatabase(w, r)
	}},
	{"stopped primary boots last", setup{shape: sixNodes, disk: snapshots}, func(w *world, a, b, _ *node) {
		w.slowSaves(b)
		w.stop(a)
		w.crash(w.nodes...)
		w.start(except(w.nodes, a)...)
		w.wait(4)
		w.judgeService()
	}},
	{"abandoned history is longer", setup{shape: nineNodes, disk: aofEverysec, proxied: true}, func(w *world, a, b, c *node) {
		heal := w.partition(a, c)
		w.overflowBacklog(0)
		w.wait(0.2)
		w.crash(a, c)
		w.requireService(restartLimit)
		w.wait(1)
		w.crash(w.nodes...)
		heal()
		w.start(a, b, c)
	}},
	{"primary is ahead and loads slowly", setup{shape: sixNodes, disk: aofEverysec, timeout: 2 * time.Second}, func(w *world, a, b, _ *node) {
		w.wait(1) // the clients write enough for a long load
		// The replica must still be in the set at the crash. Otherwise a strict shard rightly waits for the load.
		a.Must("CONFIG", "SET", "cluster-strict-ack-timeout", "60000")
		w.breakLink(b)
		w.wait(0.04)
		w.crash(a)
		w.end(b, brokenLink)
		w.startSlowly(a)
		w.requireService(failoverLimit)
		w.end(a, slowLoad)
	}},
	{"running copy meets old snapshots", setup{shape: oneShard, disk: snapshots}, func(w *world, a, b, c *node) {
		b.Must("SAVE")
		c.Must("SAVE")
		w.promote(b)
		w.endRound()
		w.promote(a)
		w.endRound()
		w.slowSaves(b, c)
		w.pause(a)
		w.requireService(failoverLimit)
		w.wait(0.5)
		w.crash(b, c)
		w.end(a, paused)
		w.wait(0.5)
	}},
	{"complete replica outlasts a lost quorum", setup{shape: sixNodes, disk: snapshots}, func(w *world, a, _, _ *node) {
		for _, n := range w.nodes { // shortens the validity time to three seconds
			n.Must("CONFIG", "SET", "cluster-replica-validity-factor", 2, "repl-ping-replica-period", 1)
		}
		voter := w.groups[2][1]
		w.crash(a, w.groups[1][0], voter)
		w.wait(6)
		w.start(voter)
		w.requireService(restartLimit)
	}},
	{"keys move to a group", setup{shape: sixNodes, disk: snapshots}, crashDuringAKeyMove},
	{"replica syncs and dies", setup{shape: sixNodes, disk: snapshots, endpoint: true, timeout: 4 * time.Second}, func(w *world, _, b, _ *node) {
		w.syncSlowly(b)
		w.wait(0.7)
		w.crash(w.groups[1][1])
		w.wait(0.7)
		w.judgeReports()
		w.end(b, slowLoad)
	}},
	{"primary stops beside a stale replica", setup{shape: sixNodes, disk: aofEverysec}, func(w *world, a, b, _ *node) {
		w.breakLink(b)
		broken := time.Now()
		proc.Poll(20*w.timeout, func() bool { return w.stalls.elapsed(broken, time.Now()) > 3*w.timeout })
		w.judgeReports()
		w.stop(a)
		w.wait(2)
		w.end(b, brokenLink)
	}},
	{"stopped node resumes from the tail", setup{shape: oneShard, disk: snapshots, timeout: 2 * time.Second}, returnToTheTail},
	{"members have no common password", setup{shape: sixNodes, disk: aofEverysec, endpoint: true, passwords: true}, failOverWithoutACommonPassword},
	{"primary restarts while the shape changes", setup{shape: selfForming, disk: aofEverysec, endpoint: true, passwords: true}, restartDuringReshaping},
	{"full sync outlives its source", setup{shape: sixNodes, disk: aofAlways}, outliveTheSource},
	{"replica is promoted after a diskless sync", setup{shape: withWitness, disk: aofAlways}, promoteAfterADisklessSync},
	{"primary stops during a full sync", setup{shape: withWitness, disk: noFiles}, stopDuringAFullSync},
	{"primary fails once the link is up", setup{shape: withWitness, disk: snapshots}, failAfterACatchUp},
	{"primary restarts beside a dead replica", setup{shape: sixNodes, disk: aofAlways}, restartBesideADeadReplica},
	{"search through failovers and moves", setup{shape: sixNodes, disk: aofEverysec, timeout: 2 * time.Second}, searchThroughMoves},
	{"entry node with blocked clients is lost", setup{shape: sixNodes, disk: aofEverysec, endpoint: true, proxied: true}, loseAnEntryNode},
	{"target of a move crashes ahead of its replica", setup{shape: sixNodes, disk: noFiles, endpoint: true, proxied: true, latency: 10 * time.Millisecond}, crashTheTargetOfAMove},
	{"primary stops beside a hung replica", setup{shape: nineNodes, disk: aofEverysec}, stopBesideAHungReplica},
	{"entry node cannot save the slot map", setup{shape: sixNodes, disk: noFiles, endpoint: true}, failOverBesideAHungEntryNode},
	{"disk hangs under appendfsync always", setup{shape: sixNodes, disk: aofAlways, endpoint: true}, hangAPrimaryThatSyncsEachWrite},
	{"all stop with snapshots", setup{shape: sixNodes, disk: snapshots}, func(w *world, _, _, _ *node) { w.stop(w.nodes...) }},
	{"all stop with an AOF", setup{shape: sixNodes, disk: aofEverysec}, func(w *world, _, _, _ *node) { w.stop(w.nodes...) }},
	{"all crash in a rewrite", setup{shape: sixNodes, disk: aofAlways, loops: 3}, func(w *world, a, _, _ *node) {
		a.Must("BGREWRITEAOF")
		w.crash(w.nodes...)
		w.start(w.nodes...)
		w.endRound()
		w.cutPower(func(*node) powerLoss { return powerLoss{entries: true} }, func() { w.save(a) }, w.nodes...)
	}},
}

func TestScenarios(t *testing.T) {
	t.Parallel()
	modes := []string{"async", "strict"}
	for row, scenario := range scenarios {
		for column, mode := range modes {
			if !sample.Includes(row, column, len(modes)) {
				continue
			}
			t.Run(scenario.name+"/"+mode, func(t *testing.T) {
				t.Parallel()
				s := scenario.setup
				s.strict = mode == "strict"
				w := newWorld(t, s)
				scenario.play(w, w.groups[0][0], w.groups[0][1], w.groups[0][s.replicas])
				w.start(w.nodes...)
				w.endRound()
			})
		}
	}
}

// promote hands a shard over to n and waits for the result.
func (w *world) promote(n *node) {
	w.within(w.recoveryLimit(), n.name+" takes over", func() bool {
		w.handOver(n) // it times out if the machine stalls
		return proc.Poll(3*time.Second, func() bool { return w.primaryOf(w.lanes[n.shard]) == n })
	})
}

// slowSaves makes the nodes' snapshots take as long as those of a large data set, until they restart.
func (w *world) slowSaves(nodes ...*node) {
	w.log(fmt.Sprint("slow saves on ", nodes))
	for _, n := range nodes {
		n.Must("CONFIG", "SET", "rdb-key-save-delay", 100000)
	}
}
