package health

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// SilenceLimit is how long a running node may take to answer a ping on the cluster bus.
const SilenceLimit = 400 * time.Millisecond

// failoverTimeouts is the number of node timeouts after which a failed primary has been replaced, if it can be.
const failoverTimeouts = 2

// Contact describes a replica's connections to its primary.
type Contact struct {
	Replicating bool
	BusClosed   bool
	BusSilence  time.Duration
}

// StaleReplica returns why the replica whose view v is could not replace its primary without a loss, or "". An in-sync replica needs
// no link while its primary may have failed, so that clients can reach it during the failover.
func StaleReplica(v *topology.View, c Contact, nodeTimeout time.Duration) string {
	if v.Role != topology.RoleReplica || v.Primary < 0 {
		return ""
	}
	primary := &v.Nodes[v.Primary]
	switch {
	case primary.SlotCount > 0 && !v.Nodes[v.Me].InSync:
		return "the replica is not in its shard's in-sync set"
	case !leads(primary):
		return ""
	case c.BusSilence >= failoverTimeouts*nodeTimeout: // the link can appear to be up until repl-timeout
		return "the replica is cut off from its primary"
	case c.Replicating, c.BusClosed, c.BusSilence >= SilenceLimit:
		return ""
	}
	return "the link to the primary is down"
}

func leads(primary *topology.Node) bool {
	return primary.Health != topology.Failed && primary.InSync && !primary.Loading
}

// FailingOver reports whether primaries have failed, and each of them can be replaced without an operator. silence is
// agent.Agent.Silence.
func FailingOver(v *topology.View, silence func(bus.NodeID) (time.Duration, bool), nodeTimeout time.Duration) (failing bool) {
	electable := func(i int) bool {
		n := &v.Nodes[i]
		return n.Health == topology.Online && n.InSync && !n.NoFail
	}
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.SlotCount > 0 && !leads(n) {
			if silent, _ := silence(n.ID); silent >= failoverTimeouts*nodeTimeout || !slices.ContainsFunc(v.Replicas(i), electable) {
				return false
			}
			failing = true
		}
	}
	return failing && v.HasQuorum
}
