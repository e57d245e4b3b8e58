//go:build integration

package system

import (
	"math/rand/v2"

	"github.com/sextantdb/sextant/integration/proc"
)

// Most losses need a second fault within moments of a change of roles or data. Independent draws rarely meet that window.

// A change gets the primary and a replica of the first shard, and returns as soon as it has taken effect.
var changes = []func(w *world, r *rand.Rand, primary, replica *node){
	handOverToALaggingReplica, failOverAndAbandonWrites, promoteAfterASync, resumeFromTheTail, failAsAReplicaReturns,
	func(w *world, _ *rand.Rand, primary, _ *node) {
		w.stop(primary)
		w.awaitMoment(func() bool { return w.serves(0) })
	},
}

// failAtAChange makes a change, and then usually fails some or all nodes of the shard.
func failAtAChange(w *world, r *rand.Rand) func() {
	group, primary := w.groups[0], w.primaryOf(w.lanes[0])
	replicas := filter(shuffled(r, group), func(n *node) bool { return w.unimpaired(n) && isReplica(n) })
	if primary == nil || len(replicas) == 0 {
		return nothing
	}
	changes[r.IntN(len(changes))](w, r, primary, replicas[0])
	w.wait(oneOf(r, 0, 0.1, 0.5))
	switch r.IntN(4) {
	case 0:
	case 1:
		w.crash(replicas[0])
	case 2:
		w.crash(group...)
	default:
		w.cutPower(func(*node) powerLoss { return drawPowerLoss(r) }, nothing, group...)
	}
	for _, n := range shuffled(r, group)[r.IntN(2):] {
		w.start(n)
		w.wait(oneOf(r, 0, 0, 0.3))
	}
	return func() { w.start(group...) }
}

// awaitMoment gives up after a failover's time, because other faults may prevent the change.
func (w *world) awaitMoment(reached func() bool) { proc.Poll(2*w.timeout, reached) }

func handOverToALaggingReplica(w *world, r *rand.Rand, _, replica *node) {
	w.begin(lagging, replica, w.takeCensus())
	w.command(replica, proc.Words("CLIENT", "PAUSE", oneOf(r, 0, 200, 400), "WRITE")...)
	w.wait(0.1)
	w.handOver(replica)
	w.awaitMoment(func() bool { return !isReplica(replica) })
	w.end(replica, lagging)
}

// failOverAndAbandonWrites leaves the primary's files with a history that the shard does not continue. Either may be the longer one.
func failOverAndAbandonWrites(w *world, r *rand.Rand, primary, _ *node) {
	replicas := filter(except(w.groups[0], primary), w.unimpaired)
	for _, n := range replicas {
		w.breakLink(n)
	}
	w.wait(oneOf(r, 0.05, 0.2, 2))
	if r.IntN(2) == 0 {
		w.burst(0)
	}
	if w.disk == snapshots {
		w.command(primary, "SAVE")
	}
	w.crash(primary)
	for _, n := range replicas {
		w.end(n, brokenLink)
	}
	w.awaitMoment(func() bool { return w.serves(0) })
	w.wait(oneOf(r, 0, 1.0))
}

func promoteAfterASync(w *world, _ *rand.Rand, _, replica *node) {
	w.breakLink(replica)
	w.overflowBacklogIfServing(0)
	w.end(replica, brokenLink)
	w.awaitLink(replica)
	w.handOver(replica)
	w.awaitMoment(func() bool { return !isReplica(replica) })
}

func resumeFromTheTail(w *world, r *rand.Rand, primary, replica *node) {
	w.stop(replica)
	for range 2 + r.IntN(3) {
		w.burst(0)
	}
	w.start(replica)
	w.awaitLink(replica)
	if r.IntN(2) == 0 {
		w.crash(primary)
	}
}

// failAsAReplicaReturns crashes the primary while a replica that was away runs again, but may still lack the writes of that time.
func failAsAReplicaReturns(w *world, r *rand.Rand, primary, replica *node) {
	[]func(...*node){w.crash, w.stop}[r.IntN(2)](replica)
	w.wait(oneOf(r, 0.3, 2))
	w.start(replica)
	w.wait(oneOf(r, 0, 0.03, 0.1))
	w.crash(primary)
	w.awaitMoment(func() bool { return w.serves(0) })
}

func (w *world) awaitLink(n *node) {
	w.awaitMoment(func() bool {
		return proc.Field(proc.Text(n.ask([]string{"INFO", "replication"})[0]), "master_link_status") == "up"
	})
}
