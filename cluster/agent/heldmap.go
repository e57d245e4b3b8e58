package agent

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

// heldMap tracks a slot map that the machine knows, but that the node cannot route by until a save has ended.
type heldMap struct {
	// Owned by the loop.
	behind *topology.View // the view in force while a newer one waits; nil if none does
	since  core.Mono

	overdue atomic.Bool // written by the loop
}

// observe takes the view that requests are routed by, and a newer one that routes differently or nil.
func (h *heldMap) observe(now, nodeTimeout core.Mono, inForce, newer *topology.View) {
	switch {
	case newer == nil:
		h.behind = nil
	case h.behind != inForce:
		h.behind, h.since = inForce, now
	}
	h.overdue.Store(newer != nil && now-h.since > nodeTimeout && quorumHasWorkingDisks(newer))
}

// quorumHasWorkingDisks reports whether the reachable voters whose disks work have more than half of the votes.
func quorumHasWorkingDisks(v *topology.View) bool {
	total, working := 0, 0
	for i, weight := range v.VoterWeights {
		total += weight
		at, known := v.Find(v.Voters[i])
		if known && at != v.Me && v.Nodes[at].Health == topology.Online && !v.Nodes[at].DiskStalled {
			working += weight
		}
	}
	return 2*working > total
}

func (a *Agent) trackHeldMap() {
	inForce, newer := a.routes.Load(), a.machine.View()
	if a.outbox.Len() == 0 || inForce.Matches(newer) {
		newer = nil
	}
	a.held.observe(a.machine.Now(), core.Mono(a.timeout.Load()), inForce.View(), newer)
}

// MapOverdue reports whether a newer slot map has waited for this node's disk for a node timeout. It is false unless the disks of a
// quorum work, because no other node would then be a better choice for clients. Any goroutine.
func (a *Agent) MapOverdue() bool { return a.held.overdue.Load() }
