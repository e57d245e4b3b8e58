package core

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/round"
)

// leader is this node's part in its own shard: the Paxos proposer for the shard record, and the holder of the lease.
// This file has the state and its transitions, election.go the candidate, lease.go the lease, insync.go
// the in-sync set, and manual.go handovers. Decisions that affect other components are returned to Machine; see wiring.go.
type leader struct {
	*env
	members *membership  // read only
	live    *liveness    // read only
	chosen  *chosenState // read only
	owners  *slotOwners
	data    *localData
	copies  *copyJudge
	marks   *migrationMarks // a handover carries them
	pause   *writePause     // read only
	status  nodeStatus
	survey  surveyor
	notice  waitNotice
	out     *output

	leaderState
	hand handover
}

// leaderState is volatile, except for the fence and a proposal with a sequence number above 0.
type leaderState struct {
	leading  bool   // the result of leads at the last step
	fence    uint64 // the highest epoch in which this node has proposed itself; it does not lead in an older one
	newShard bool   // the shard owns or imports slots and needs its first record

	intact     intactEpochs
	hints      recordHints
	election   election
	proposal   proposal
	order      electionOrder
	lease      lease
	claimLease claimLease
	inSync     inSyncState
}

// recordHints are records of this node's shard that are not known to be chosen.
type recordHints struct {
	// newest is the newest record that any voter has reported. It may never have been chosen, or its proposer may have died
	// before announcing it. It only decides whether this node stands; a quorum of votes decides whether it wins.
	newest bus.Rec
	// skipped is the newest record that a quorum of votes has shown to be unchosen (R5). These voters will never choose it, or
	// any record between it and the base. The next configuration may still start from it.
	skipped bus.Rec
}

// proposal is a record that this node asks the voters to accept: as a candidate with sequence number 0, or as the primary.
type proposal struct {
	rec   *bus.Rec // nil if there is none
	acks  []bool   // by voter index
	timer round.Timer[Mono]
}

// electionOrder is a request to stand regardless of the primary's health: FORCE, TAKEOVER, BUMPEPOCH or a handover.
type electionOrder struct {
	reason   bus.VoteReason
	until    Mono
	tok      uint64 // of the BUMPEPOCH command that waits for the result
	bumpedAt Mono   // when BUMPEPOCH last succeeded; 0 if never
}

// leaderResult is what Machine must do after a voter's answer. At most one of forfeit and chosen is set.
type leaderResult struct {
	forfeit string   // why this node's copy can no longer be trusted
	chosen  *bus.Rec // a quorum has accepted this record
	elected bool     // chosen ends an election
}

// stat describes this node to others.
func (l *leader) stat() bus.Stat {
	s := l.status.stat()
	s.Flags |= flagIf(l.unleased(), bus.StatUnleased)
	s.Standing = l.election.phase != idle
	if !l.chosen.isReplica() {
		s.Cache, s.Needed = l.data.asCache()
	}
	return s
}

// leads reports whether rec names this incarnation as the primary, in an epoch that this node has not fenced off.
func (l *leader) leads(rec *bus.Rec) bool {
	return !rec.IsZero() && rec.Primary == l.member() && !l.rules.fenced(rec, l.fence)
}

// marker is what this node appends to the replication stream while it leads.
func (l *leader) marker() bus.Marker {
	return bus.Marker{Era: Era(l.chosen.voterVer), Epoch: l.chosen.myRec().Epoch, Boot: l.boot}
}

// durableFence is the fence to save for the next process. It covers an epoch whose lease was released. While votes are
// collected it is the requested epoch, so that it is synced in parallel with the voters' promises.
func (l *leader) durableFence() uint64 {
	fence := l.fence
	if l.lease.released {
		fence = max(fence, l.hand.epoch+1)
	}
	if l.election.phase == voting {
		fence = max(fence, l.election.epoch)
	}
	return fence
}

// wake returns the leader's next deadline.
func (l *leader) wake() Mono {
	at, e := Never, &l.election
	if !l.chosen.formed() {
		return at
	}
	if l.leading {
		if !l.lease.released {
			at = min(at, l.lease.renewAt)
		}
		if l.lease.held {
			at = min(at, l.expiry(), cmp.Or(l.inSync.probeAt, Never))
		}
	} else if e.startAt != 0 && e.phase == idle {
		at = min(at, e.startAt)
	}
	if e.asksAfterWaits() {
		for _, wait := range e.waits {
			if wait > 0 {
				at = min(at, wait)
			}
		}
	}
	return at
}

// Transitions

