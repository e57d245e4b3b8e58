package replicas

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

// Fitness says whether a node can serve readers.
type Fitness struct {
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

// Judge returns the fitness of each node of v. A replica's lag is measured against the most current copy of its shard, so it stops
// growing when the primary dies.
func (t *Table) Judge(v *topology.View, silent func(*topology.Node) bool, now time.Duration) map[bus.NodeID]Fitness {
	byNode := make(map[bus.NodeID]Fitness, len(v.Nodes))
	newest := map[bus.ShardID]time.Duration{}
	for i := range v.Nodes {
		node := &v.Nodes[i]
		at := t.record(node.ID).currentAt
		gone := !node.Myself && (node.Health != topology.Online || silent(node))
		if at == 0 && node.Role == topology.RolePrimary && !gone {
			at = now
		}
		byNode[node.ID] = Fitness{Silent: gone}
		newest[node.Shard] = max(newest[node.Shard], at)
	}
	for i := range v.Nodes {
		node := &v.Nodes[i]
		n := t.record(node.ID)
		fitness := byNode[node.ID]
		recent := node.Role == topology.RolePrimary || n.currentAt != 0 && newest[node.Shard]-n.currentAt <= MaxLag
		fitness.Fit = recent && !n.unready && !fitness.Silent && !node.Leaving
		if !fitness.Fit {
			n.fitSince = 0
		} else if n.fitSince == 0 {
			n.fitSince = now
		}
		fitness.FitSince = n.fitSince
		byNode[node.ID] = fitness
	}
	for id := range t.nodes {
		if _, member := byNode[id]; !member {
			delete(t.nodes, id)
		}
	}
	return byNode
}
