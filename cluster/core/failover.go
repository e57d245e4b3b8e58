package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file applies the rule in choice.go twice in an automatic election. failoverCandidacy applies it before the node
// requests votes, so that a node that cannot win does not disturb the others. confirm applies it again before the node
// proposes itself, to reports made after a quorum has voted. Safety rests on the second check, because the old primary
// may have committed more writes after the earlier reports.

// confirmation is the survey that follows a quorum of promises.
type confirmation struct {
	seq     uint64 // 0 until a quorum has promised
	primary bus.Member
	fenced  bool // surveyor.fenced when the survey was sent
}

// failoverCandidacy is candidacy for a shard without a working primary.
func (c *candidate) failoverCandidacy() (bus.VoteReason, obstacle) {
	c.survey.poll()
	base := c.survey.expectedBase()
	if base == nil || c.survey.awaitsFirstAnswers() {
		c.notice.expire()
		return 0, awaitsCopy
	}
	if c.cfg.Strict && c.ordered(bus.VoteForce) && !c.forceCanWin(base) {
		c.cancelOrder() // otherwise it would depose the primary once that has returned and added this node to the set
		c.out.emit(forceRefusedEvent(c.member(), base))
	}
	all := c.survey.rank(base, 0)
	own := all.find(c.self)
	awaited := all.awaited(own)
	if own.prospect == never {
		awaited = cmp.Or(awaited, all.find(base.Primary.ID), own)
	}
	if awaited != nil && c.survey.leaseOver() {
		c.notice.set(all, own, awaited)
	} else {
		c.notice.clear()
	}
	switch {
	case awaited != nil:
		return 0, awaitsCopy
	case own.intact:
		return bus.VoteSilence, noObstacle
	}
	return bus.VoteCold, noObstacle
}

// confirm proposes this node if reports that were made after a quorum of promises allow it. Otherwise the round stays
// open until its timeout, because a further promise can change the base record, and a further report the result.
func (c *candidate) confirm(rec *bus.Rec) {
	e := &c.election
	if !c.chosen.isQuorum(func(i int) bool { return e.votes[i] != nil }) {
		return
	}
	base, confirmed := c.rules.baseRecord(e.votes, c.chosen.voterConfig, rec), &e.confirmation
	if fenced := c.survey.fenced(base); confirmed.seq == 0 || confirmed.primary != base.Primary || confirmed.fenced != fenced {
		*confirmed = confirmation{c.survey.ask(), base.Primary, fenced}
		e.timer.Begin(c.now)
	}
	c.survey.poll()
	if _, quorum := c.survey.voterReports(confirmed.seq); !quorum || !c.survey.shardAnswered(confirmed.seq) && !e.timer.Expired(c.now, c.votingTimeout()/2) {
		return
	}
	_, blocked := c.candidacy(rec)
	all := c.survey.rank(base, confirmed.seq)
	own := all.find(c.self)
	mayWin := all.awaited(own) == nil
	if blocked == awaitsCopy && mayWin { // the survey only estimates the base record, which the votes have now settled
		blocked = noObstacle
	}
	if blocked != noObstacle && blocked != notNeeded {
		c.loseRound(lostBecause("this node is no longer the best candidate"), c.retryEvery())
	} else if mayWin {
		next := c.successorOf(base)
		next.ISR, next.Forced = all.nextSet(own), base.Forced || !own.intact || !c.rules.eligible(base, own.member)
		if primary := all.find(base.Primary.ID); primary != nil && !all.complete(own) && all.givesUp(own, primary) {
			c.out.emit(cacheGivenUpEvent(base, own.position, all.floor))
		}
		c.proposeSelf(rec, base, next)
	}
}

// successorOf returns the record that follows base with this node as its primary and only member.
func (c *candidate) successorOf(base *bus.Rec) *bus.Rec {
	e, me := &c.election, c.member()
	next := &bus.Rec{Shard: c.shard(), Epoch: e.epoch, Primary: me, VoterVer: c.chosen.voterVer, ISR: []bus.Member{me}}
	if c.data.restoring() || e.reason == bus.VoteTakeover {
		return next
	}
	keepers := slices.Clone(base.Keepers)
	// If this node's files have no marker, the old primary becomes a keeper. Otherwise, after a restart, placeUnmarked
	// would mistake those old files for data written in the new epoch.
	keeps := e.reason == bus.VoteHandover || c.data.report.UnmarkedFiles
	if p := c.members.find(base.Primary.ID); p != nil && (keeps || p.exit() != nil || p.stat.Yielded) && !slices.Contains(keepers, p.row.ID) {
		keepers = append(keepers, p.row.ID)
	}
	for _, id := range keepers {
		if id != c.self && c.members.find(id) != nil {
			next.Keepers = append(next.Keepers, id)
		}
	}
	return next
}
