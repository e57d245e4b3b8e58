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
func (l *leader) failoverCandidacy() (bus.VoteReason, obstacle) {
	l.survey.poll()
	base := l.survey.expectedBase()
	if base == nil || l.survey.awaitsFirstAnswers() {
		l.notice.expire()
		return 0, awaitsCopy
	}
	if l.cfg.Strict && l.ordered(bus.VoteForce) && !l.forceCanWin(base) {
		l.cancelOrder() // otherwise it would depose the primary once that has returned and added this node to the set
		l.out.emit(forceRefusedEvent(l.member(), base))
	}
	all := l.survey.rank(base, 0)
	own := all.find(l.self)
	awaited := all.awaited(own)
	if own.prospect == never {
		awaited = cmp.Or(awaited, all.find(base.Primary.ID), own)
	}
	if awaited != nil && l.survey.leaseOver() {
		l.notice.set(all, own, awaited)
	} else {
		l.notice.clear()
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
func (l *leader) confirm(rec *bus.Rec) {
	e := &l.election
	if !l.chosen.isQuorum(func(i int) bool { return e.votes[i] != nil }) {
		return
	}
	base, c := l.rules.baseRecord(e.votes, l.chosen.voterConfig, rec), &e.confirmation
	if fenced := l.survey.fenced(base); c.seq == 0 || c.primary != base.Primary || c.fenced != fenced {
		*c = confirmation{l.survey.ask(), base.Primary, fenced}
		e.timer.Begin(l.now)
	}
	l.survey.poll()
	if _, quorum := l.survey.voterReports(c.seq); !quorum || !l.survey.shardAnswered(c.seq) && !e.timer.Expired(l.now, l.votingTimeout()/2) {
		return
	}
	_, blocked := l.candidacy(rec)
	all := l.survey.rank(base, c.seq)
	own := all.find(l.self)
	mayWin := all.awaited(own) == nil
	if blocked == awaitsCopy && mayWin { // the survey only estimates the base record, which the votes have now settled
		blocked = noObstacle
	}
	if blocked != noObstacle && blocked != notNeeded {
		l.loseRound(lostBecause("this node is no longer the best candidate"), l.retryEvery())
	} else if mayWin {
		next := l.successorOf(base)
		next.ISR, next.Forced = all.nextSet(own), base.Forced || !own.intact || !l.rules.eligible(base, own.member)
		if primary := all.find(base.Primary.ID); primary != nil && !all.complete(own) && all.givesUp(own, primary) {
			l.out.emit(cacheGivenUpEvent(base, own.position, all.floor))
		}
		l.proposeSelf(rec, base, next)
	}
}

// successorOf returns the record that follows base with this node as its primary and only member.
func (l *leader) successorOf(base *bus.Rec) *bus.Rec {
	e, me := &l.election, l.member()
	next := &bus.Rec{Shard: l.shard(), Epoch: e.epoch, Primary: me, VoterVer: l.chosen.voterVer, ISR: []bus.Member{me}}
	if l.data.restoring() || e.reason == bus.VoteTakeover {
		return next
	}
	keepers := slices.Clone(base.Keepers)
	// If this node's files have no marker, the old primary becomes a keeper. Otherwise, after a restart, placeUnmarked
	// would mistake those old files for data written in the new epoch.
	keeps := e.reason == bus.VoteHandover || l.data.report.UnmarkedFiles
	if p := l.members.find(base.Primary.ID); p != nil && (keeps || p.exit() != nil) && !slices.Contains(keepers, p.row.ID) {
		keepers = append(keepers, p.row.ID)
	}
	for _, id := range keepers {
		if id != l.self && l.members.find(id) != nil {
			next.Keepers = append(next.Keepers, id)
		}
	}
	return next
}
