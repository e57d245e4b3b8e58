package core

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/round"
)

// This file runs an election on the candidate. An election is a Paxos round on the shard record, with the epoch as the
// ballot:
//
//   - candidacy (candidacy.go) decides whether this node stands.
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
	accepting       // collecting acceptances of the recordProposer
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

// campaign advances the current round, or starts one when it is due.
func (c *candidate) campaign(rec *bus.Rec) {
	switch e := &c.election; e.phase {
	case idle:
		c.considerStanding(rec)
	case voting:
		c.resendVoteRequests(rec)
		if automatic(e.reason) {
			c.confirm(rec)
		}
		if e.phase == voting && e.timer.Expired(c.now, c.votingTimeout()) {
			e.timer.TimedOut()
			why := "a quorum of voters did not reply"
			if e.confirmation.seq != 0 {
				why = "the reports did not confirm this node's copy in time"
			}
			c.loseRound(lostBecause(why), 0)
		}
	case accepting:
		if e.timer.Expired(c.now, c.t()) {
			e.timer.TimedOut()
			c.loseRound(lostBecause("a quorum of voters did not accept the shard record"), 0)
			return
		}
		c.proposer.resend()
	}
}

// votingTimeout is the first timeout of the wait for promises, and of the wait for reports after them.
func (c *candidate) votingTimeout() Mono { return clamp(c.t()/2, 50*Millisecond, Second) }

// endSurvey stops polling and clears the wait notice. Call it when this node has no reason to stand, or cannot.
func (c *candidate) endSurvey() {
	c.survey.stop()
	c.notice.clear()
}

func (c *candidate) considerStanding(rec *bus.Rec) {
	e := &c.election
	reason, blocked := c.candidacy(rec)
	if blocked == copyTooOld && !c.data.tooOld {
		c.out.refuse("election", string(dataTooOld)+": see cluster-replica-validity-factor, and CLUSTER FAILOVER FORCE")
		c.out.emit(electionWithheldEvent(c.self, rec.Epoch))
	}
	c.data.tooOld = blocked == copyTooOld
	if blocked != noObstacle && blocked != awaitsCopy {
		c.endSurvey()
	}
	if blocked != noObstacle {
		e.startAt = 0
		return
	}
	if e.startAt == 0 {
		e.startAt = c.now
	}
	if c.now >= e.startAt {
		c.startRound(rec, reason)
	}
}

// considerBump starts the round by which a serving primary moves to a higher epoch.
func (c *candidate) considerBump(rec *bus.Rec) {
	if e := &c.election; e.phase == idle && c.ordered(bus.VoteBump) && c.now >= e.startAt && c.proposer.rec == nil && !c.hand.running() {
		c.startRound(rec, bus.VoteBump)
	}
}

// startRound requests votes for a new epoch.
func (c *candidate) startRound(rec *bus.Rec, reason bus.VoteReason) {
	e, voters := &c.election, c.chosen.voters
	e.phase, e.reason, e.epoch = voting, reason, max(c.epoch, c.office.fence, rec.Epoch)+1
	if automatic(reason) {
		e.epoch += c.rivalsPreempted()
	}
	e.timer.Begin(c.now)
	e.confirmation = confirmation{}
	e.votes, e.waits, e.nacks = make([]*bus.VoteAck, len(voters)), make([]Mono, len(voters)), make([]bool, len(voters))
	c.out.save("self") // the fence is durable by the time the votes arrive (R4)
	c.out.emit(electionStartedEvent(c.self, e.epoch, reason, c.data.report.Offset, rec))
	for _, v := range voters {
		c.requestVote(v, rec)
	}
}

// rivalsPreempted counts the nodes that could stand and that this one would preempt. It skips that many epochs, because candidates that
// request the same epoch cannot preempt each other, and on slow disks no random pause keeps their requests apart.
func (c *candidate) rivalsPreempted() (n uint64) {
	own := contender{c.self, c.data.stat().Position()}
	for _, p := range c.members.nodes {
		rival := p != c.me && c.live.reportsCopy(p, c.shard()) && c.copies.mayStand(p, c.chosen.myRec())
		if rival && own.preempts(contender{p.row.ID, p.stat.Position()}) {
			n++
		}
	}
	return n
}

func (c *candidate) resendVoteRequests(rec *bus.Rec) {
	e := &c.election
	resend := e.timer.Resend(c.now, c.members.resendEvery(), c.out.queued())
	for i, v := range c.chosen.voters {
		waitOver := e.waits[i] > 0 && c.now >= e.waits[i] && e.asksAfterWaits()
		if waitOver || resend && e.votes[i] == nil && e.waits[i] == 0 {
			e.waits[i] = 0
			c.requestVote(v, rec)
		}
	}
}

