// Package protocol makes the decisions of atomic slot migration: the steps of a job at its source and its target, and the contents
// of the export log. docs/internals/cluster-protocol.md specifies the protocol.
//
// The package is pure, and knows nothing of keys or connections. A driver performs one Action of a Machine at a time, and reports
// its result. Package transfer is the server's driver, and the simulator has another.
package protocol

import (
	"errors"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
)

// Rule names a durability rule, so that the simulator can switch it off. The server switches none off.
type Rule uint8

// A handoff is proposed only after both shards have the move on disk. These rules apply before the freeze, while the source keeps
// forwarding writes.
const (
	RuleStore        Rule = iota + 1 // the target's data files hold the copy
	RuleReplicaStore                 // so do those of its replicas
	RuleStoreAgain                   // they store it again if the source has saved newer writes meanwhile
	RuleExportLog                    // the source's export log names the slots
	RuleReplicaLog                   // so do those of its replicas
)

// Reasons for which a job fails.
var (
	ErrDemoted  = errors.New("the node is no longer a primary")
	ErrFlushed  = errors.New("the data set was flushed or reloaded")
	ErrReassign = errors.New("the slots were reassigned or opened by another command")
	ErrNoTarget = errors.New("the target is not a primary of this cluster")
)

// Unsupported explains why the cluster cannot migrate atomically, or returns "".
func Unsupported(v *topology.View) resp.Error {
	switch {
	case v.SlotVer == 0:
		return "TRYAGAIN Atomic slot migration needs voters, which are chosen when all slots are assigned."
	case v.Protocol < int(bus.Protocol2): // for example just after the cluster was created
		return "TRYAGAIN Atomic slot migration is unavailable until the voter configuration has settled."
	}
	return ""
}

// replicas returns the replicas of this node that must have a move on disk.
func replicas(v *topology.View) (nodes []*topology.Node) {
	for _, i := range v.Replicas(v.Me) {
		if replica := &v.Nodes[i]; replica.Health != topology.Failed && !replica.Witness {
			nodes = append(nodes, replica)
		}
	}
	return nodes
}

// IsLiveReplica reports whether a job must keep waiting for the disk of a replica.
func IsLiveReplica(v *topology.View, id bus.NodeID) bool {
	at, known := v.Find(id)
	return known && v.Nodes[at].Primary == v.Self && v.Nodes[at].Health != topology.Failed
}
