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

// departure applies the rule on a primary, publishes the write pause, and runs both sides of a handover. The state is volatile.
type departure struct {
	*env
	members   *membership     // read only
	live      *liveness       // read only
	chosen    *chosenState    // read only
	data      *localData      // read only
	copies    *copyJudge      // read only
	marks     *migrationMarks // a handover carries them
	office    *office
	lease     *leaseHolder
	proposer  *recordProposer // read only
	candidate *candidate
	inSync    *inSyncKeeper
	out       *output

	stop  stopState
	offer offer // restoreStep also paces its handover requests by nextAt
	pause writePause
	hand  handover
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
func (d *departure) mustLeave() leaveCause {
	cause := d.stop.cause
	if d.data.report.CannotPersist {
		cause |= causeFullDisk
	}
	if d.rules.saveHangs(d.out.saves.lag(d.now), d.t(), d.stop.cause != 0) {
		cause |= causeHungSave
	}
	return cause
}

// tick offers the shard for as long as this primary must leave, so that a replica that recovers takes over even during the final save.
// It returns the replicas whose offsets the pause is waiting for.
func (d *departure) tick() (awaited []*peer) {
	cause := d.mustLeave()
	offers := cause&causeFullDisk != 0 || cause&causeExit != 0 && d.stop.handover && d.me.exit() == nil
	if offers && !d.hand.running() {
		d.offerHandover()
	}
	if d.pause.drained && !d.pause.yielded() {
		return d.fitReplicas()
	}
	return nil
}

// step starts and ends the pause, and decides whether the primary renews its lease. It runs before each renewal.
func (d *departure) step() {
	p, cause := &d.pause, d.mustLeave()
	if !d.office.leading || cause == 0 {
		p.end()
		return
	}
	if p.tok != 0 && !p.drained && p.inForce(&d.data.report) {
		p.drained, p.history, p.lastWrite = true, d.data.report.ReplID, d.data.report.Floor
	}
	candidates := d.electableReplicas(cause)
	complete := slices.IndexFunc(candidates, d.hasLastWrite)
	untilExit := d.stop.asked || cause&causeExit != 0
	switch {
	case p.tok == 0:
	case complete >= 0:
		d.yield(candidates[complete])
	case p.yielded():
		d.out.event(EvHandover, p.successor, d.epoch, "renewing the lease again, because no replica can take over")
		p.end()
	case untilExit:
	case cause&causeHungSave == 0:
		p.end()
	case d.now-p.began >= d.cfg.HandoverTimeout:
		d.out.event(EvHandover, p.successor, d.epoch, "resuming writes, because no replica has received the last one in time")
		p.end()
		p.retryAt = d.now + d.cfg.HandoverTimeout
	}
	if p.tok != 0 {
		return
	}
	worthPausing := func(q *peer) bool { return untilExit || d.nearlyCaughtUp(q) }
	if i := slices.IndexFunc(candidates, worthPausing); i >= 0 {
		p.begin(d.now, candidates[i].row.ID)
	} else if d.stop.asked {
		p.begin(d.now, d.hand.peer)
	}
}

// electableReplicas lists the fit replicas if the primary cannot rely on a handover, and the other voters can hold an election.
func (d *departure) electableReplicas(cause leaveCause) []*peer {
	works := func(id bus.NodeID) bool {
		return id != d.self && d.live.responsive(id) && d.members.find(id).stat.Flags&bus.StatSlowDisk == 0
	}
	if cause&(causeExit|causeHungSave) == 0 || !d.chosen.quorumOf(works) {
		return nil
	}
	return d.fitReplicas()
}

// hasLastWrite reports whether writes are paused, and the replica q has every acknowledged one.
func (d *departure) hasLastWrite(q *peer) bool {
	return d.pause.drained && d.pause.heldBy(d.copies.copyOf(q))
}

// nearlyCaughtUp reports whether a pause for the replica q is likely to be short. A replica that has not even reached the end of the
// previous pause is not receiving the stream.
func (d *departure) nearlyCaughtUp(q *peer) bool {
	p := &d.pause
	receiving := p.history != d.data.report.ReplID || p.heldBy(d.copies.copyOf(q))
	return d.now >= p.retryAt && receiving && !d.inSync.joinLag.exceededBy(q)
}

func (d *departure) yield(successor *peer) {
	if !d.pause.yielded() {
		d.pause.yieldedAt, d.pause.successor = d.now, successor.row.ID
		d.out.event(EvHandover, successor.row.ID, d.epoch, "letting the lease expire, because the replica has the last write, at offset %d", d.pause.lastWrite)
	}
}

// publishPause tells the data side whether to hold writes, if that has changed. The pause of a primary that has yielded ends when
// no grant can still be running, so that the waiting clients get an error instead of waiting for the disk.
func (d *departure) publishPause() {
	p, hand := &d.pause, &d.hand
	var next Pause
	switch expired := p.yielded() && d.now-p.yieldedAt >= d.t() && !d.lease.held; {
	case p.tok != 0 && !expired:
		next = Pause{Tok: p.tok, Urgent: true}
	case hand.role == handPrimary:
		next.Tok = hand.tok
	default: // after a handover, the waiting clients must see the successor first
		next.Urgent = d.chosen.formed() && d.office.leads(d.chosen.myRec()) || d.mustLeave()&causeHungSave != 0
	}
	if next.Tok != p.published {
		p.published, d.out.effects.Pause = next.Tok, &next
	}
}
