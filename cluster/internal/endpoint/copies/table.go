package copies

import (
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// MaxLag is how far a fit replica may be behind a primary that is alive.
const MaxLag = 5 * time.Second

// Table is what an entry node has heard from the copies. The zero value is empty.
type Table struct {
	nodes map[bus.NodeID]*record
}

type record struct {
	unready bool
	// currentAt is the last time at which the node is known to have had all writes of its shard. It is 0 if there is none.
	currentAt time.Duration
	fitSince  time.Duration // 0 while it is not fit
}

// Verdict is the judgement of one node.
type Verdict struct {
	Fit      bool
	FitSince time.Duration
	// Silent says that the node will not answer the reads that it has been sent.
	Silent bool
}

func (t *Table) record(id bus.NodeID) *record {
	if t.nodes == nil {
		t.nodes = map[bus.NodeID]*record{}
	}
	if t.nodes[id] == nil {
		t.nodes[id] = new(record)
	}
	return t.nodes[id]
}

// Heard records a node's report.
func (t *Table) Heard(id bus.NodeID, r Report, now time.Duration) {
	n := t.record(id)
	n.unready = r.State != Leading && r.State != Replica
	if !n.unready {
		n.currentAt = now - r.Age
	}
}

// Paused discounts a time in which the entry node did not run. It would otherwise take that time for an outage of the primaries.
func (t *Table) Paused(v *topology.View, d time.Duration) {
	for i := range v.Nodes {
		if n := t.nodes[v.Nodes[i].ID]; n != nil && n.currentAt != 0 && v.Nodes[i].Role == topology.RolePrimary {
			n.currentAt += d
		}
	}
}

// Judge returns a verdict for each node of v. A replica's lag is measured against the most current copy of its shard, so it stops
// growing when the primary dies.
func (t *Table) Judge(v *topology.View, silent func(*topology.Node) bool, now time.Duration) map[bus.NodeID]Verdict {
	verdicts, newest := make(map[bus.NodeID]Verdict, len(v.Nodes)), map[bus.ShardID]time.Duration{}
	for i := range v.Nodes {
		node := &v.Nodes[i]
		at, gone := t.record(node.ID).currentAt, !node.Myself && (node.Health != topology.Online || silent(node))
		if at == 0 && node.Role == topology.RolePrimary && !gone {
			at = now
		}
		verdicts[node.ID], newest[node.Shard] = Verdict{Silent: gone}, max(newest[node.Shard], at)
	}
	for i := range v.Nodes {
		node := &v.Nodes[i]
		n, verdict := t.record(node.ID), verdicts[node.ID]
		recent := node.Role == topology.RolePrimary || n.currentAt != 0 && newest[node.Shard]-n.currentAt <= MaxLag
		verdict.Fit = recent && !n.unready && !verdict.Silent && !node.Leaving
		if !verdict.Fit {
			n.fitSince = 0
		} else if n.fitSince == 0 {
			n.fitSince = now
		}
		verdict.FitSince = n.fitSince
		verdicts[node.ID] = verdict
	}
	for id := range t.nodes {
		if _, member := verdicts[id]; !member {
			delete(t.nodes, id)
		}
	}
	return verdicts
}
