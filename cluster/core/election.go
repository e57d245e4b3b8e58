package core

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/round"
)

// This file runs an election on the candidate. An election is a Paxos round on the shard record, with the epoch as the
// ballot:
//
//   - candidacy decides whether this node stands.
//   - startRound requests votes. A vote is a promise to refuse lower epochs, and carries the last record that the voter
//     accepted.
//   - After a quorum of votes, the candidate derives the base record from them, and checks that it may succeed that
//     record's primary (confirm in failover.go, or recordToPropose).
//   - proposeSelf proposes a record with this node as the primary. Once a quorum accepts it, Machine.onVoterAnswer
//     promotes the node.
//
// Any two quorums share a voter. An epoch therefore has at most one primary (I1), and the base record is no older than
// any chosen record (I2).

type phase uint8

const (
	idle      phase = iota
	voting          // collecting promises for election.epoch
	accepting       // collecting acceptances of leader.proposal
)

// election is the current round of votes, and the schedule of the next.
type election struct {
	phase  phase
	epoch  uint64
	reason bus.VoteReason
	timer  round.Timer[Mono]

	confirmation confirmation

	// By voter index.
	votes []*bus.VoteAck
	waits []Mono // when a voter that refused may be asked again; 0 if it has not refused
	nacks []bool // the voter has rejected this phase for good

	startAt Mono // when the next round starts; 0 if this node does not stand

	unchanged uint64 // RoleChange.Unchanged of the election under way or last won
}

// asksAfterWaits reports whether the candidate asks a voter again in the same round after a temporary refusal. That
// reuses the promises that other voters have already synced to disk. A candidate that cannot prove its data complete
// starts a new epoch instead, because another process with its node ID may have used this one.
func (e *election) asksAfterWaits() bool { return e.phase == voting && e.reason == bus.VoteSilence }

// obstacle is why a node does not stand.
type obstacle uint8

const (
	noObstacle   obstacle = iota
	notNeeded             // the shard has a working primary, or needs no record
	unfit                 // this node is damaged, loading, stalled or leaving, has writes to apply, or must not fail over
	copyTooOld            // only an operator can decide whether this restored copy should serve
	restoreWaits          // a restore needs a handover, or cannot succeed
	awaitsCopy            // the survey has not shown that this node may win
)

// candidacy returns why this node should stand for its shard now, or why it should not. rec is the chosen record.
func (l *leader) candidacy(rec *bus.Rec) (bus.VoteReason, obstacle) {
	report := &l.data.report
	if report.Damaged {
		return 0, unfit
	}
	newest := l.newestRecord(rec)
	if o := &l.order; o.until > l.now && (o.reason != bus.VoteBump || o.tok != 0) {
		if o.reason != bus.VoteForce || l.forceCanWin(cmp.Or(l.survey.expectedBase(), newest)) {
			return o.reason, noObstacle
		}
	}
	switch {
	case newest.IsZero() && l.newShard && l.me.row.Primary.IsZero():
		return bus.VoteNewShard, noObstacle
	case newest.IsZero():
		return 0, notNeeded
	case report.Loading, report.Promised != 0, l.data.stuck(), l.me.leaving():
		return 0, unfit
	case rec.Primary == l.member() && rec.Epoch >= l.fence:
		return 0, notNeeded // with a higher fence, this node leads again only after an election
	case l.data.restoring():
		return l.restoreCandidacy(newest)
	case rec.Primary.ID != l.self && l.primaryWorks(rec):
		return 0, notNeeded
	}
	return l.failoverCandidacy()
}

// forceCanWin reports whether CLUSTER FAILOVER FORCE can make this node the successor of base. If it cannot, the node must not request
// votes, because the requests suspend the primary's lease and the promises hold back other candidates.
func (l *leader) forceCanWin(base *bus.Rec) bool {
	return base.IsZero() || !l.syncsFromWorkingPrimary(base) && (l.rules.eligible(base, l.member()) || l.forceTakesOver(base))
}

