//go:build integration

package system

import (
	"fmt"
	"testing"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

// A firewall needs a network namespace, so these rounds are not among the scenarios. The bank writes across shards meanwhile.
func TestPacketLossAndSilentReplication(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			w := newWorld(t, setup{shape: sixNodes, disk: aofEverysec, endpoint: true, strict: strict, proxied: true, timeout: 3 * time.Second})
			forgetReplication(w)
			w.endRound()
			losePacketsAndDie(w)
			w.endRound()
		})
	}
}

func forgetReplication(w *world) {
	primary := w.awaitPrimary(w.lanes[0])
	replica, resumed := except(w.groups[0], primary)[0], primary.Number("sync_partial_ok")
	w.log("silent replication link to " + replica.name)
	w.begin(brokenLink, replica, w.takeCensus()).undo = w.cluster.ForgetReplication(primary.Node)
	w.within(w.recoveryLimit(), "the replica resumes", func() bool { return primary.Number("sync_partial_ok") > resumed })
	w.end(replica, brokenLink)
}

func losePacketsAndDie(w *world) {
	primary := w.awaitPrimary(w.lanes[0])
	replica, c := except(w.groups[0], primary)[0], w.takeCensus()
	w.log(primary.name + " loses packets")
	w.begin(slowLink, replica, c)
	w.takeDown("crash", []*node{primary}, func(_ *census, nodes []*node) bool {
		undo := w.cluster.LosePackets(primary.Node, 40)
		defer undo()
		w.wait(0.6)
		w.kill(nodes)
		return false
	})
	w.within(w.recoveryLimit(), "the replica takes over", func() bool { return replica.ClusterInfo("cluster_serving") == "1" })
	w.end(replica, slowLink)
	w.start(primary)
}
