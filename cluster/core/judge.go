package core

import (
	"cmp"

	"github.com/sextantdb/sextant/bus"
)

// This file decides whether a voter may vote for a candidate. It changes no state.

// voteRefusal tells a candidate why it gets no vote now, and when to ask again.
type voteRefusal struct {
	why  RefusalCode
	wait Mono
	num  int64 // see refusalTexts
}

// judgeVote returns nil if the candidate may have the vote.
func (v *voter) judgeVote(p *peer, r *shardRegister, b *bus.VoteReq) *voteRefusal {
	otherProcess := v.leasedToOtherProcess(p, r)
	incumbent := b.Reason == bus.VoteBump && r.Rec.Primary == b.Cand && !otherProcess && !v.suspendsLease(r, p)
	released := b.Released != 0 && b.Released >= r.leaseEpoch && !otherProcess
	if !released {
		lease := v.leaseLeft(r)
		if incumbent && r.heldBy(p) {
			lease = 0 // a primary need not wait for its own lease
		}
		if no := v.rules.awaitLeases(lease, v.quarantineLeft(r)); no != nil {
			return no
		}
	}
	if !incumbent && v.mayHaveLostSlots(r.Shard) {
		return &voteRefusal{why: slotsUndecided, wait: v.tickEvery(), num: int64(v.slots.Ver)}
	}
	switch {
	case b.Reason == bus.VoteNewShard && !r.Rec.IsZero():
		return &voteRefusal{why: shardHasRecord, wait: v.t(), num: int64(r.Rec.Epoch)}
	case automatic(b.Reason) && r.Rec.Epoch < r.Promised && r.reservedUntil > v.now:
		return &voteRefusal{why: failoverForced, wait: r.reservedUntil - v.now, num: int64(r.Promised)}
	case automatic(b.Reason) && v.keepsPromise(r, p, &b.Stat):
		return &voteRefusal{why: promiseKept, wait: v.retryEvery(), num: int64(r.Promised)}
	case automatic(b.Reason) && v.belowFloor(r, p, &b.Stat):
		return &voteRefusal{why: rolledBack, wait: v.t() / 4, num: r.floor}
	case automatic(b.Reason) && !b.Surveyed:
		// Voters do not compare copies. The previous release expects them to while it lists a member of a much older one.
		return &voteRefusal{why: notSurveyed, wait: v.t()}
	case b.Reason == bus.VoteHandover && !released:
		// The shard may have accepted writes since the pause that this candidate has reached.
		return &voteRefusal{why: releaseOutdated, wait: v.t() / 4, num: int64(r.leaseEpoch)}
	}
	return nil
}

// keepsPromise reports whether the last promise holds back the candidate p. On slow disks, two candidates would otherwise keep revoking
// each other's promises. It does so for a limited time, and only while its own candidate is responsive and has not ended its round.
// It does not hold back a candidate that preempts the other, which settles a split vote.
func (v *voter) keepsPromise(r *shardRegister, p *peer, stat *bus.Stat) bool {
	holder := v.members.find(r.votedFor.ID)
	if holder == nil || holder == p || holder.boot != r.votedBootID || !v.live.responsive(holder.row.ID) {
		return false
	}
	standing := holder.stat.Standing || holder.statAt < r.votedAt
	preempted := contender{p.row.ID, stat.Position()}.preempts(contender{holder.row.ID, r.votedPosition})
	return standing && !preempted && !r.kept.Expired(v.now, v.t())
}

// contender is what orders two candidates whose rounds overlap.
type contender struct {
	id       bus.NodeID
	position bus.Position
}

// preempts reports whether c has the higher position, or the same one and the lower ID.
func (c contender) preempts(o contender) bool {
	return cmp.Or(c.position.Compare(o.position), o.id.Compare(c.id)) > 0
}

// hasPriority reports whether an operator's candidate suspends the primary's lease and holds back automatic candidates. In strict mode
// FORCE cannot win from outside the in-sync set. Such a candidate still gets the vote, because the voter's record may be outdated.
func (v *voter) hasPriority(r *shardRegister, b *bus.VoteReq) bool {
	if b.Reason != bus.VoteForce {
		return b.Reason == bus.VoteTakeover
	}
	rec := v.chosen.rec(r.Shard)
	if r.Rec.Newer(rec) {
		rec = &r.Rec
	}
	return !v.cfg.Strict || rec.IsZero() || v.rules.eligible(rec, b.Cand)
}

// automatic reports whether an election with this reason must choose among the shard's copies.
func automatic(reason bus.VoteReason) bool {
	return reason == bus.VoteSilence || reason == bus.VoteCold
}
