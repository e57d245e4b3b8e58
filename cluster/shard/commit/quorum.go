package commit

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// Quorum counts the other members of an asynchronous primary's shard.
type Quorum struct {
	Healthy, Failed int // according to the failure detector
	Electable       int // members that the shard's record allows to be promoted
}

// QuorumOf counts the other members of a primary's shard. It takes every healthy member as electable.
func QuorumOf(v *topology.View, primary bus.NodeID) (q Quorum) {
	at, ok := v.Find(primary)
	if !ok {
		return q
	}
	for i := range v.Nodes {
		switch n := &v.Nodes[i]; {
		case i == at || n.Handshake || n.Shard != v.Nodes[at].Shard:
		case n.Health == topology.Failed:
			q.Failed++
		default:
			q.Healthy++
		}
	}
	q.Electable = q.Healthy
	return q
}

// OwnQuorum is QuorumOf for the node whose view v is, which knows its shard's record.
func OwnQuorum(v *topology.View) Quorum {
	q := QuorumOf(v, v.Self)
	q.Electable = 0
	for _, m := range v.Rec.ISR {
		if i, known := v.Find(m.ID); m.ID != v.Self && (!known || !v.Nodes[i].Loading) {
			q.Electable++
		}
	}
	return q
}

// reached reports whether enough replicas have acknowledged offset. If every member has named itself, the anonymous
// replicas are outside the cluster and do not count.
func (q Quorum) reached(replicas []Replica, offset int64) bool {
	named := map[string]bool{}
	for _, r := range replicas {
		if r.Member.Node != "" {
			named[r.Member.Node] = true
		}
	}
	var online, acked int
	for _, r := range replicas {
		if r.Member.Node == "" && len(named) >= q.Healthy+q.Failed {
			continue
		}
		if r.Applied > 0 { // a connection that has acknowledged nothing, such as one that used SYNC, may never do so
			online++
		}
		if r.Applied >= offset {
			acked++
		}
	}
	return acked >= q.Needed(online)
}

// Needed returns how many acknowledgements show that a write will survive a failover, given the number of online
// replicas. A healthy, electable member counts even while its link is down. Acknowledgements are anonymous, so
// replicas outside the cluster count too; otherwise they could stand in for a member.
func (q Quorum) Needed(online int) int {
	if q.Healthy == 0 {
		return 0
	}
	return max(min(q.Healthy, q.Electable), online-q.Failed)
}
