package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file decides whether a voter may vote for a candidate. It changes no state.

// voteRefusal tells a candidate why it gets no vote now, and when to ask again.
type voteRefusal struct {
	why  RefusalCode
	wait Mono
	num  int64 // see refusalTexts
	// better is a node that should stand instead. The voter sends it the accepted record, because it may
	// know only an older one by which it would never stand.
	better *peer
}

// judgeVote returns nil if the candidate may have the vote.
func (v *voter) judgeVote(p *peer, r *shardRegister, b *bus.VoteReq) *voteRefusal {
	otherProcess := v.leasedToOtherProcess(p, r)
	incumbent := b.Reason == bus.VoteBump && r.Rec.Primary == b.Cand && !otherProcess && r.denyUntil <= v.now
	released := b.Released != 0 && b.Released >= r.leaseEpoch && !otherProcess
	if !released {
		lease := v.leaseLeft(r)
		if incumbent {
			lease = 0 // a primary need not wait for its own lease
		}
		if no := v.rules.awaitLeases(lease, v.quarantineLeft(r)); no != nil {
			return no
		}
	}
	if !incumbent && v.mayHaveLostSlots(r.Shard) {
		return &voteRefusal{why: slotsUndecided, wait: v.tickEvery(), num: int64(v.slots.Ver)}
	}
	if no := v.judgeAge(p, r, b); no != nil {
		return no
	}
	switch b.Reason {
	case bus.VoteTakeover, bus.VoteBump:
		return nil
	case bus.VoteNewShard:
		if !r.Rec.IsZero() {
			return &voteRefusal{why: shardHasRecord, wait: v.t(), num: int64(r.Rec.Epoch)}
		}
		return nil
	case bus.VoteCold:
		return v.judgeCold(r, b)
	}
	if b.Reason == bus.VoteHandover && released {
		return nil // the barrier proves that the candidate has every write
	}
	if !v.rules.comparesOffsets(b.Reason) {
		return nil
	}
	no := v.judgeOffset(r, b)
	if no != nil && !r.vouchesFor(b) && v.judgeCold(r, b) == nil {
		return nil // the candidate is empty or relies on a record that this voter lacks, but it would qualify for a cold start
	}
	return no
}

// judgeAge refuses an automatic election of a copy that is known to lack writes which its node cannot account for:
// the copy was rolled back or is behind damaged files, or the primary renewed its lease after the copy had exceeded its validity.
func (v *voter) judgeAge(p *peer, r *shardRegister, b *bus.VoteReq) *voteRefusal {
	switch behind := b.Stat.Offset < r.floor; {
	case b.Reason != bus.VoteSilence && b.Reason != bus.VoteCold:
	case v.belowFloor(r, p, &b.Stat):
		return &voteRefusal{why: rolledBack, wait: v.t() / 4, num: r.floor}
	case behind && b.Stat.Flags&bus.StatSynced == 0 && v.copies.primaryDamaged(&r.Rec):
		return &voteRefusal{why: damagedHoldsMore, wait: v.t(), num: r.floor}
	case behind && v.cfg.Strict && !r.Rec.Has(b.Cand) && v.absentCopyHoldsMore(b):
		return &voteRefusal{why: betterCopyMayReturn, wait: v.t(), num: r.floor}
	case v.rules.outlived(v.now-r.renewedAt, Mono(b.Overdue)) && !holdsAll(&b.Stat, &r.leaseStat):
		return &voteRefusal{why: dataTooOld, wait: v.t(), num: r.leaseStat.Offset}
	}
	return nil
}

// absentCopyHoldsMore reports whether an unreachable node of the shard last reported a higher offset than the candidate.
func (v *voter) absentCopyHoldsMore(b *bus.VoteReq) bool {
	return slices.ContainsFunc(v.members.nodes, func(q *peer) bool {
		return q.row.ID != b.Cand.ID && q.row.Shard == b.Shard && q.stat.Shard == b.Shard && !v.members.responsive(q.row.ID) && q.stat.Offset > b.Stat.Offset
	})
}

// judgeOffset refuses a candidate that has lost its data, or has less than a live member of the in-sync set (H4).
// An unrelated history ranks last but is not refused as such: membership proves that the data is the shard's, and after
// two promotions in a row the last lease may not name the candidate's history.
func (v *voter) judgeOffset(r *shardRegister, b *bus.VoteReq) *voteRefusal {
	if lacksAllData(&b.Stat, &r.leaseStat) {
		return &voteRefusal{why: candidateEmpty, wait: v.t() / 2, num: r.leaseStat.Offset}
	}
	// Members come last, so that the preference for one does not expire while it is refused as well.
	if no := v.judgeOutsiders(r, b); no != nil {
		return no
	}
	candidate := historyRank(&b.Stat, &r.leaseStat)
	for _, q := range v.members.nodes {
		if q.row.ID == b.Cand.ID || q.row.Shard != b.Shard || !v.liveMember(q, r) || v.preferenceExpired(r, b, q) {
			continue
		}
		if sibling := historyRank(&q.stat, &r.leaseStat); sibling > candidate || sibling == candidate && q.stat.Offset > b.Stat.Offset {
			return &voteRefusal{why: betterSibling, wait: clamp(v.t()/10, 20*Millisecond, 500*Millisecond), num: q.stat.Offset, better: q}
		}
	}
	return nil
}

