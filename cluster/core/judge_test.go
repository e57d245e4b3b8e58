package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// A delayed request of an earlier handover must not skip the lease of a later primary.
func TestOnlyTheReleaseOfTheLeasedEpochEndsTheWait(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	v := n.nodes[1].m.voter
	p := v.members.find(n.nodes[3].id)
	r := v.register(p.row.Shard)
	r.leaseEpoch = 7
	for released, granted := range map[uint64]bool{0: false, 6: false, 7: true, 8: true} {
		request := &bus.VoteReq{Shard: r.Shard, Epoch: 50, Cand: bus.NewMember(p.row.ID, 1), Reason: bus.VoteHandover, Released: released, Surveyed: true}
		require.Equal(t, granted, v.judgeVote(p, r, request) == nil, "released epoch %d", released)
	}
}

func TestWinnerOfAForcedElectionMayRaiseItsEpoch(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	v := n.nodes[1].m.voter
	p := v.members.find(n.nodes[0].id)
	r := v.register(p.row.Shard)
	request := &bus.VoteReq{Shard: r.Shard, Epoch: 50, Cand: r.Rec.Primary, Reason: bus.VoteBump, Surveyed: true}
	r.denyUntil = v.now + Second
	for forcedBy, granted := range map[bus.NodeID]bool{p.row.ID: true, n.nodes[3].id: false} {
		r.forcedBy = forcedBy
		require.Equal(t, granted, v.judgeVote(p, r, request) == nil)
	}
}