// requestVote asks one voter. A candidate casts its own vote last, when that completes a quorum: a
// promise made in a hopeless round would keep it from renewing the current primary's lease.
func (c *candidate) requestVote(voter bus.NodeID, rec *bus.Rec) {
	e := &c.election
	if voter == c.self && !c.chosen.isQuorum(func(i int) bool { return e.votes[i] != nil || c.chosen.voters[i] == c.self }) {
		return
	}
	b := &bus.VoteReq{Shard: c.shard(), Epoch: e.epoch, Cand: c.member(), Reason: e.reason, Stat: c.status.stat(), Surveyed: automatic(e.reason)}
	switch {
	case c.hand.at(handReplica, bus.HandoverGo):
		b.Released = c.hand.epoch
	case rec.Primary == c.member() && c.office.fence > rec.Epoch:
		b.Released = rec.Epoch
	}
	c.out.send(voter, b)
}

// abandonRound drops the current round and proposal.
func (c *candidate) abandonRound() { c.election.phase, c.proposer.rec = idle, nil }

// loseRound ends the current round, if there is one. The next starts after wait or, if that is 0, after a random pause.
func (c *candidate) loseRound(why electionLoss, wait Mono) {
	e := &c.election
	if e.phase == idle {
		return
	}
	if wait == 0 {
		wait = c.retryEvery() + c.rng.upTo(e.timer.Lost(c.retryEvery(), 8*c.retryEvery()))
	}
	c.abandonRound()
	c.out.toVoters(&bus.Ping{Reply: true, Stat: c.status.stat()}) // they need not keep their promises any longer
	e.startAt = c.now + wait
	c.out.emit(electionLostEvent(c.self, e.epoch, why, wait))
	c.out.refuse("election", fmt.Sprintf("epoch=%d,%s", e.epoch, why.info))
}

// roundIsLost reports whether the voters that refused, deferred or are down rule out a quorum in this phase.
func (c *candidate) roundIsLost() bool {
	e := &c.election
	return c.chosen.blocks(func(i int) bool {
		return e.nacks[i] || e.phase == voting && e.waits[i] > 0 || !c.live.available(c.chosen.voters[i])
	})
}

// inRound reports whether an answer belongs to the current round of votes.
func (c *candidate) inRound(shard bus.ShardID, epoch uint64) bool {
	return c.election.phase == voting && shard == c.shard() && epoch == c.election.epoch
}

// onNack handles a refusal by voter i. One refusal does not end the round, or two candidates that each refuse the other would both starve.
func (c *candidate) onNack(i int, b *bus.Nack) {
	e := &c.election
	thisRound := e.phase == voting && b.Epoch == e.epoch || e.phase == accepting && c.proposer.rec != nil && b.Epoch == c.proposer.rec.Epoch
	if !thisRound || i >= len(e.nacks) {
		return
	}
	e.nacks[i] = true
	if c.roundIsLost() {
		c.loseRound(lostByNack(RefusalCode(b.Why)), 0)
	}
}

// win ends the round, because a quorum has accepted rec.
func (c *candidate) win(rec *bus.Rec) {
	e := &c.election
	e.phase, c.data.resumed = idle, false
	e.timer.Decided()
	c.out.emit(electionWonEvent(rec, e.reason, c.data.report.Offset, e.timer.Elapsed(c.now)))
}

// onVoteWait handles a temporary refusal by voter i.
func (c *candidate) onVoteWait(i int, b *bus.VoteWait, rec *bus.Rec) leaderResult {
	c.noteHint(&b.Rec)
	if !c.inRound(b.Shard, b.Epoch) {
		return leaderResult{}
	}
	why, wait := RefusalCode(b.Why), max(Mono(b.LeftMs), 1)*Millisecond
	if (why == leaseRuns || why == voterRestarted) && wait > c.earlyDeath() && c.leaseAbandoned(rec) {
		wait = min(wait, c.retryEvery()) // the voter is about to learn of that
	}
	c.election.waits[i] = c.now + wait
	switch {
	case !c.roundIsLost():
	case why == promiseKept: // the other candidate may have lost its round too
		c.loseRound(lostByRule(why), 0)
	default:
		c.loseRound(lostByRule(why), c.timeToQuorum())
	}
	if why == rolledBack && c.data.resumed && c.data.report.Offset < b.Offset {
		return leaderResult{forfeit: "the data files hold less than this node has acknowledged"}
	}
	return leaderResult{}
}

// timeToQuorum returns how long it takes until the waits of a responsive quorum are over, with a small margin.
func (c *candidate) timeToQuorum() Mono {
	waits := c.election.waits
	ready := slices.Max(waits)
	for _, at := range waits {
		if at > 0 && at < ready && c.chosen.isQuorum(func(i int) bool { return waits[i] <= at && c.live.responsive(c.chosen.voters[i]) }) {
			ready = at
		}
	}
	return max(ready-c.now, 0) + 2*Millisecond
}

