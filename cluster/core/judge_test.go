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
		request := &bus.VoteReq{Shard: r.Shard, Epoch: 50, Cand: bus.NewMember(p.row.ID, 1), Reason: bus.VoteHandover, Released: released}
		require.Equal(t, granted, v.judgeVote(p, r, request) == nil, "released epoch %d", released)
	}
}

// The lease has ended in these cases, so only the copy of the candidate is in question.
func TestVoterRefusesACandidateWhoseCopyWasNotCompared(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	v := n.nodes[1].m.voter
	p := v.members.find(n.nodes[3].id)
	r := v.register(p.row.Shard)
	r.leaseEpoch, r.leaseUntil = 7, 0
	for name, c := range map[string]struct {
		request bus.VoteReq
		want    RefusalCode
	}{
		"a handover":                          {request: bus.VoteReq{Reason: bus.VoteHandover, Released: 7}},
		"a handover before the latest lease":  {bus.VoteReq{Reason: bus.VoteHandover, Released: 6}, releaseOutdated},
		"a failover":                          {request: bus.VoteReq{Reason: bus.VoteSilence, Surveyed: true}},
		"a failover without a survey":         {bus.VoteReq{Reason: bus.VoteSilence}, notSurveyed},
		"a cold start without a survey":       {bus.VoteReq{Reason: bus.VoteCold}, notSurveyed},
		"an operator's order needs no survey": {request: bus.VoteReq{Reason: bus.VoteForce}},
	} {
		c.request.Shard, c.request.Epoch, c.request.Cand = r.Shard, 50, bus.NewMember(p.row.ID, 1)
		var got RefusalCode
		if refusal := v.judgeVote(p, r, &c.request); refusal != nil {
			got = refusal.why
		}
		require.Equal(t, c.want, got, name)
	}
}

func TestWinnerOfAForcedElectionMayRaiseItsEpoch(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	v := n.nodes[1].m.voter
	p := v.members.find(n.nodes[0].id)
	r := v.register(p.row.Shard)
	request := &bus.VoteReq{Shard: r.Shard, Epoch: 50, Cand: r.Rec.Primary, Reason: bus.VoteBump}
	r.denyUntil = v.now + Second
	for forcedBy, granted := range map[bus.NodeID]bool{p.row.ID: true, n.nodes[3].id: false} {
		r.forcedBy = forcedBy
		require.Equal(t, granted, v.judgeVote(p, r, request) == nil)
	}
}

func TestVoterKeepsItsPromise(t *testing.T) {
	// request reports whether p gets a promise for the next epoch.
	request := func(f voterFixture, p *peer, offset int64) bool {
		f.r.leaseUntil, f.r.quarantineUntil = 0, 0
		for _, q := range f.members.nodes {
			q.ownAt = f.now
		}
		p.noteStat(bus.Stat{Offset: offset, Standing: true}, f.now)
		vote := &bus.VoteReq{Shard: f.r.Shard, Epoch: f.r.Promised + 1, Cand: f.members.incarnationOf(p), Reason: bus.VoteSilence, Surveyed: true, Stat: p.stat}
		return answerTo[*bus.VoteAck](f, p, vote) != nil
	}
	eachVoterCase(t, map[string]func(voterFixture) bool{
		"for T": func(f voterFixture) bool {
			request(f, f.replica, 2)
			f.now += f.t() - 1
			refused := !request(f, f.primary, 1)
			f.now++
			return refused && request(f, f.primary, 1)
		},
		"for twice as long after an undecided round": func(f voterFixture) bool {
			request(f, f.replica, 2)
			request(f, f.replica, 2)
			f.now += 2*f.t() - 1
			refused := !request(f, f.primary, 1)
			f.now++
			return refused && request(f, f.primary, 1)
		},
		"not against a better candidate": func(f voterFixture) bool {
			return request(f, f.replica, 2) && request(f, f.primary, 3)
		},
		"not after the round has ended": func(f voterFixture) bool {
			request(f, f.replica, 2)
			f.replica.noteStat(bus.Stat{Offset: 2}, f.now)
			return request(f, f.primary, 1)
		},
		"not after the candidate has died": func(f voterFixture) bool {
			request(f, f.replica, 2)
			f.replica.closedAt = f.now + 1
			return request(f, f.primary, 1)
		},
	})
}