// syncsFromWorkingPrimary reports whether this async replica awaits or receives a full sync from the primary of base, which is
// connected and reports no stall. The replica's present copy is obsolete, and may be of any age.
func (l *leader) syncsFromWorkingPrimary(base *bus.Rec) bool {
	const impaired = bus.StatStuck | bus.StatSlowDisk | bus.StatLoading | bus.StatUnleased
	p := l.members.find(base.Primary.ID)
	if p == nil || p == l.me || p.failed() {
		return false
	}
	justStarted := l.now-l.listeningSince < l.t()/2
	works := (justStarted || l.live.responsive(p.row.ID)) && p.stat.Flags&impaired == 0
	return !l.cfg.Strict && works && l.data.awaitsSync()
}

// newestRecord returns the newest record that a voter has reported, chosen or not, if that is newer than rec. Otherwise
// it returns rec.
func (l *leader) newestRecord(rec *bus.Rec) *bus.Rec {
	if h := &l.hints.newest; h.Shard == l.shard() && h.Newer(rec) {
		return h
	}
	return rec
}

// restoreCandidacy is candidacy for a node that holds restored data.
func (l *leader) restoreCandidacy(rec *bus.Rec) (bus.VoteReason, obstacle) {
	switch path, report := l.copies.restorePathOver(rec), &l.data.report; {
	case path == restoreUndecided && l.now-l.listeningSince > l.t():
		return 0, copyTooOld
	case path != restoreByTakeover || report.Empty || report.Truncated:
		return 0, restoreWaits
	}
	return bus.VoteTakeover, noObstacle
}

// primaryWorks reports whether the primary of rec has kept its incarnation, can serve, and has been heard within T. A node that
// has just started gives a stopped primary T to return, so that a shard that restarts as a whole keeps its roles.
func (l *leader) primaryWorks(rec *bus.Rec) bool {
	p := l.members.find(rec.Primary.ID)
	return p != nil && p.statInc <= rec.Primary.Inc && !l.unleasedTooLong(p) && (p.exit() == nil || !l.data.synced) &&
		(l.now-max(p.heardAt, l.listeningSince, p.addedAt) < l.t() || !p.marked() && l.catchingUp())
}

// loadGrace is how long a replica lets a restarted primary load before it stands.
const loadGrace = 250 * Millisecond

// unleasedTooLong reports whether the primary p has been without a lease for long enough to be replaced. It may be loading its
// files or cut off from the voters. A replica that has not replicated from it gives it a whole node timeout.
func (l *leader) unleasedTooLong(p *peer) bool {
	if !l.rules.reportsNoLease(p) {
		return false
	}
	grace, c := l.t()/2, l.copies.copyOf(p)
	switch {
	case !l.data.synced:
		grace = l.t()
	case c.is(bus.StatLoading) && l.now-p.leasedAt >= l.t():
		return true // a primary that restarts must not delay the failover longer than a dead one
	case c.is(bus.StatPositioned):
		grace = min(grace, loadGrace)
	}
	return l.now-p.unleasedAt >= grace
}

// primaryRestarted reports whether the primary of rec runs as a process that has not held the lease.
func (l *leader) primaryRestarted(rec *bus.Rec) bool {
	p := l.members.find(rec.Primary.ID)
	return p != nil && p != l.me && (p.statInc > rec.Primary.Inc || p.stat.Flags&bus.StatResumed != 0)
}

// campaign advances the current round, or starts one when it is due.
func (l *leader) campaign(rec *bus.Rec) {
	switch e := &l.election; e.phase {
	case idle:
		l.considerStanding(rec)
	case voting:
		l.resendVoteRequests(rec)
		if automatic(e.reason) {
			l.confirm(rec)
		}
		if e.phase == voting && e.timer.Expired(l.now, l.votingTimeout()) {
			e.timer.TimedOut()
			why := "a quorum of voters did not reply"
			if e.confirmation.seq != 0 {
				why = "the reports did not confirm this node's copy in time"
			}
			l.loseRound(lostBecause(why), 0)
		}
	case accepting:
		if e.timer.Expired(l.now, l.t()) {
			e.timer.TimedOut()
			l.loseRound(lostBecause("a quorum of voters did not accept the shard record"), 0)
			return
		}
		l.resendProposal()
	}
}

// votingTimeout is the first timeout of the wait for promises, and of the wait for reports after them.
func (l *leader) votingTimeout() Mono { return clamp(l.t()/2, 50*Millisecond, Second) }

