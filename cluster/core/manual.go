package core

import (
	"cmp"

	"github.com/sextantdb/sextant/bus"
)

// This file is both sides of a handover (a planned failover). It uses a barrier in the replication
// stream and a released lease, so no clock decides anything (H13):
//
//	replica   completes a save, which shows that its disk works
//	replica   ASK ─────────────►  primary  pauses writes and waits for the data side's offset
//	replica  ◄──────── BARRIER o  primary
//	replica   waits for offset o, READY ─►
//	replica  ◄───────────────GO   primary  drops its lease, then sends LEASE-RELEASE to the voters
//	replica   requests votes at once
//
// Until it has sent GO, the primary may abort and resume writes. After GO it serves again only if it wins an
// election, even after a restart. The replica's votes therefore show whether a write can have followed the
// barrier, and in that case the handover fails. Config.HandoverTimeout ends every attempt (S27).
//
// Offsets of different histories are not comparable, so a replica must be in its primary's history to reach the barrier.

// handoverWindow is the default of Config.HandoverTimeout.
const handoverWindow = 5 * Second

// overtaken is why a replica loses its right to the shard during a handover.
const overtaken = "the shard had another election after writes were paused"

type handRole uint8

const (
	handNone handRole = iota
	handReplica
	handPrimary
)

// handover is this node's side of the current attempt.
type handover struct {
	role        handRole
	peer        bus.NodeID
	tok         uint64 // names the attempt
	step        bus.HandoverStep
	offset      int64      // of the barrier
	replID      bus.ReplID // the history in which offset counts
	until       Mono
	sentAt      Mono
	awaitedSave uint64 // on the replica, the save that must end before it sends ASK; 0 afterwards
	retryUntil  Mono   // the deadline of a CLUSTER FAILOVER that has joined this attempt
	epoch       uint64 // the primary's epoch; the replica learns it with the barrier
	unchanged   uint64 // the primary's Local.Unchanged at the barrier
	intactSince uint64 // the primary's candidate.intactSince at the barrier
}

// at reports whether this node has the given role and has reached the given step.
func (h *handover) at(role handRole, step bus.HandoverStep) bool {
	return h.role == role && h.step == step
}

func (h *handover) running() bool { return h.role != handNone }

// overtakenBy reports whether rec elects another node than self in an epoch after the barrier of this replica's handover.
func (h *handover) overtakenBy(rec *bus.Rec, self bus.NodeID) bool {
	return h.role == handReplica && h.step != bus.HandoverAsk && rec.Epoch > h.epoch && rec.Primary.ID != self
}

// slotActivity is what a primary must know about slot changes before it hands over.
type slotActivity struct {
	forming bool // this node has agreed to a first voter configuration, so its claims are fixed
	giving  bool // a change that gives slots away is undecided
}

// handingOver reports whether this primary has paused writes for a replica.
func (d *departure) handingOver() bool { return d.hand.role == handPrimary || d.pause.leaving }

func (d *departure) sendHandover(step bus.HandoverStep, why string) {
	h := &d.hand
	h.sentAt = d.now
	b := &bus.Handover{Step: step, Shard: d.shard(), Epoch: h.epoch, Tok: h.tok, Offset: h.offset, ReplID: h.replID, Why: why}
	if step == bus.HandoverBarrier {
		b.Open, b.Unchanged = d.marks.forReplica(d.members.find(h.peer)), d.data.report.Unchanged
		b.IntactSince = d.candidate.intactSince()
	}
	d.out.send(h.peer, b)
}

// requestHandover starts an attempt on the replica. It first saves its state, because a primary that released its lease to a replica
// with a hung disk would leave the shard without a primary.
func (d *departure) requestHandover(primary bus.NodeID) {
	d.hand = handover{role: handReplica, peer: primary, tok: d.rng.next() | 1, step: bus.HandoverAsk,
		until: d.now + d.cfg.HandoverTimeout, epoch: d.chosen.myRec().Epoch}
	d.out.event(EvHandover, primary, d.hand.epoch, "asking the primary to hand over")
	d.out.save("self")
	d.hand.awaitedSave = d.out.nextSave()
	d.askOnceSaved()
}

// askOnceSaved sends the first ASK. The handover's time counts from here, so that the save takes none from the election.
func (d *departure) askOnceSaved() {
	h := &d.hand
	if h.awaitedSave == 0 || !d.out.durable(h.awaitedSave) || d.now >= h.until {
		return
	}
	h.awaitedSave = 0
	h.until = d.now + d.cfg.HandoverTimeout
	d.sendHandover(bus.HandoverAsk, "")
}

