package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file has the rule by which a primary leaves its shard: a primary that must leave stops accepting writes, and gives up its
// lease once a fit replica has its last write. mustLeave defines the first term, and successor.go the second.
//
// The primary gives up the lease in one of two ways:
//
//   - A handover (manual.go) releases it at once. CLUSTER FAILOVER begins one on the replica; for the other causes, the primary offers it.
//   - A handover needs a save on both nodes, and SHUTDOWN NOW skips it. The primary then stops renewing, and a replica is elected
//     after the lease has expired.
//
// A primary whose commands stall is treated as crashed instead, because it may be unable to send its last writes.

// leaveCause is a set of reasons for which a primary must leave its shard.
type leaveCause uint8

const (
	causeStop     leaveCause = 1 << iota // a shutdown is waiting for its handover or for the voters
	causeExit                            // the shutdown has ended those waits, and only saves before it exits
	causeFullDisk                        // a disk error makes the node refuse writes
	causeHungSave                        // a save of the state file hangs, so the node cannot act on changes of the cluster
)

// stepDown applies the rule on a primary, and publishes the write pause. Machine owns it. The state is volatile.
type stepDown struct {
	*env
	members *membership  // read only
	live    *liveness    // read only
	chosen  *chosenState // read only
	data    *localData   // read only
	copies  *copyJudge   // read only
	leader  *leader      // read only
	out     *output

	stop  stopState
	offer offer // restoreStep also paces its handover requests by nextAt
	pause writePause
}

// stopState follows a shutdown. It is zero unless one is in progress.
type stopState struct {
	cause    leaveCause // causeStop, and then causeExit
	handover bool       // Admin.Handover
	asked    bool       // a replica has asked for the handover, so writes stay paused even if it fails
}

// writePause is the state of the pause. Invariant: a primary that withholds its renewals has accepted no write after lastWrite.
type writePause struct {
	published uint64 // the token of the last Effects.Pause, which may be a handover's
	attempts  uint64

	tok       uint64 // 0 if this component wants no pause; even, because the tokens of handovers are odd
	began     Mono
	successor bus.NodeID // the replica that events name
	drained   bool       // the running writes have ended, and lastWrite is final
	history   bus.ReplID
	lastWrite int64 // it outlasts an attempt, because the next one waits until a replica has reached it
	yieldedAt Mono  // since when renewals are withheld; 0 if they are not
	retryAt   Mono
}

// yielded reports whether the primary lets its lease expire.
func (p *writePause) yielded() bool { return p.yieldedAt != 0 }

// inForce reports whether the data side has drained its writes under the current pause.
func (p *writePause) inForce(report *Local) bool {
	return p.published != 0 && report.Paused == p.published
}

// heldBy reports whether a copy has reached lastWrite.
func (p *writePause) heldBy(c dataCopy) bool {
	return c.stat.ReplID == p.history && c.stat.Offset >= p.lastWrite
}

func (p *writePause) begin(now Mono, successor bus.NodeID) {
	p.attempts++
	p.tok, p.began, p.successor = 2*p.attempts, now, successor
}

func (p *writePause) end() { p.tok, p.drained, p.yieldedAt = 0, false, 0 }

// mustLeave returns why this node must leave its shard, if it is the primary.
func (s *stepDown) mustLeave() leaveCause {
	cause := s.stop.cause
	if s.data.report.CannotPersist {
		cause |= causeFullDisk
	}
	if s.rules.saveHangs(s.out.saves.lag(s.now), s.t(), s.stop.cause != 0) {
		cause |= causeHungSave
	}
	return cause
}

// tick offers the shard for as long as this primary must leave, so that a replica that recovers takes over even during the final save.
// It returns the replicas whose offsets the pause is waiting for.
func (s *stepDown) tick() (awaited []*peer) {
	cause := s.mustLeave()
	offers := cause&causeFullDisk != 0 || cause&causeExit != 0 && s.stop.handover && s.me.exit() == nil
	if offers && !s.leader.inHandover() {
		s.offerHandover()
	}
	if s.pause.drained && !s.pause.yielded() {
		return s.fitReplicas()
	}
	return nil
}

