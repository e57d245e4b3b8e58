package node

import (
	"cmp"
	"time"

	"github.com/sextantdb/sextant/cluster/node/internal/clustermode"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/topology"
)

// stallReason returns why the process should be restarted, or "".
func (f *front) stallReason() string {
	stall := f.stall.Duration()
	if stall <= clustermode.NodeTimeout(f.cfg.Now())/2 {
		return ""
	}
	return "commands have not been executed for " + stall.Round(time.Millisecond).String()
}

// notLive returns why the process should be restarted, or "".
func (n *node) notLive() string {
	if n.stopping() || n.loading() { // a restart would lose the final save or repeat the load
		return ""
	}
	return n.stallReason()
}

// notReady returns why clients should not be sent to this node, or "".
func (n *node) notReady() string {
	if reason := n.dataNotReady(); reason != "" {
		return reason
	}
	return cmp.Or(n.mode.NotReady(), n.notLive())
}

// dataNotReady is the part of notReady that concerns the node's data and users.
func (n *node) dataNotReady() string {
	switch {
	case n.stopping():
		return "shutting down"
	case n.loading():
		return "loading the data set"
	case n.mode.CatchingUp():
		return "the shared users and settings have not been fetched from a quorum yet"
	case n.disp.Busy() != "":
		return "a script has run for longer than busy-reply-threshold"
	case n.repl.Stale():
		return "the link to the primary is down"
	}
	status := n.replStatus()
	if status.Diverged {
		return "the replica has failed to apply a command of its primary"
	} else if status.Replica && !status.Synced {
		return "the replica has not synchronized with its primary yet"
	} else if status.CatchingUp {
		return "the replica has not caught up with its primary yet"
	}
	return n.search.NotReady(status.Replica)
}

// replStatus also counts a cluster replica that has not started to follow its primary as a replica.
func (n *node) replStatus() repl.Status {
	status, v := n.repl.Status(), n.mode.View()
	status.Replica = status.Replica || v != nil && v.Role == topology.RoleReplica
	return status
}