// syncRole brings the state in line with the shard's record, and reports whether this node leads.
func (l *leader) syncRole(rec *bus.Rec) bool {
	leading, e := l.leads(rec), &l.election
	if leading == l.leading {
		return leading
	}
	if l.leading = leading; !leading {
		l.endHandover("no longer primary") // first, because it fences the epoch of a released lease
		l.inSync.roundTrips, l.inSync.probeAt, l.inSync.spells = nil, 0, nil
	}
	l.lease.released, l.lease.expires, l.lease.held, l.lease.provisional, l.lease.renewAt = false, 0, false, false, l.now
	if leading {
		if l.now < l.lease.provisionalUntil {
			l.lease.expires, l.lease.provisional = l.lease.provisionalUntil, true
		}
		l.forgetLeaseAcks()
		e.phase, e.startAt, l.newShard = idle, 0, false
	} else {
		if e.phase != accepting { // otherwise the acks belong to the record that this node is proposing
			l.forgetLeaseAcks()
		}
		if e.phase == idle {
			l.proposal.rec = nil
		}
	}
	l.out.viewDirty, l.out.roleDirt, l.owners.stale = true, true, true
	return leading
}

// takeOffice follows an election that this node has won, once Machine has stored the record.
func (l *leader) takeOffice(rec *bus.Rec) {
	if l.order.tok != 0 {
		l.out.replyText(l.order.tok, fmt.Sprintf("BUMPED %d", rec.Epoch))
		l.order.bumpedAt = l.now
	}
	l.order.until, l.order.tok = 0, 0
	if l.hand.role == handReplica {
		l.hand = handover{}
	}
	if !l.leading { // a primary that only raised its epoch keeps its lease
		l.leading, l.newShard, l.election.startAt = true, false, 0
		l.lease.released, l.lease.expires, l.lease.held = false, 0, false
		l.out.roleDirt = true
	}
	l.extendLease() // the acceptances are leases, so the primary serves at once
	l.lease.renewAt = l.now + (l.lease.expires-l.now)/5
}

// recordChosen follows a new record of this node's shard.
func (l *leader) recordChosen(rec *bus.Rec, primaryChanged bool) {
	if l.handoverOvertaken(rec) {
		l.endHandover(overtaken)
	}
	e := &l.election
	if primaryChanged {
		e.startAt = 0
		e.timer.Decided()
		l.endSurvey()
	}
	// A rival has won. It can be the last primary, or another process with this node's ID.
	if e.phase != idle && rec.Epoch >= e.epoch && (primaryChanged || rec.Primary != l.member()) {
		l.abandonRound()
	}
}

// votersChanged restarts whatever was being collected, because answers count only within one version (R11).
func (l *leader) votersChanged() {
	e, voters := &l.election, len(l.chosen.voters)
	l.forgetLeaseAcks()
	l.abandonRoundTrips()
	l.lease.renewAt, e.nacks, l.hints.skipped = l.now, make([]bool, voters), bus.Rec{}
	if l.proposal.rec != nil {
		l.proposal.acks = make([]bool, voters)
		l.proposal.timer.ResendNow()
	}
	l.survey.sentAt = 0
	if e.phase == voting {
		l.out.seeEpoch(e.epoch) // the new voters may have inherited promises for it
		e.phase, e.startAt = idle, l.now
	}
}

// eraChanged drops what was proposed to the old voters, and their lease, which the new voters do not honor.
func (l *leader) eraChanged() {
	l.abandonRound()
	l.hints.newest = bus.Rec{}
	l.lease.expires, l.lease.provisional = min(l.lease.expires, l.now), false
}

// shardChanged ends any candidacy in the previous shard.
func (l *leader) shardChanged() {
	l.abandonRound()
	l.endSurvey()
	l.election.startAt = 0
}

// restart follows the load of the state file. It keeps a saved proposal only if that still extends the chosen record.
func (l *leader) restart() {
	if r, rec := l.proposal.rec, l.chosen.myRec(); r != nil && (!l.leads(rec) || r.Shard != rec.Shard || r.Epoch != rec.Epoch || !r.Newer(rec)) {
		l.proposal.rec = nil
	}
	l.votersChanged()
}

// clear drops all state but the given fence, including what this process has observed about its copy.
func (l *leader) clear(fence uint64) {
	l.leaderState, l.data.copyStatus = leaderState{fence: fence}, copyStatus{}
	l.endSurvey()
}

// needFirstRecord makes this node stand if it is the primary of a shard without a record.
func (l *leader) needFirstRecord() {
	if l.chosen.myRec().IsZero() && l.me.row.Primary.IsZero() {
		l.newShard = true
	}
}