// endSurvey stops polling and clears the wait notice. Call it when this node has no reason to stand, or cannot.
func (l *leader) endSurvey() {
	l.survey.stop()
	l.notice.clear()
}

func (l *leader) considerStanding(rec *bus.Rec) {
	e := &l.election
	reason, blocked := l.candidacy(rec)
	if blocked == copyTooOld && !l.data.tooOld {
		l.out.refuse("election", string(dataTooOld)+": see cluster-replica-validity-factor, and CLUSTER FAILOVER FORCE")
		l.out.emit(electionWithheldEvent(l.self, rec.Epoch))
	}
	l.data.tooOld = blocked == copyTooOld
	if blocked != noObstacle && blocked != awaitsCopy {
		l.endSurvey()
	}
	if blocked != noObstacle {
		e.startAt = 0
		return
	}
	if e.startAt == 0 {
		e.startAt = l.now
	}
	if l.now >= e.startAt {
		l.startRound(rec, reason)
	}
}

// considerBump starts the round by which a serving primary moves to a higher epoch.
func (l *leader) considerBump(rec *bus.Rec) {
	if e := &l.election; e.phase == idle && l.ordered(bus.VoteBump) && l.now >= e.startAt && l.proposal.rec == nil && !l.inHandover() {
		l.startRound(rec, bus.VoteBump)
	}
}

// startRound requests votes for a new epoch.
func (l *leader) startRound(rec *bus.Rec, reason bus.VoteReason) {
	e, voters := &l.election, l.chosen.voters
	e.phase, e.reason, e.epoch = voting, reason, max(l.epoch, l.fence, rec.Epoch)+1
	if automatic(reason) {
		e.epoch += l.rivalsPreempted()
	}
	e.timer.Begin(l.now)
	e.confirmation = confirmation{}
	e.votes, e.waits, e.nacks = make([]*bus.VoteAck, len(voters)), make([]Mono, len(voters)), make([]bool, len(voters))
	l.out.save("self") // the fence is durable by the time the votes arrive (R4)
	l.out.emit(electionStartedEvent(l.self, e.epoch, reason, l.data.report.Offset, rec))
	for _, v := range voters {
		l.requestVote(v, rec)
	}
}

// rivalsPreempted counts the nodes that could stand and that this one would preempt. It skips that many epochs, because candidates that
// request the same epoch cannot preempt each other, and on slow disks no random pause keeps their requests apart.
func (l *leader) rivalsPreempted() (n uint64) {
	own := contender{l.self, l.data.stat().Position()}
	for _, p := range l.members.nodes {
		rival := p != l.me && l.live.reportsCopy(p, l.shard()) && l.copies.mayStand(p, l.chosen.myRec())
		if rival && own.preempts(contender{p.row.ID, p.stat.Position()}) {
			n++
		}
	}
	return n
}

func (l *leader) resendVoteRequests(rec *bus.Rec) {
	e := &l.election
	resend := e.timer.Resend(l.now, l.members.resendEvery(), l.out.queued())
	for i, v := range l.chosen.voters {
		waitOver := e.waits[i] > 0 && l.now >= e.waits[i] && e.asksAfterWaits()
		if waitOver || resend && e.votes[i] == nil && e.waits[i] == 0 {
			e.waits[i] = 0
			l.requestVote(v, rec)
		}
	}
}

// requestVote asks one voter. A candidate casts its own vote last, when that completes a quorum: a
// promise made in a hopeless round would keep it from renewing the current primary's lease.
func (l *leader) requestVote(voter bus.NodeID, rec *bus.Rec) {
	e := &l.election
	if voter == l.self && !l.chosen.isQuorum(func(i int) bool { return e.votes[i] != nil || l.chosen.voters[i] == l.self }) {
		return
	}
	b := &bus.VoteReq{Shard: l.shard(), Epoch: e.epoch, Cand: l.member(), Reason: e.reason, Stat: l.stat(), Surveyed: automatic(e.reason)}
	switch {
	case l.hand.at(handReplica, bus.HandoverGo):
		b.Released = l.hand.epoch
	case rec.Primary == l.member() && l.fence > rec.Epoch:
		b.Released = rec.Epoch
	}
	l.out.send(voter, b)
}