// step starts and ends the pause, and decides whether the primary renews its lease. It runs before each renewal.
func (s *stepDown) step() {
	p, cause := &s.pause, s.mustLeave()
	if !s.leader.leading || cause == 0 {
		p.end()
		return
	}
	if p.tok != 0 && !p.drained && p.inForce(&s.data.report) {
		p.drained, p.history, p.lastWrite = true, s.data.report.ReplID, s.data.report.Floor
	}
	candidates := s.electableReplicas(cause)
	complete := slices.IndexFunc(candidates, s.hasLastWrite)
	untilExit := s.stop.asked || cause&causeExit != 0
	switch {
	case p.tok == 0:
	case complete >= 0:
		s.yield(candidates[complete])
	case p.yielded():
		s.out.event(EvHandover, p.successor, s.epoch, "renewing the lease again, because no replica can take over")
		p.end()
	case untilExit:
	case cause&causeHungSave == 0:
		p.end()
	case s.now-p.began >= s.cfg.HandoverTimeout:
		s.out.event(EvHandover, p.successor, s.epoch, "resuming writes, because no replica has received the last one in time")
		p.end()
		p.retryAt = s.now + s.cfg.HandoverTimeout
	}
	if p.tok != 0 {
		return
	}
	worthPausing := func(q *peer) bool { return untilExit || s.nearlyCaughtUp(q) }
	if i := slices.IndexFunc(candidates, worthPausing); i >= 0 {
		p.begin(s.now, candidates[i].row.ID)
	} else if s.stop.asked {
		p.begin(s.now, s.leader.hand.peer)
	}
}

// electableReplicas lists the fit replicas if the primary cannot rely on a handover, and the other voters can hold an election.
func (s *stepDown) electableReplicas(cause leaveCause) []*peer {
	works := func(id bus.NodeID) bool {
		return id != s.self && s.live.responsive(id) && s.members.find(id).stat.Flags&bus.StatSlowDisk == 0
	}
	if cause&(causeExit|causeHungSave) == 0 || !s.chosen.quorumOf(works) {
		return nil
	}
	return s.fitReplicas()
}

// hasLastWrite reports whether writes are paused, and the replica q has every acknowledged one.
func (s *stepDown) hasLastWrite(q *peer) bool {
	return s.pause.drained && s.pause.heldBy(s.copies.copyOf(q))
}

// nearlyCaughtUp reports whether a pause for the replica q is likely to be short. A replica that has not even reached the end of the
// previous pause is not receiving the stream.
func (s *stepDown) nearlyCaughtUp(q *peer) bool {
	p := &s.pause
	receiving := p.history != s.data.report.ReplID || p.heldBy(s.copies.copyOf(q))
	return s.now >= p.retryAt && receiving && !s.leader.inSync.joinLag.exceededBy(q)
}

func (s *stepDown) yield(successor *peer) {
	if !s.pause.yielded() {
		s.pause.yieldedAt, s.pause.successor = s.now, successor.row.ID
		s.out.event(EvHandover, successor.row.ID, s.epoch, "letting the lease expire, because the replica has the last write, at offset %d", s.pause.lastWrite)
	}
}

// publishPause tells the data side whether to hold writes, if that has changed. The pause of a primary that has yielded ends when
// no grant can still be running, so that the waiting clients get an error instead of waiting for the disk.
func (s *stepDown) publishPause() {
	p, hand := &s.pause, &s.leader.hand
	var next Pause
	switch expired := p.yielded() && s.now-p.yieldedAt >= s.t() && !s.leader.lease.held; {
	case p.tok != 0 && !expired:
		next = Pause{Tok: p.tok, Urgent: true}
	case hand.role == handPrimary:
		next.Tok = hand.tok
	default: // after a handover, the waiting clients must see the successor first
		next.Urgent = s.chosen.formed() && s.leader.leads(s.chosen.myRec()) || s.mustLeave()&causeHungSave != 0
	}
	if next.Tok != p.published {
		p.published, s.out.effects.Pause = next.Tok, &next
	}
}
