package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Cluster is the cluster as one node sees it.
type Cluster struct {
	View      func() *topology.View
	Failovers func() int64
}

func (c Cluster) collect(s sink) {
	v := c.View()
	s.gauge("cluster_node_info", "Always 1; the labels identify the node.", 1, "node_id", v.Self.String(), "shard_id", v.Shard.String(), "zone", v.Nodes[v.Me].Zone)
	s.flag("cluster_state_ok", "Whether cluster_state is ok.", v.State == topology.StateOK)
	s.gauge("cluster_current_epoch", "The highest known epoch.", float64(v.CurrentEpoch))
	s.gauge("cluster_shards", "Shards that own slots.", float64(v.Size))
	s.sample(prometheus.CounterValue, "cluster_failovers_total", "Promotions of this node, including planned ones.", float64(c.Failovers()))
	for state, n := range map[string]int{"ok": v.SlotsOK, "suspect": v.SlotsPFail, "failed": v.SlotsFail, "unassigned": slot.Count - v.Assigned} {
		s.gauge("cluster_slots", "Slots by the health of their owner.", float64(n), "state", state)
	}
	nodes := map[topology.Health]float64{}
	for i := range v.Nodes {
		if n := &v.Nodes[i]; !n.Handshake {
			nodes[n.Health]++
		}
	}
	for state, health := range map[string]topology.Health{"online": topology.Online, "suspect": topology.Suspect, "failed": topology.Failed} {
		s.gauge("cluster_nodes", "Known nodes by health.", nodes[health], "state", state)
	}
	collectShard(s, v)
}

func collectShard(s sink, v *topology.View) {
	me := &v.Nodes[v.Me]
	s.gauge("cluster_owned_slots", "Slots of which this node is the primary.", float64(me.SlotCount))
	s.gauge("cluster_open_slots", "Slots that are marked MIGRATING or IMPORTING on this node.", float64(len(v.OpenSlots)))
	if me.SlotCount > 0 {
		s.gauge("shard_nodes", "The primary and its replicas.", float64(1+len(v.Replicas(v.Me))))
		s.gauge("shard_in_sync_nodes", "Size of the in-sync set.", float64(v.Rec.Copies()))
		s.flag("shard_possible_loss", "Whether the shard resumed from a copy that may lack writes.", v.Rec.Forced)
	}
}