// onVoteAck counts voter i's vote. With a quorum, the candidate finds the base record and proposes its successor.
// It reports whether that record has ruled this node out.
func (c *candidate) onVoteAck(i int, b *bus.VoteAck, rec *bus.Rec) (conceded bool) {
	c.noteHint(&b.Rec)
	if !c.inRound(b.Shard, b.Epoch) {
		return false
	}
	e := &c.election
	e.votes[i], e.waits[i] = b, 0
	if !c.chosen.isQuorum(func(i int) bool { return e.votes[i] != nil }) {
		c.requestVote(c.self, rec)
		return false
	}
	if automatic(e.reason) {
		return false // see confirm
	}
	base := c.rules.baseRecord(e.votes, c.chosen.voterConfig, rec)
	if h := &c.hints; h.newest.Newer(base) && h.newest.Epoch < e.epoch { // had it been chosen, it would be the base
		h.skipped, h.newest = h.newest, *base
	}
	next, loss := c.recordToPropose(base)
	if next == nil {
		c.concede(rec, base, loss)
		return true
	}
	c.proposeSelf(rec, base, next)
	return false
}

// proposeSelf ends the round of votes by proposing next as the successor of base. rec is the chosen record.
func (c *candidate) proposeSelf(rec, base, next *bus.Rec) {
	e := &c.election
	e.unchanged = base.Epoch
	if e.reason == bus.VoteHandover && c.hand.unchanged != 0 && !c.data.restoring() {
		e.unchanged = c.hand.unchanged
	}
	c.intact = c.intactAfter(base)
	e.phase = accepting
	e.timer.Begin(c.now)
	clear(e.nacks)
	if c.lease.released { // earlier acks no longer amount to a lease
		c.lease.forgetLeaseAcks()
	}
	sameMembers := base.Primary == rec.Primary && slices.Equal(base.ISR, rec.ISR) // as after an abandoned bump
	if e.reason != bus.VoteBump || base.Newer(rec) && !sameMembers {              // a primary keeps serving while it raises its own epoch
		c.office.fence = max(c.office.fence, e.epoch) // fence before proposing (R4); startRound has saved it
	}
	c.proposer.propose(next)
}

// concede ends a round whose base record does not allow this node to win. If the base is newer than the chosen record
// rec, this node sends it to the members of its in-sync set, which may not know that they can stand.
func (c *candidate) concede(rec, base *bus.Rec, loss electionLoss) {
	c.loseRound(loss, c.t()/4)
	if !base.Newer(rec) {
		return
	}
	for _, x := range base.ISR {
		if x.ID != c.self {
			c.out.send(x.ID, &bus.Nack{Shard: base.Shard, Why: hintInSet, Rec: *base})
		}
	}
}

// recordToPropose returns the record that succeeds base with this node as the primary, or nil and the reason why there is none. It
// serves the elections that are not automatic.
func (c *candidate) recordToPropose(base *bus.Rec) (*bus.Rec, electionLoss) {
	e, me := &c.election, c.member()
	handover := e.reason == bus.VoteHandover
	if handover && c.hand.overtakenBy(base, c.self) {
		return nil, lostBecause(overtaken)
	}
	next := c.successorOf(base)
	inSync := c.rules.eligible(base, me)
	alone := false // the other copies become obsolete
	switch c.effectiveReason(base, inSync) {
	case bus.VoteNewShard:
		if !base.IsZero() && !inSync {
			return nil, lostByRule(shardHasRecord)
		}
	case bus.VoteTakeover:
		next.Forced, alone = !inSync, c.data.restoring()
		if alone && c.order.until <= c.now && c.copies.restorePathOver(base) != restoreByTakeover {
			return nil, lostBecause("another primary may have accepted writes since the shutdown")
		}
	default:
		if neverLed := base.IsZero() && c.chosen.myRec().IsZero(); !inSync && !neverLed {
			return nil, lostOutsideSet(base, c.inc)
		}
		next.Forced = base.Forced
	}
	for _, x := range base.ISR {
		if !alone && x.ID != c.self && (x != base.Primary || handover) {
			next.ISR = append(next.ISR, x)
		}
	}
	sortMembers(next.ISR)
	return next, electionLoss{}
}

// effectiveReason turns two kinds of election into a takeover, which needs no membership of the in-sync set: some of those by
// FORCE, and a handover to a restored node.
func (c *candidate) effectiveReason(base *bus.Rec, inSync bool) bus.VoteReason {
	reason := c.election.reason
	if reason == bus.VoteForce && !inSync && c.forceTakesOver(base) || reason == bus.VoteHandover && c.data.restoring() {
		return bus.VoteTakeover
	}
	return reason
}

// forceTakesOver reports whether FORCE promotes this node from outside the in-sync set of base. It does so in async mode, unless it
// would replace a working primary by a node without a copy.
func (c *candidate) forceTakesOver(base *bus.Rec) bool {
	p := c.members.find(base.Primary.ID)
	primaryDown := p == nil || p.marked() || c.notice.active()
	return !c.cfg.Strict && (primaryDown || !c.data.stat().Marker.IsZero())
}