// abandonRound drops the current round and proposal.
func (l *leader) abandonRound() { l.election.phase, l.proposal.rec = idle, nil }

// loseRound ends the current round, if there is one. The next starts after wait or, if that is 0, after a random pause.
func (l *leader) loseRound(why electionLoss, wait Mono) {
	e := &l.election
	if e.phase == idle {
		return
	}
	if wait == 0 {
		wait = l.retryEvery() + l.rng.upTo(e.timer.Lost(l.retryEvery(), 8*l.retryEvery()))
	}
	l.abandonRound()
	l.out.toVoters(&bus.Ping{Reply: true, Stat: l.stat()}) // they need not keep their promises any longer
	e.startAt = l.now + wait
	l.out.emit(electionLostEvent(l.self, e.epoch, why, wait))
	l.out.refuse("election", fmt.Sprintf("epoch=%d,%s", e.epoch, why.info))
}

// roundIsLost reports whether the voters that refused, deferred or are down rule out a quorum in this phase.
func (l *leader) roundIsLost() bool {
	e := &l.election
	return l.chosen.blocks(func(i int) bool {
		return e.nacks[i] || e.phase == voting && e.waits[i] > 0 || !l.live.available(l.chosen.voters[i])
	})
}

// inRound reports whether an answer belongs to the current round of votes.
func (l *leader) inRound(shard bus.ShardID, epoch uint64) bool {
	return l.election.phase == voting && shard == l.shard() && epoch == l.election.epoch
}

// onVoteWait handles a temporary refusal by voter i.
func (l *leader) onVoteWait(i int, b *bus.VoteWait, rec *bus.Rec) leaderResult {
	l.noteHint(&b.Rec)
	if !l.inRound(b.Shard, b.Epoch) {
		return leaderResult{}
	}
	why, wait := RefusalCode(b.Why), max(Mono(b.LeftMs), 1)*Millisecond
	if (why == leaseRuns || why == voterRestarted) && wait > l.earlyDeath() && l.primaryRestarted(rec) {
		wait = min(wait, l.retryEvery()) // the voter is about to learn of the restart, which ends the lease
	}
	l.election.waits[i] = l.now + wait
	switch {
	case !l.roundIsLost():
	case why == promiseKept: // the other candidate may have lost its round too
		l.loseRound(lostByRule(why), 0)
	default:
		l.loseRound(lostByRule(why), l.timeToQuorum())
	}
	if why == rolledBack && l.data.resumed && l.data.report.Offset < b.Offset {
		return leaderResult{forfeit: "the data files hold less than this node has acknowledged"}
	}
	return leaderResult{}
}

// timeToQuorum returns how long it takes until the waits of a responsive quorum are over, with a small margin.
func (l *leader) timeToQuorum() Mono {
	waits := l.election.waits
	ready := slices.Max(waits)
	for _, at := range waits {
		if at > 0 && at < ready && l.chosen.isQuorum(func(i int) bool { return waits[i] <= at && l.live.responsive(l.chosen.voters[i]) }) {
			ready = at
		}
	}
	return max(ready-l.now, 0) + 2*Millisecond
}

// onVoteAck counts voter i's vote. With a quorum, the candidate finds the base record and proposes its successor.
func (l *leader) onVoteAck(i int, b *bus.VoteAck, rec *bus.Rec) {
	l.noteHint(&b.Rec)
	if !l.inRound(b.Shard, b.Epoch) {
		return
	}
	e := &l.election
	e.votes[i], e.waits[i] = b, 0
	if !l.chosen.isQuorum(func(i int) bool { return e.votes[i] != nil }) {
		l.requestVote(l.self, rec)
		return
	}
	if automatic(e.reason) {
		return // see confirm
	}
	base := l.rules.baseRecord(e.votes, l.chosen.voterConfig, rec)
	if h := &l.hints; h.newest.Newer(base) && h.newest.Epoch < e.epoch { // had it been chosen, it would be the base
		h.skipped, h.newest = h.newest, *base
	}
	next, loss := l.recordToPropose(base)
	if next == nil {
		l.concede(rec, base, loss)
		return
	}
	l.proposeSelf(rec, base, next)
}