// repeatHandover lets a second CLUSTER FAILOVER join the running attempt. The primary may already have released its lease for that
// one, and would then accept no new request.
func (d *departure) repeatHandover() { d.hand.retryUntil = d.now + d.cfg.HandoverTimeout }

// retryHandover gives a command that had joined a failed attempt the rest of its own time, if that is enough for an election.
func (d *departure) retryHandover(failed handover) {
	if failed.retryUntil-d.now > d.cfg.HandoverTimeout/5 && !d.me.leaving() {
		d.requestHandover(failed.peer)
		d.hand.until = failed.retryUntil
	}
}

// endHandover ends the current attempt, if there is one. The primary resumes writes, but needs an election if it has released its lease.
func (d *departure) endHandover(why string) {
	h, fence := d.hand, d.candidate.durableFence()
	d.hand = handover{}
	if h.role == handNone {
		return
	}
	d.out.event(EvHandover, h.peer, h.epoch, "ended: %s", why)
	if h.role == handPrimary {
		if d.lease.released {
			d.lease.released, d.lease.expires, d.office.fence = false, 0, fence
			d.out.viewDirty = true
		}
	} else if d.candidate.order.reason == bus.VoteHandover {
		d.candidate.cancelOrder()
		if d.candidate.election.phase == voting {
			d.candidate.election.phase = idle
		}
	}
}

// abortHandover ends the current attempt, if there is one, and notifies the peer.
func (d *departure) abortHandover(why string) {
	if d.hand.running() {
		d.sendHandover(bus.HandoverAbort, why)
		d.out.refuse("handover", why)
		d.endHandover(why)
	}
}

// withdrawHandover aborts the attempt of a replica that is shutting down, unless the primary may have released its lease.
func (d *departure) withdrawHandover() {
	if d.hand.role == handReplica && d.hand.step < bus.HandoverReady {
		d.abortHandover("the replica is shutting down")
	}
}

// tickHandover repeats the last message and enforces the timeout.
func (d *departure) tickHandover() {
	h := &d.hand
	switch {
	case h.role == handNone:
		return
	case h.role == handPrimary && !d.chosen.formed() && !d.me.row.Primary.IsZero():
		d.endHandover("done") // without voters, the successor's claim has made this node a replica
		return
	case d.now >= h.until:
		failed := *h
		d.abortHandover("timed out")
		d.retryHandover(failed)
		return
	case h.awaitedSave != 0, d.now-h.sentAt < d.retryEvery():
	case h.at(handReplica, bus.HandoverAsk), h.at(handReplica, bus.HandoverReady), h.at(handPrimary, bus.HandoverBarrier):
		d.sendHandover(h.step, "")
	case h.at(handPrimary, bus.HandoverGo):
		d.sendHandover(h.step, "")
		d.out.toVoters(&bus.LeaseRelease{Shard: d.shard(), Epoch: h.epoch})
	}
	d.advanceHandover()
}

// advanceHandover takes the next step once the data side has paused writes, or has reached the barrier.
func (d *departure) advanceHandover() {
	h, report, restoring := &d.hand, &d.data.report, d.data.restoring()
	switch {
	case h.at(handPrimary, bus.HandoverAsk) && d.pause.inForce(report):
		h.step, h.offset, h.replID = bus.HandoverBarrier, report.Offset, report.ReplID
		d.out.event(EvHandover, h.peer, h.epoch, "writes paused at offset %d", h.offset)
		d.sendHandover(bus.HandoverBarrier, "")
	case !h.at(handReplica, bus.HandoverBarrier):
	case restoring && !unchangedAfter(h.unchanged, d.data.restoredFrom):
		d.abortHandover("the primary has accepted writes since the restored node stopped")
	case restoring || report.ReplID == h.replID && report.Offset >= h.offset:
		h.step = bus.HandoverReady
		d.out.event(EvHandover, h.peer, h.epoch, "caught up to offset %d; the primary paused at %d", report.Offset, h.offset)
		d.sendHandover(bus.HandoverReady, "")
	}
}

