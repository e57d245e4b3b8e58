package endpoint

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// Write stands for a client's writes to one primary.
type Write struct {
	Shard bus.ShardID
	Node  bus.NodeID
	// Epoch is the shard's epoch when the first of the writes ran, or an earlier one.
	Epoch uint64
	// ReplID and Offset are a position in the replication stream at or after the last of the writes. ReplID is empty until a WAIT
	// has looked the position up.
	ReplID string
	Offset int64
	// Strict says that all the writes ran in strict mode, so a failover cannot have lost them.
	Strict bool
}

// Writes is what WAIT must cover for a client. It has at most one Write with a position per shard, and one without per node and
// consistency mode.
type Writes struct {
	List []Write
	// InDoubt says that a WAIT has found that writes may be lost, and that the client has not written since.
	InDoubt bool
}

// Writes returns the client's writes as they were when the handler started.
func (c *Client) Writes() Writes { return c.writes }

// SetWrites replaces the client's writes. REQUIRES: the handler has sent no write.
func (c *Client) SetWrites(w Writes) {
	c.loop.events.Post(func() { c.conn.writes = w })
}

// noteWrite records that a write may have run on a node.
func (c *conn) noteWrite(n *topology.Node) {
	w, strict := &c.writes, c.loop.view.Strict
	w.InDoubt = false
	covers := func(earlier Write) bool {
		return earlier.Node == n.ID && earlier.ReplID == "" && earlier.Strict == strict
	}
	if !slices.ContainsFunc(w.List, covers) {
		w.List = append(w.List, Write{Shard: n.Shard, Node: n.ID, Epoch: n.Epoch, Strict: strict})
	}
}

// noteOutcome records a forwarded write, unless it provably did not run.
func (r *request) noteOutcome(k *link, res result) {
	c, n := r.conn, r.writesTo
	r.writesTo = nil
	if n == nil || res.reply == nil && !res.lost {
		return
	}
	if n.Role != topology.RolePrimary { // a redirection was ahead of the view, so n has the epoch of its predecessor
		k.peer.loop.refresh()
		n = k.peer.node
	}
	if r.call != nil {
		c = r.call.conn
	}
	c.noteWrite(n)
}
