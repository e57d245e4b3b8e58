//go:build integration

package system

import (
	"fmt"

	"github.com/sextantdb/sextant/integration/proc"
)

// restartDuringReshaping declares two shards and then three, and restarts a primary during each change. The judgements cannot follow
// a node into another shard, so the stops are clean ones, which may lose no write.
func restartDuringReshaping(w *world, a, _, _ *node) {
	affect(w.lanes...)
	for _, shards := range []int{w.shards - 1, w.shards} {
		w.log(fmt.Sprint("declare ", shards, " shards"))
		spares := len(w.nodes) - shards*(1+w.replicas)
		w.mustRunTool(proc.Words("shape", a.announced, "--shards", shards, "--replicas", w.replicas, "--spares", spares, "--yes")...)
		before := a.Do("CLUSTER", "SLOTS")
		w.within(w.recoveryLimit(), "the change begins", func() bool { return a.Do("CLUSTER", "SLOTS") != before })
		primary := w.awaitPrimary(w.lanes[0])
		w.stop(primary)
		w.start(primary)
		w.within(2*w.recoveryLimit(), "the shape settles", func() bool {
			return all(w.nodes, func(n *node) bool {
				return n.ClusterInfo("cluster_shape_state") == "settled" && n.ClusterInfo("cluster_size") == fmt.Sprint(shards)
			})
		})
	}
	w.separateLanes()
	w.awaitHealth()
}

// separateLanes gives each shard one of the lanes by which the judgements identify it.
func (w *world) separateLanes() {
	for i, target := range filter(w.nodes, func(n *node) bool { return !isReplica(n) }) {
		l := w.lanes[i]
		w.within(w.recoveryLimit(), l.tag+" moves to "+target.name, func() bool {
			source := w.awaitPrimary(l)
			if source != target {
				w.command(source, proc.Words("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", l.slot(), l.slot(), "NODE", target.ID)...)
			}
			return source == target
		})
	}
}