// cancelFirstRecord precedes an operator's move of this node to another shard.
func (l *leader) cancelFirstRecord() { l.newShard = false }

// Orders

// orderElection makes this node stand for the given reason from startAt until the deadline.
func (l *leader) orderElection(reason bus.VoteReason, startAt, deadline Mono) {
	l.order.reason, l.order.until, l.election.startAt = reason, deadline, startAt
}

// ordered reports whether an order with this reason is in force.
func (l *leader) ordered(reason bus.VoteReason) bool {
	return l.order.reason == reason && l.order.until > l.now
}

func (l *leader) extendOrder(deadline Mono) { l.order.until = deadline }

func (l *leader) cancelOrder() { l.order.until = 0 }

// bumpEpoch is CLUSTER BUMPEPOCH. It raises the epoch at most once a second, as Redis does in effect: redis-cli --cluster fix
// sends the command to several nodes for each slot, and each bump costs two decisions of the voters.
func (l *leader) bumpEpoch(tok uint64) {
	rec, o := l.chosen.myRec(), &l.order
	if !l.leads(rec) || rec.Epoch >= l.epoch || o.bumpedAt > 0 && l.now-o.bumpedAt < Second {
		l.out.replyText(tok, fmt.Sprintf("STILL %d", rec.Epoch))
		return
	}
	o.reason, o.until, o.tok = bus.VoteBump, l.now+2*l.t(), tok
}

// expireOrder answers a BUMPEPOCH that has run out of time.
func (l *leader) expireOrder() {
	if o := &l.order; o.tok != 0 && o.until <= l.now {
		l.out.replyText(o.tok, fmt.Sprintf("STILL %d", l.chosen.myRec().Epoch))
		o.tok = 0
	}
}

// Proposals

// propose asks the voters to accept rec. A primary saves its proposal, because it keeps its epoch across a restart with
// complete data and must not propose another record under the same sequence number.
func (l *leader) propose(rec *bus.Rec) {
	if rec.Seq > 0 {
		l.out.save("pend")
	} else {
		l.lease.requestedAt = l.now // the acceptances are the first lease
	}
	l.proposal = proposal{rec: rec, acks: make([]bool, len(l.chosen.voters))}
	l.proposal.timer.Begin(l.now)
	l.out.toVoters(l.acceptRequest(rec))
}

// acceptRequest also asks for a lease, unless this node could not serve under it or has released its lease to a successor.
func (l *leader) acceptRequest(rec *bus.Rec) *bus.Accept {
	a := &bus.Accept{Rec: *rec, TSend: int64(l.now), Stat: l.stat(), Duration: int64(l.t())}
	if l.lease.released || l.wantsNoLease() || l.data.resumed && rec.Seq > 0 {
		a.TSend = 0
	}
	return a
}

// resendProposal repeats the proposal until it is chosen. No other value ever takes its place (R2).
func (l *leader) resendProposal() {
	p := &l.proposal
	if p.rec == nil || !p.timer.Resend(l.now, l.members.resendEvery(), l.out.queued()) {
		return
	}
	for i, v := range l.chosen.voters {
		if i < len(p.acks) && !p.acks[i] {
			l.out.send(v, l.acceptRequest(p.rec))
		}
	}
}

// Answers

// hintInSet is the code of a Nack that refuses nothing. A candidate with a quorum of votes sends it with a record by which the
// receiver may stand.
const hintInSet = "you-are-in-a-set"

// step handles an answer to a lease request, vote request or proposal.
func (l *leader) step(p *peer, msg *bus.Msg) leaderResult {
	if b, ok := msg.Body.(*bus.Nack); ok {
		if h := &l.hints; b.Why == hintInSet && b.Shard == l.shard() && h.newest.Newer(&b.Rec) && h.newest.Shard == b.Shard {
			h.skipped, h.newest = h.newest, b.Rec // the sender's quorum has skipped the newer record
		}
		l.noteHint(&b.Rec)
	}
	i := l.chosen.voterIndex(p.row.ID)
	if i < 0 {
		return leaderResult{}
	}
	rec := l.chosen.myRec()
	switch b := msg.Body.(type) {
	case *bus.LeaseAck:
		l.roundTripsTo(p.row.ID).answered(Mono(b.TSend), l.now, l.roundTripMargin(), l.ackTimeout())
		if l.leading && b.Shard == rec.Shard && b.Epoch == rec.Epoch {
			l.countLeaseAck(i, Mono(b.TSend), Mono(b.Duration))
			l.extendLease()
		}
	case *bus.Nack:
		return l.onNack(i, b, rec)
	case *bus.VoteWait:
		return l.onVoteWait(i, b, rec)
	case *bus.VoteAck:
		l.onVoteAck(i, b, rec)
	case *bus.AcceptAck:
		return l.onAcceptAck(i, b, rec)
	}
	return leaderResult{}
}

