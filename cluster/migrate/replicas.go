package migrate

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/cluster/topology"
)

// Replicas describes the replicas of one primary in an asynchronous cluster.
type Replicas struct {
	Healthy, Failed int // members of the shard, by the failure detector
	Electable       int // members that the shard's record allows to be promoted
	Online          int // replication links that send acknowledgements, including those of servers outside the cluster
}

// ReplicasOf counts the other members of a primary's shard. It takes all healthy ones as electable and leaves Online zero.
func ReplicasOf(v *topology.View, primary bus.NodeID) Replicas {
	q := commit.QuorumOf(v, primary)
	return Replicas{Healthy: q.Healthy, Failed: q.Failed, Electable: q.Electable}
}

// Needed returns how many acknowledgements show that a write will survive a failover.
func (r Replicas) Needed() int {
	return commit.Quorum{Healthy: r.Healthy, Failed: r.Failed, Electable: r.Electable}.Needed(r.Online)
}
