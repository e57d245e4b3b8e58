package commit

// Quorum counts the other members of an asynchronous primary's shard.
type Quorum struct {
	Healthy, Failed int // according to the failure detector
	Electable       int // members that the shard's record allows to be promoted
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