func (l *leader) noteHint(r *bus.Rec) {
	newer := func(than *bus.Rec) bool { return than.Shard != r.Shard || r.Newer(than) }
	if r.Shard == l.shard() && newer(&l.hints.newest) && newer(&l.hints.skipped) {
		l.hints.newest = *r
	}
}

// onNack handles a refusal by voter i, usually because it has promised a higher epoch.
func (l *leader) onNack(i int, b *bus.Nack, rec *bus.Rec) leaderResult {
	if b.Shard != l.shard() {
		return leaderResult{}
	}
	l.out.seeEpoch(b.Promised)
	e, why := &l.election, RefusalCode(b.Why)
	if why == rolledBack && l.leads(rec) && b.Epoch == rec.Epoch {
		return leaderResult{forfeit: "the data files hold less than a voter has seen this primary confirm"}
	}
	thisRound := e.phase == voting && b.Epoch == e.epoch || e.phase == accepting && l.proposal.rec != nil && b.Epoch == l.proposal.rec.Epoch
	if thisRound && i < len(e.nacks) {
		// One refusal does not end the round. Otherwise two candidates that each refuse the other would both starve.
		if e.nacks[i] = true; l.roundIsLost() {
			l.loseRound(lostByNack(why), 0)
		}
	}
	rival := b.Promised > rec.Epoch || b.Rec.Epoch == rec.Epoch && b.Rec.Primary != rec.Primary
	if l.leading && b.Epoch == rec.Epoch && rival && e.phase == idle {
		l.out.refuse("lease-"+b.Why, fmt.Sprintf("epoch=%d,promised=%d", rec.Epoch, b.Promised))
		l.onRenewalRefused(i, b, rec)
	}
	return leaderResult{}
}

// onRenewalRefused handles voter i, which will never renew this epoch's lease, for example after promising a candidate that has died.
// A primary that has a lease moves to a higher epoch and keeps serving. One that can get none fences itself and stands for election.
func (l *leader) onRenewalRefused(i int, b *bus.Nack, rec *bus.Rec) {
	l.lease.refused[i] = true
	replaced := b.Rec.Newer(rec) && b.Rec.Primary != l.member()
	if l.lease.expires <= l.now {
		if l.chosen.blocks(func(i int) bool { return l.lease.refused[i] || !l.live.available(l.chosen.voters[i]) }) {
			l.fence = max(l.fence, rec.Epoch+1)
		}
	} else if l.order.until <= l.now && !l.inHandover() && !replaced {
		l.order.reason, l.order.until = bus.VoteBump, l.now+l.t()/2
	}
}

func (l *leader) onAcceptAck(i int, b *bus.AcceptAck, rec *bus.Rec) leaderResult {
	if l.leading && b.Shard == l.shard() && b.Epoch == rec.Epoch {
		l.countLeaseAck(i, Mono(b.TSend), Mono(b.Duration))
		l.extendLease()
	}
	p, e := &l.proposal, &l.election
	if p.rec == nil || b.Shard != p.rec.Shard || b.Epoch != p.rec.Epoch || b.Seq != p.rec.Seq || i >= len(p.acks) {
		return leaderResult{}
	}
	p.acks[i] = true
	electing := e.phase == accepting
	if electing {
		if len(l.lease.acked) != len(l.chosen.voters) {
			l.forgetLeaseAcks()
		}
		l.countLeaseAck(i, Mono(b.TSend), Mono(b.Duration))
	}
	if !l.chosen.isQuorum(func(i int) bool { return p.acks[i] }) {
		return leaderResult{}
	}
	chosen := p.rec
	p.rec = nil
	if electing {
		e.phase, l.data.resumed = idle, false
		e.timer.Decided()
		l.out.emit(electionWonEvent(chosen, e.reason, l.data.report.Offset, e.timer.Elapsed(l.now)))
	}
	return leaderResult{chosen: chosen, elected: electing}
}

func sortMembers(members []bus.Member) {
	slices.SortFunc(members, func(a, b bus.Member) int { return cmp.Or(a.ID.Compare(b.ID), cmp.Compare(a.Inc, b.Inc)) })
}
