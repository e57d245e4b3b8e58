//go:build integration

package system

import (
	"fmt"
	"math/rand/v2"

	"github.com/sextantdb/sextant/integration/proc"
)

// removeAndAddAgain removes a replica from a healthy cluster, and wipes it. When it next starts, it is added as a new node.
func removeAndAddAgain(w *world, r *rand.Rand) func() {
	n := w.pick(r, isReplica)
	if n == nil || len(w.faults) > 0 {
		return nothing
	}
	w.takeDown("remove", []*node{n}, func(*census, []*node) bool {
		entry := except(w.nodes, n)[0]
		w.within(w.recoveryLimit(), "del-node removes "+n.name, func() bool {
			out, err := proc.Run(w.tool("del-node", entry.announced, n.ID, "--yes")...)
			w.log(proc.Tail(out, 1))
			return err == nil || entry.View(n.Node) == nil
		})
		w.kill([]*node{n})
		n.Dir = w.newDir(n.name)
		return false
	})
	w.begin(joining, n, w.takeCensus())
	return func() { w.start(n) }
}

// addToCluster starts add-node for a blank node, unless that is running. Other faults may make it fail.
func (w *world) addToCluster(n *node) {
	if primary := w.primaryOf(w.lanes[n.shard]); primary != nil && (n.adding == nil || n.adding.HasEnded()) {
		w.log(fmt.Sprint("add ", n, " as a replica of ", primary))
		n.adding = proc.Prepare(w.t, w.tool("add-node", n.announced, primary.announced, "--replica-of", primary.ID, "--yes", "--timeout", "10s")...)
		n.adding.Start()
	}
}

// completeJoins repeats add-node until it has succeeded. REQUIRES: there are no other faults.
func (w *world) completeJoins() {
	for _, n := range filter(w.nodes, func(n *node) bool { return w.has(n, joining) }) {
		w.within(2*w.recoveryLimit(), "add-node adds "+n.name, func() bool {
			if n.adding != nil {
				code := n.adding.Code(proc.Patience)
				w.log(proc.Tail(n.adding.Out.String(), 2))
				if code == 0 || isReplica(n) || w.primaryOf(w.lanes[n.shard]) == n {
					return true
				}
			}
			w.addToCluster(n)
			return false
		})
		n.ID, n.adding = n.MustRetry("CLUSTER", "MYID"), nil
		w.end(n, joining)
	}
}
