package liveness

import (
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Vacancies has the shards that have neither a serving nor a loading node, each with the Rules.NowMs from which that holds. The zero
// id stands for the slots without an owner. A value is immutable.
type Vacancies map[bus.ShardID]int64

// Vacancies returns the successor of old for a new view. It is empty if the cluster requires full coverage, because an application
// cannot work without the shard then, and all its requests wait.
func (r Rules) Vacancies(old Vacancies, v *topology.View) Vacancies {
	if v.FullCoverage {
		return nil
	}
	next := Vacancies{}
	keep := func(shard bus.ShardID) {
		since, known := old[shard]
		if !known {
			since = r.NowMs
		}
		next[shard] = since
	}
	if v.Assigned > 0 && v.Assigned < slot.Count {
		keep(bus.ShardID{})
	}
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.SlotCount > 0 && (n.Health != topology.Online || !n.InSync) {
			keep(n.Shard)
		}
	}
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Loading && !r.Unreachable(n) {
			delete(next, n.Shard)
		}
	}
	return next
}

// Lost reports whether a shard has been vacant for longer than a failover or a restart takes. Its requests then do not wait, because
// each would block the requests for other shards on its connection.
func (r Rules) Lost(vacancies Vacancies, shard bus.ShardID) bool {
	since, vacant := vacancies[shard]
	return vacant && time.Duration(r.NowMs-since)*time.Millisecond >= max(r.RetryFor, 3*r.NodeTimeout)
}

// Unreachable reports whether a node is suspected or failed, and has not been heard from since.
func (r Rules) Unreachable(n *topology.Node) bool { return n.Health != topology.Online && r.quiet(n) }
