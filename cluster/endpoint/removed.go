package endpoint

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// errRemoved answers a client of a node that has left its cluster.
const errRemoved resp.Error = "CLUSTERDOWN This node has been removed from its cluster"

// membership remembers that the node has left a cluster. A node that has never had one holds requests instead, because its cluster
// may be forming.
type membership struct {
	joined  bool        // owned by the caller of NoteMembership
	removed atomic.Bool // written by that caller
}

// NoteMembership must receive each view. When the node leaves its cluster, it closes the clients, so that they connect to another node.
func (e *Endpoint) NoteMembership(v *topology.View) {
	m := &e.membership
	m.joined = m.joined || v.VoterVer > 0
	removed := m.joined && v.VoterVer == 0 && v.Assigned == 0
	if m.removed.Swap(removed) || !removed {
		return
	}
	for _, l := range e.loops {
		l.events.Post(func() {
			for c := range l.clients {
				c.hangUp()
			}
		})
	}
}

// Removed reports whether the node has been reset, and has not joined a cluster since. Any goroutine.
func (e *Endpoint) Removed() bool { return e.membership.removed.Load() }

// refuseIfRemoved refuses a request that needs the cluster, and closes its connection, which a pool would otherwise keep. The commands
// that run during a load still work, because the tools find the node's client port with them.
func (c *conn) refuseIfRemoved(cmd *command.Command, argv [][]byte) (refused bool) {
	if !c.loop.e.Removed() || cmd.Flags&(command.Loading|command.PubSub) == command.Loading {
		return false
	}
	if c.awaitQueue() {
		c.reject(cmd, argv, errRemoved)
		c.hangUp()
	}
	return true
}
