package transfer

import (
	"context"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// NoteAsking records that a request with ASKING was admitted to the importing slot s.
func (e *Engine) NoteAsking(s slot.Slot) { e.asked[s].Store(true) }

// Lineage returns the lineage of a primary with the history h. REQUIRES: t holds all stripes, and held them when h was read.
func (e *Engine) Lineage(t *store.Txn, h topology.History) topology.Lineage {
	v, transit := e.cluster.View(), e.InTransit()
	e.mu.Lock()
	served := e.served
	e.mu.Unlock()
	lineage := topology.Lineage{History: h}
	for s := range slot.Slot(slot.Count) {
		if v.MyShardOwns(s) || transit.Has(s) || t.TotalInSlot(s) == 0 {
			continue
		}
		lineage.Foreign.Add(s)
		if !served.Has(s) && !e.asked[s].Load() {
			lineage.Inherited.Add(s)
		}
	}
	return lineage
}

// lineageOf asks the primary of shard. It returns the zero value if there is no answer, or if that node has release 0.11.0.
func (e *Engine) lineageOf(ctx context.Context, v *topology.View, shard bus.ShardID) topology.Lineage {
	primary := onlinePrimary(v, shard)
	if primary == nil {
		return topology.Lineage{}
	}
	replies, err := e.askNode(ctx, primary, []string{"CLUSTER", "LOCALSTATE", "LINEAGE"})
	if err != nil {
		return topology.Lineage{}
	}
	return topology.ParseLineage(wordsOf(replies[0]))
}

// onlinePrimary returns nil if shard has none.
func onlinePrimary(v *topology.View, shard bus.ShardID) *topology.Node {
	i := slices.IndexFunc(v.Nodes, func(n topology.Node) bool {
		return n.Shard == shard && n.Role == topology.RolePrimary && n.Health == topology.Online
	})
	if i < 0 {
		return nil
	}
	return &v.Nodes[i]
}
