package node

import (
	"cmp"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/internal/health"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// stallReason returns why the process should be restarted, or "".
func (f *front) stallReason() string {
	stall := f.stall.Duration()
	if stall <= nodeTimeout(f.cfg.Now())/2 {
		return ""
	}
	return "commands have not been executed for " + stall.Round(time.Millisecond).String()
}

// notLive returns why the process should be restarted, or "".
func (n *Node) notLive() string {
	if n.stopping() || n.loading() { // a restart would lose the final save or repeat the load
		return ""
	}
	return n.stallReason()
}

// notReady returns why clients should not be sent to this node, or "".
func (n *Node) notReady() string {
	switch {
	case n.stopping():
		return "shutting down"
	case n.loading():
		return "loading the data set"
	case n.shared != nil && n.shared.status().CatchingUp:
		return "the shared users and settings have not been fetched from a quorum yet"
	case n.disp.Busy() != "":
		return "a script has run for longer than busy-reply-threshold"
	case n.repl.Stale():
		return "the link to the primary is down"
	}
	if status := n.replStatus(); status.Diverged {
		return "the replica has failed to apply a command of its primary"
	} else if status.Replica && !status.Synced {
		return "the replica has not synchronized with its primary yet"
	}
	return cmp.Or(n.notJoined(), n.notServing(), n.notInSync(), n.notLive())
}

// notInSync returns why this node is a stale cluster replica, or "".
func (n *Node) notInSync() string {
	if n.agent == nil {
		return ""
	}
	v, c := n.agent.View(), health.Contact{Replicating: n.repl.Status().LinkUp}
	c.BusSilence, c.BusClosed = n.agent.Silence(v.Nodes[v.Me].Primary)
	return health.StaleReplica(v, c, nodeTimeout(n.cfg.Now()))
}

// absent reports whether a member without slots has stopped answering. Without a quorum, this node may be the one that is cut off.
func (n *Node) absent(id bus.NodeID) bool {
	if silence, _ := n.agent.Silence(id); silence < health.SilenceLimit {
		return false
	}
	v := n.agent.View()
	i, member := v.Find(id)
	return member && v.HasQuorum && v.Nodes[i].SlotCount == 0
}

// replStatus also counts a cluster replica that has not started to follow its primary as a replica.
func (n *Node) replStatus() repl.Status {
	status := n.repl.Status()
	status.Replica = status.Replica || n.agent != nil && n.agent.View().Role == topology.RoleReplica
	return status
}

// notServing returns why the cluster keeps this node from serving its shard's slots, or "". A node that has not joined a cluster
// counts as serving, so that tools can reach it.
func (n *Node) notServing() string {
	if n.agent == nil {
		return ""
	}
	v := n.agent.View()
	if v.VoterVer == 0 || v.Primary < 0 || v.Nodes[v.Primary].SlotCount == 0 {
		return ""
	}
	if v.Role == topology.RolePrimary && !v.Serving {
		return v.NotServing
	}
	if v.State != topology.StateOK && v.Nodes[v.Me].Endpoint && health.FailingOver(v, n.agent.Silence, nodeTimeout(n.cfg.Now())) {
		return "" // the endpoint holds requests until the election ends
	}
	read := command.RouteQuery{Slot: v.Nodes[v.Primary].Ranges[0].First, ReadOnly: true, Mono: int64(agent.BootTime())}
	if err := n.agent.Route(read).Err; err.Code() == resp.ErrClusterDown.Code() {
		return "the cluster is down: " + cmp.Or(v.Reason, "this primary has no lease")
	}
	return ""
}