// preferenceExpired reports whether an in-sync candidate no longer has to yield to q, which has had 2 T to become primary.
// Voters can hold different records, so the node that this voter prefers may be unable to win.
func (v *voter) preferenceExpired(r *shardRegister, b *bus.VoteReq, q *peer) bool {
	since, ok := r.preferredSince(q)
	return ok && v.now-since > 2*v.t() && r.vouchesFor(b)
}

// liveMember reports whether q is an in-sync replica that has reported its copy recently and could stand.
func (v *voter) liveMember(q *peer, r *shardRegister) bool {
	return v.members.silent(q) <= v.t()/2 && q.statAt != 0 && q.stat.Shard == r.Shard && q.stat.Flags&bus.StatLoading == 0 &&
		q.row.ID != r.Rec.Primary.ID && v.copies.mayStand(q, &r.Rec) && r.Rec.Has(v.members.incarnationOf(q))
}

// judgeOutsiders refuses an in-sync candidate while a restarted primary or a node outside the set holds newer data.
func (v *voter) judgeOutsiders(r *shardRegister, b *bus.VoteReq) *voteRefusal {
	view, cand := v.copies.shardView(&r.Rec), dataCopy{b.Cand.ID, b.Stat}
	for _, q := range v.members.nodes {
		if q.row.ID == cand.id || !v.members.reportsCopy(q, r.Shard) {
			continue
		}
		c, primary := v.copies.copyOf(q), q.row.ID == r.Rec.Primary.ID
		switch {
		case primary && c.is(bus.StatRestored):
			return &voteRefusal{why: primaryRestored, wait: v.t() / 4}
		case !v.copies.outsidersCompete():
		case primary && c.is(bus.StatLoading):
			if v.worthWaitingFor(r, view, c, cand) {
				// The first waits are short, because the candidate may still be applying the end of the stream.
				return &voteRefusal{why: memberLoading, wait: clamp(v.now-q.bornAt, v.tickEvery(), v.t()/4), num: c.stat.Offset}
			}
		case primary && c.is(bus.StatResumed), !r.Rec.Has(v.members.incarnationOf(q)):
			if v.copies.mayStand(q, &r.Rec) && view.exceeds(c, cand) && !v.preferenceExpired(r, b, q) {
				return &voteRefusal{why: betterSibling, wait: v.t() / 10, num: c.stat.Offset, better: q}
			}
		}
	}
	return nil
}

// worthWaitingFor reports whether a primary that is loading its files may hold more than the candidate. If its files have
// no position, a candidate that holds everything up to the last lease waits no longer than for a dead primary.
func (v *voter) worthWaitingFor(r *shardRegister, view shardView, primary, cand dataCopy) bool {
	if !v.rules.positionKnown(primary) {
		return v.now-r.renewedAt < v.t() || !holdsAll(&cand.stat, &r.leaseStat)
	}
	return view.exceeds(primary, cand)
}

// judgeCold decides on a cold start, which elects a node without proof that its data is complete. No member of
// the last in-sync set may still have that proof (see copyJudge.coldWait), and the candidate must hold the best reachable copy.
//
// Voters' records differ after a proposal that only a minority accepted. A candidate that this voter's record vouches for is
// judged like any member; the quorum of votes then decides which record counts (R4, R5).
func (v *voter) judgeCold(r *shardRegister, b *bus.VoteReq) *voteRefusal {
	if r.vouchesFor(b) {
		return v.judgeOffset(r, b)
	}
	rec, cand := v.coldStartRecord(r, b), dataCopy{b.Cand.ID, b.Stat}
	complete := r.holder == rec.Primary.ID && holdsAll(&b.Stat, &r.leaseStat)
	if why, left := v.copies.coldWait(rec, cand, &r.leaseStat, complete); why != "" {
		return &voteRefusal{why: why, wait: clamp(left, v.t()/4, v.t()), num: int64(rec.Epoch)}
	}
	// In strict mode a member of any other record, chosen or proposed, had every acknowledged write. No copy is better.
	listed := func(other *bus.Rec) bool { return other.Shard == b.Shard && other.Has(b.Cand) }
	unbeatable := v.cfg.Strict && (listed(v.chosen.rec(b.Shard)) || listed(&v.hints.newest) || listed(&v.hints.skipped))
	for _, q := range v.members.nodes {
		if q.row.ID == cand.id || !v.members.reportsCopy(q, b.Shard) {
			continue
		}
		if _, in := rec.HasID(q.row.ID); in && q.stat.Flags&bus.StatLoading != 0 {
			return &voteRefusal{why: memberLoading, wait: v.t() / 4, num: q.stat.Offset}
		}
		if !unbeatable && v.copies.mayStand(q, rec) && v.copies.shardView(rec).compareCold(v.copies.copyOf(q), cand) > 0 {
			return &voteRefusal{why: betterSibling, wait: v.t() / 10, num: q.stat.Offset, better: q}
		}
	}
	return nil
}

// coldStartRecord returns the record by which a cold start is judged. A voter that missed an election holds an outdated record.
// Waiting for that record's members could block the shard, because the other voters rank them as outsiders. A newer chosen
// record therefore takes precedence, unless it lists the candidate, which must not wait for itself.
//
// The accepted record stays in force where its members may hold writes that the candidate has lost: in strict mode, and for a
// candidate below the floor.
func (v *voter) coldStartRecord(r *shardRegister, b *bus.VoteReq) *bus.Rec {
	mayLackWrites := v.cfg.Strict || b.Stat.Offset < r.floor
	if chosen := v.chosen.rec(b.Shard); !mayLackWrites && chosen.Newer(&r.Rec) && !chosen.Has(b.Cand) {
		return chosen
	}
	return &r.Rec
}
