//go:build integration

package system

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

// On loopback a replica has every write before its primary can crash, which hides a missing wait for the replica.

// stalled is the latency of a link that delivers nothing.
const stalled = proc.Forever

func (s setup) canSlowLinks() bool { return s.proxied && s.replicas > 0 }

// drawLatency draws from both sides of the acknowledgement timeout, which is a quarter of the node timeout.
func (w *world) drawLatency(r *rand.Rand) time.Duration {
	return oneOf(r, w.timeout/10, w.timeout/5, w.timeout/2, stalled, stalled)
}

// slowLinks delays the replication stream of the replicas. Their links stay up, and the cluster bus is not affected.
func (w *world) slowLinks(latency time.Duration, replicas ...*node) {
	c := w.takeCensus()
	w.log(fmt.Sprint(replicas, ": ", slowLink, " with a latency of ", latency))
	for _, n := range replicas {
		w.begin(slowLink, n, c).undo = func() { w.network.DelayReplication(n.Node, w.latency) }
		w.network.DelayReplication(n.Node, latency)
	}
}

// hadSlowLink reports whether a replica may still have been behind at a time because of a slowLink fault.
func (w *world) hadSlowLink(n *node, at time.Time) bool {
	return slices.ContainsFunc(w.faults, func(f *fault) bool {
		return f.node == n && f.kind == slowLink && (f.to.After(at) || w.stalls.elapsed(f.to, at) < 2*w.timeout)
	})
}

// failAheadOfReplicas slows the links of some or all replicas of the first shard, may start an operation that has to wait for
// them, and crashes the primary. The links stay slow until the operation ends.
func failAheadOfReplicas(w *world, r *rand.Rand) func() {
	primary := w.primaryOf(w.lanes[0])
	replicas := filter(shuffled(r, w.groups[0]), func(n *node) bool { return n.responsive() && isReplica(n) })
	if primary == nil || len(replicas) == 0 {
		return nothing
	}
	replicas = replicas[:oneOf(r, 1, len(replicas))]
	w.slowLinks(w.drawLatency(r), replicas...)
	switch choice := r.IntN(4); {
	case choice == 0:
		w.handOver(replicas[0])
	case choice < 3 && w.shards > 1:
		reshard(w, r)
	}
	w.wait(oneOf(r, 0.05, 0.15, 0.5, 1.5))
	w.crash(primary)
	return func() {
		for _, n := range replicas {
			w.end(n, slowLink)
		}
		w.start(primary)
	}
}

// crashTheTargetOfAMove moves a lane to a shard whose replica receives nothing, and crashes that shard's primary.
// Whichever shard then owns the lane must have its earlier keys.
func crashTheTargetOfAMove(w *world, a, b, _ *node) {
	for _, n := range []*node{a, b} {
		n.Must("CONFIG", "SET", "cluster-strict-ack-timeout", stalled.Milliseconds()) // the replica stays in the in-sync set
	}
	l := w.movableLanes()[1]
	var keys keySet
	w.within(w.recoveryLimit(), "both copies of "+l.tag+" have keys", func() bool {
		w.endRound()
		keys = keysOf(w.groups[1][1].Reply("KEYS", writtenKeys))
		maps.DeleteFunc(keys, func(key string, _ bool) bool { return !strings.HasPrefix(key, l.tag) })
		return len(keys) > 0
	})
	a, b = w.groups[0][0], w.groups[0][1] // a stall of the machine can cause a failover

	affect(w.lanes...)
	w.slowLinks(stalled, b)
	w.moveLane(l, w.groups[1][0], 0)
	w.wait(1) // enough for a move that does not wait
	w.crash(a)
	w.requireService(restartLimit)
	w.end(b, slowLink)
	w.requireKeys(w.awaitPrimary(l), keys)
}