// proposeSelf ends the round of votes by proposing next as the successor of base. rec is the chosen record.
func (l *leader) proposeSelf(rec, base, next *bus.Rec) {
	e := &l.election
	e.unchanged = base.Epoch
	if e.reason == bus.VoteHandover && l.hand.unchanged != 0 && !l.data.restoring() {
		e.unchanged = l.hand.unchanged
	}
	l.intact = l.intactAfter(base)
	e.phase = accepting
	e.timer.Begin(l.now)
	clear(e.nacks)
	if l.lease.released { // earlier acks no longer amount to a lease
		l.forgetLeaseAcks()
	}
	sameMembers := base.Primary == rec.Primary && slices.Equal(base.ISR, rec.ISR) // as after an abandoned bump
	if e.reason != bus.VoteBump || base.Newer(rec) && !sameMembers {              // a primary keeps serving while it raises its own epoch
		l.fence = max(l.fence, e.epoch) // fence before proposing (R4); startRound has saved it
	}
	l.propose(next)
}

// concede ends a round whose base record does not allow this node to win. If the base is newer than the chosen record
// rec, this node sends it to the members of its in-sync set, which may not know that they can stand.
func (l *leader) concede(rec, base *bus.Rec, loss electionLoss) {
	l.loseRound(loss, l.t()/4)
	if l.election.reason == bus.VoteHandover {
		l.abortHandover("the replica was not elected")
	}
	if !base.Newer(rec) {
		return
	}
	for _, x := range base.ISR {
		if x.ID != l.self {
			l.out.send(x.ID, &bus.Nack{Shard: base.Shard, Why: hintInSet, Rec: *base})
		}
	}
}

// recordToPropose returns the record that succeeds base with this node as the primary, or nil and the reason why there is none. It
// serves the elections that are not automatic.
func (l *leader) recordToPropose(base *bus.Rec) (*bus.Rec, electionLoss) {
	e, me := &l.election, l.member()
	handover := e.reason == bus.VoteHandover
	if handover && l.handoverOvertaken(base) {
		return nil, lostBecause(overtaken)
	}
	next := l.successorOf(base)
	inSync := l.rules.eligible(base, me)
	alone := false // the other copies become obsolete
	switch l.effectiveReason(base, inSync) {
	case bus.VoteNewShard:
		if !base.IsZero() && !inSync {
			return nil, lostByRule(shardHasRecord)
		}
	case bus.VoteTakeover:
		next.Forced, alone = !inSync, l.data.restoring()
		if alone && l.order.until <= l.now && l.copies.restorePathOver(base) != restoreByTakeover {
			return nil, lostBecause("another primary may have accepted writes since the shutdown")
		}
	default:
		if neverLed := base.IsZero() && l.chosen.myRec().IsZero(); !inSync && !neverLed {
			return nil, lostOutsideSet(base, l.inc)
		}
		next.Forced = base.Forced
	}
	for _, x := range base.ISR {
		if !alone && x.ID != l.self && (x != base.Primary || handover) {
			next.ISR = append(next.ISR, x)
		}
	}
	sortMembers(next.ISR)
	return next, electionLoss{}
}

// effectiveReason turns two kinds of election into a takeover, which needs no membership of the in-sync set: some of those by
// FORCE, and a handover to a restored node.
func (l *leader) effectiveReason(base *bus.Rec, inSync bool) bus.VoteReason {
	reason := l.election.reason
	if reason == bus.VoteForce && !inSync && l.forceTakesOver(base) || reason == bus.VoteHandover && l.data.restoring() {
		return bus.VoteTakeover
	}
	return reason
}

// forceTakesOver reports whether FORCE promotes this node from outside the in-sync set of base. It does so in async mode, unless it
// would replace a working primary by a node without a copy.
func (l *leader) forceTakesOver(base *bus.Rec) bool {
	p := l.members.find(base.Primary.ID)
	primaryDown := p == nil || p.marked() || l.notice.active()
	return !l.cfg.Strict && (primaryDown || !l.data.stat().Marker.IsZero())
}