// onHandover handles a message of the exchange. It reports whether the handover is complete in a cluster
// without voters, where Machine must transfer the primary's claims instead of holding an election.
func (d *departure) onHandover(p *peer, b *bus.Handover, slots slotActivity) (takeClaims bool) {
	h := &d.hand
	switch {
	case b.Step == bus.HandoverOffer:
		d.onHandoverOffer(p)
	case b.Step == bus.HandoverAsk:
		d.onHandoverRequest(p, b, slots)
	case h.tok != b.Tok:
	case b.Step == bus.HandoverBarrier && h.at(handReplica, bus.HandoverAsk):
		d.marks.learn(p, b.Open)
		h.step, h.offset, h.replID, h.epoch, h.unchanged = bus.HandoverBarrier, b.Offset, b.ReplID, b.Epoch, b.Unchanged
		h.intactSince = cmp.Or(b.IntactSince, b.Epoch)
		d.advanceHandover()
	case b.Step == bus.HandoverReady && h.at(handPrimary, bus.HandoverBarrier) && d.electable(p): // the replica repeats READY
		h.step = bus.HandoverGo
		d.lease.releaseLease()
		d.out.event(EvHandover, p.row.ID, h.epoch, "lease released at offset %d", h.offset)
		d.out.toVoters(&bus.LeaseRelease{Shard: b.Shard, Epoch: h.epoch})
		d.sendHandover(bus.HandoverGo, "")
	case b.Step == bus.HandoverGo && h.at(handReplica, bus.HandoverReady):
		if !d.chosen.formed() {
			d.hand = handover{}
			return true
		}
		h.step = bus.HandoverGo
		d.candidate.orderElection(bus.VoteHandover, d.now, h.until)
	case b.Step == bus.HandoverGo && h.at(handReplica, bus.HandoverGo):
		if d.candidate.election.phase == idle {
			d.candidate.election.startAt = d.now // the release was repeated too, so the voters' waits are obsolete
		}
	case b.Step == bus.HandoverAbort && d.hand.running() && h.peer == p.row.ID:
		d.out.refuse("handover", b.Why)
		failed := *h
		d.endHandover("aborted by the peer: " + b.Why)
		d.retryHandover(failed)
	}
	return false
}

// onHandoverOffer accepts the invitation of a primary that is stopping or cannot write to its disk.
func (d *departure) onHandoverOffer(p *peer) {
	if d.chosen.isReplica() && d.chosen.myPrimary() == p.row.ID && !d.hand.running() && d.fitnessOf(d.me).mayAsk() {
		d.requestHandover(p.row.ID)
	}
}

// onHandoverRequest pauses writes on the primary, or refuses.
func (d *departure) onHandoverRequest(p *peer, b *bus.Handover, slots slotActivity) {
	if d.hand.role == handPrimary && d.hand.tok == b.Tok {
		return // a repeat
	}
	if why := d.handoverRefusal(p, b, slots); why != "" {
		d.out.refuse("handover", why)
		d.out.send(p.row.ID, &bus.Handover{Step: bus.HandoverAbort, Shard: b.Shard, Tok: b.Tok, Why: why})
		return
	}
	if why := d.handoverDelay(p, slots); why != "" { // the replica asks again until its timeout
		d.inSync.successor, d.inSync.successorUntil = p.row.ID, d.now+d.cfg.HandoverTimeout
		d.out.refuse("handover", why)
		return
	}
	d.endHandover("superseded by a new request")
	d.hand = handover{role: handPrimary, peer: p.row.ID, tok: b.Tok, step: bus.HandoverAsk,
		until: d.now + d.cfg.HandoverTimeout, sentAt: d.now, epoch: d.chosen.myRec().Epoch}
	d.out.event(EvHandover, p.row.ID, d.hand.epoch, "requested by the replica; pausing writes")
}

// handoverRefusal returns why the primary rejects a request for good, or "".
func (d *departure) handoverRefusal(p *peer, b *bus.Handover, slots slotActivity) string {
	switch formed := d.chosen.formed(); {
	case formed && !d.office.leads(d.chosen.myRec()), !formed && !d.me.row.Primary.IsZero():
		return "not the primary"
	case b.Shard != d.shard():
		return "the replica belongs to another shard"
	case !formed && slots.forming:
		return formingErr
	case d.hand.running() && d.hand.tok != b.Tok && d.hand.peer != p.row.ID:
		return "another planned failover is in progress"
	}
	return ""
}

// handoverDelay names an obstacle that usually passes within a few round trips, or returns "".
func (d *departure) handoverDelay(p *peer, slots slotActivity) string {
	switch formed := d.chosen.formed(); {
	case formed && !d.lease.held:
		return "the primary holds no lease"
	case !d.electable(p):
		return notJoinedYet
	case d.candidate.election.phase != idle:
		return "the epoch is changing"
	case slots.giving:
		return "waiting for a slot reassignment to commit"
	}
	return ""
}

// electable reports whether p can win the election of a handover, whose release is final. A replica can leave the in-sync set during
// the pause, if it delays the running writes. Fitness is not required, because an operator may name any replica.
func (d *departure) electable(p *peer) bool {
	x, proposed := d.members.incarnationOf(p), d.proposer.rec
	return !d.chosen.formed() || d.copies.copyOf(p).is(bus.StatRestored) || d.chosen.myRec().Has(x) && (proposed == nil || proposed.Has(x))
}
