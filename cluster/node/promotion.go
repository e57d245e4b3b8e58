package node

import (
	"sync"

	"github.com/sextantdb/sextant/cluster/topology"
)

// promotion holds writes back between an election, which routes them to this node at once, and the moment when runRoles has
// promoted the replication engine.
type promotion struct {
	mu      sync.Mutex
	serving bool // View.Serving of the newest view; guarded by mu
}

// beforeReroute runs before any request is routed by v.
func (n *Node) beforeReroute(v *topology.View) {
	n.promotion.mu.Lock()
	n.promotion.serving = v.Serving
	n.promotion.mu.Unlock()
	if n.disp != nil { // the first view precedes the dispatcher
		n.updatePromotion()
	}
	n.migration.setView(v)
}

// updatePromotion must follow every change of the view or of the engine's role.
func (n *Node) updatePromotion() {
	n.promotion.mu.Lock()
	defer n.promotion.mu.Unlock()
	n.disp.SetPromoting(n.promotion.serving && n.repl.IsReplica())
}
