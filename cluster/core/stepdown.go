package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/feature"
)

// This file has the rule by which a primary leaves its shard: a primary that must leave stops accepting writes, and gives up its
// lease once a fit replica has its last write. mustLeave defines the first term, and successor.go the second.
//
// The primary gives up the lease in one of two ways:
//
//   - A handover (manual.go) releases it at once. CLUSTER FAILOVER begins one on the replica; for the other causes, the primary offers it.
//   - A handover needs a save on both nodes, and SHUTDOWN NOW skips it. The primary then yields: it stops serving and asks the voters
//     for the shortest possible lease, which needs no disk. The replica wins an ordinary election, so no durable fence is needed.
//
// A primary whose commands stall is treated as crashed instead, because it may be unable to send its last writes.

// leaveCause is a set of reasons for which a primary must leave its shard.
type leaveCause uint8

const (
	causeStop     leaveCause = 1 << iota // a shutdown is waiting for its handover or for the voters
	causeExit                            // the shutdown has ended those waits, and only saves before it exits
	causeFullDisk                        // a disk error makes the node refuse writes
	causeHungSave                        // a save of the state file hangs or has failed, so the node cannot act on changes of the cluster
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

// mustLeave returns why this node must leave its shard, if it is the primary.
func (d *departure) mustLeave() leaveCause {
	cause := d.stop.cause
	if d.data.report.CannotPersist {
		cause |= causeFullDisk
	}
	if d.rules.saveHangs(d.out.queued(), d.data.report.AOFDelay, d.t(), d.stop.cause != 0) {
		cause |= causeHungSave
	}
	return cause
}

// awaitedReplicas returns the replicas whose offsets the pause is waiting for.
func (d *departure) awaitedReplicas() []*peer {
	if d.pause.drained && !d.pause.yielded() {
		return d.fitReplicas()
	}
	return nil
}

// step offers the shard, starts and ends the pause, and decides whether the primary renews its lease. It runs before each renewal.
func (d *departure) step() {
	p, cause := &d.pause, d.mustLeave()
	if !d.office.leading || cause == 0 {
		p.end()
		return
	}
	// The offers continue during the final save, so that a replica that recovers then takes over.
	if d.hand.running() {
		d.stop.handoverBegan(d.now)
	} else if cause&causeFullDisk != 0 || d.stop.handover && d.me.exit() == nil {
		d.offerHandover()
	}
	if p.leaving && !p.drained && p.inForce(&d.data.report) {
		p.drained, p.history, p.lastWrite = true, d.data.report.ReplID, d.data.report.Floor
	}
	candidates := d.electableReplicas(cause)
	complete := slices.IndexFunc(candidates, d.hasLastWrite)
	untilExit := d.stop.asked || cause&causeExit != 0
	switch {
	case !p.leaving:
	case complete >= 0:
		d.yield(candidates[complete], cause)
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
	if p.leaving {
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

// quickSave is how long a stopping primary lets its final save run before it releases its lease. A quick stop thus ends first, and a
// shard that is stopped as a whole keeps its roles.
const quickSave = Second

// yield stops the renewals, and releases the lease if the successor then stands at once. A replica of release 0.11.0 would first
// wait T/2, during which reads would fail.
func (d *departure) yield(successor *peer, cause leaveCause) {
	p := &d.pause
	if !p.yielded() {
		p.yieldedAt, p.successor = d.now, successor.row.ID
		d.out.event(EvHandover, p.successor, d.epoch, "giving up the lease, because the replica has the last write, at offset %d", p.lastWrite)
	}
	due := cause&causeHungSave != 0 || d.now-p.yieldedAt >= quickSave
	if due && !p.released && successor.row.FeatureLevel() >= feature.Release012 {
		p.released = true
		d.lease.relinquish()
	}
}

// publishPause tells the data side whether to hold writes, if that has changed. A primary that has yielded holds them until it knows
// its successor, or until no grant can still be running. The waiting clients then get an error instead of waiting for the disk.
func (d *departure) publishPause() {
	p := &d.pause
	expired := p.yielded() && d.now-p.yieldedAt >= d.t() && !d.lease.held
	leaving := p.leaving && !expired
	wanted, urgent := leaving || d.hand.role == handPrimary, leaving
	if !wanted { // after a handover, the waiting clients must see the successor first
		urgent = d.chosen.formed() && d.office.leads(d.chosen.myRec()) || d.mustLeave()&causeHungSave != 0
	}
	d.out.effects.Pause = p.set(wanted, urgent)
}

// Leaving reports whether this primary is waiting for a replica to take over, without a handover.
func (m *Machine) Leaving() bool {
	return m.departure.pause.leaving && m.now-m.departure.pause.began < m.cfg.HandoverTimeout
}
