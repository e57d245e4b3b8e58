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
	tok         uint64 // names the attempt, and the primary's Pause
	step        bus.HandoverStep
	offset      int64      // of the barrier
	replID      bus.ReplID // the history in which offset counts
	until       Mono
	sentAt      Mono
	awaitedSave uint64 // on the replica, the save that must end before it sends ASK; 0 afterwards
	retryUntil  Mono   // the deadline of a CLUSTER FAILOVER that has joined this attempt
	epoch       uint64 // the primary's epoch; the replica learns it with the barrier
	unchanged   uint64 // the primary's Local.Unchanged at the barrier
	intactSince uint64 // the primary's leader.intactSince at the barrier
}

// at reports whether this node has the given role and has reached the given step.
func (h *handover) at(role handRole, step bus.HandoverStep) bool {
	return h.role == role && h.step == step
}

// slotActivity is what a primary must know about slot changes before it hands over.
type slotActivity struct {
	forming bool // this node has agreed to a first voter configuration, so its claims are fixed
	giving  bool // a change that gives slots away is undecided
}

func (l *leader) inHandover() bool { return l.hand.role != handNone }

// handingOver reports whether this primary has paused writes for a replica.
func (l *leader) handingOver() bool { return l.hand.role == handPrimary || l.pause.tok != 0 }

func (l *leader) sendHandover(step bus.HandoverStep, why string) {
	h := &l.hand
	h.sentAt = l.now
	b := &bus.Handover{Step: step, Shard: l.shard(), Epoch: h.epoch, Tok: h.tok, Offset: h.offset, ReplID: h.replID, Why: why}
	if step == bus.HandoverBarrier {
		b.Open, b.Unchanged = l.marks.forReplica(l.members.find(h.peer)), l.data.report.Unchanged
		b.IntactSince = l.intactSince()
	}
	l.out.send(h.peer, b)
}

// requestHandover starts an attempt on the replica. It first saves its state, because a primary that released its lease to a replica
// with a hung disk would leave the shard without a primary.
func (l *leader) requestHandover(primary bus.NodeID) {
	l.hand = handover{role: handReplica, peer: primary, tok: l.rng.next() | 1, step: bus.HandoverAsk,
		until: l.now + l.cfg.HandoverTimeout, epoch: l.chosen.myRec().Epoch}
	l.out.event(EvHandover, primary, l.hand.epoch, "asking the primary to hand over")
	l.out.save("self")
	l.hand.awaitedSave = l.out.nextSave()
	l.askOnceSaved()
}

// askOnceSaved sends the first ASK. The handover's time counts from here, so that the save takes none from the election.
func (l *leader) askOnceSaved() {
	h := &l.hand
	if h.awaitedSave == 0 || !l.out.durable(h.awaitedSave) || l.now >= h.until {
		return
	}
	h.awaitedSave = 0
	h.until = l.now + l.cfg.HandoverTimeout
	l.sendHandover(bus.HandoverAsk, "")
}

// repeatHandover lets a second CLUSTER FAILOVER join the running attempt. The primary may already have released its lease for that
// one, and would then accept no new request.
func (l *leader) repeatHandover() { l.hand.retryUntil = l.now + l.cfg.HandoverTimeout }

// retryHandover gives a command that had joined a failed attempt the rest of its own time, if that is enough for an election.
func (l *leader) retryHandover(failed handover) {
	if failed.retryUntil-l.now > l.cfg.HandoverTimeout/5 && !l.me.leaving() {
		l.requestHandover(failed.peer)
		l.hand.until = failed.retryUntil
	}
}

// handoverOvertaken reports whether rec elects another node in an epoch after the barrier of this replica's handover.
func (l *leader) handoverOvertaken(rec *bus.Rec) bool {
	h := &l.hand
	return h.role == handReplica && h.step != bus.HandoverAsk && rec.Epoch > h.epoch && rec.Primary.ID != l.self
}

// endHandover ends the current attempt, if there is one. The primary resumes writes, but needs an election if it has released its lease.
func (l *leader) endHandover(why string) {
	h, fence := l.hand, l.durableFence()
	l.hand = handover{}
	if h.role == handNone {
		return
	}
	l.out.event(EvHandover, h.peer, h.epoch, "ended: %s", why)
	if h.role == handPrimary {
		if l.lease.released {
			l.lease.released, l.lease.expires, l.fence = false, 0, fence
			l.out.viewDirty = true
		}
	} else if l.order.reason == bus.VoteHandover {
		l.cancelOrder()
		if l.election.phase == voting {
			l.election.phase = idle
		}
	}
}

// abortHandover ends the current attempt, if there is one, and notifies the peer.
func (l *leader) abortHandover(why string) {
	if l.inHandover() {
		l.sendHandover(bus.HandoverAbort, why)
		l.out.refuse("handover", why)
		l.endHandover(why)
	}
}

// withdrawHandover aborts the attempt of a replica that is shutting down, unless the primary may have released its lease.
func (l *leader) withdrawHandover() {
	if l.hand.role == handReplica && l.hand.step < bus.HandoverReady {
		l.abortHandover("the replica is shutting down")
	}
}

// tickHandover repeats the last message and enforces the timeout.
func (l *leader) tickHandover() {
	h := &l.hand
	switch {
	case h.role == handNone:
		return
	case h.role == handPrimary && !l.chosen.formed() && !l.me.row.Primary.IsZero():
		l.endHandover("done") // without voters, the successor's claim has made this node a replica
		return
	case l.now >= h.until:
		failed := *h
		l.abortHandover("timed out")
		l.retryHandover(failed)
		return
	case h.awaitedSave != 0, l.now-h.sentAt < l.retryEvery():
	case h.at(handReplica, bus.HandoverAsk), h.at(handReplica, bus.HandoverReady), h.at(handPrimary, bus.HandoverBarrier):
		l.sendHandover(h.step, "")
	case h.at(handPrimary, bus.HandoverGo):
		l.sendHandover(h.step, "")
		l.out.toVoters(&bus.LeaseRelease{Shard: l.shard(), Epoch: h.epoch})
	}
	l.advanceHandover()
}

// advanceHandover takes the next step once the data side has paused writes, or has reached the barrier.
func (l *leader) advanceHandover() {
	h, report, restoring := &l.hand, &l.data.report, l.data.restoring()
	switch {
	case h.at(handPrimary, bus.HandoverAsk) && l.pause.inForce(report):
		h.step, h.offset, h.replID = bus.HandoverBarrier, report.Offset, report.ReplID
		l.out.event(EvHandover, h.peer, h.epoch, "writes paused at offset %d", h.offset)
		l.sendHandover(bus.HandoverBarrier, "")
	case !h.at(handReplica, bus.HandoverBarrier):
	case restoring && !unchangedAfter(h.unchanged, l.data.restoredFrom):
		l.abortHandover("the primary has accepted writes since the restored node stopped")
	case restoring || report.ReplID == h.replID && report.Offset >= h.offset:
		h.step = bus.HandoverReady
		l.out.event(EvHandover, h.peer, h.epoch, "caught up to offset %d; the primary paused at %d", report.Offset, h.offset)
		l.sendHandover(bus.HandoverReady, "")
	}
}

// onHandover handles a message of the exchange. It reports whether the handover is complete in a cluster
// without voters, where Machine must transfer the primary's claims instead of holding an election.
func (l *leader) onHandover(p *peer, b *bus.Handover, slots slotActivity) (takeClaims bool) {
	h := &l.hand
	switch {
	case b.Step == bus.HandoverOffer:
		l.onHandoverOffer(p)
	case b.Step == bus.HandoverAsk:
		l.onHandoverRequest(p, b, slots)
	case h.tok != b.Tok:
	case b.Step == bus.HandoverBarrier && h.at(handReplica, bus.HandoverAsk):
		l.marks.learn(p, b.Open)
		h.step, h.offset, h.replID, h.epoch, h.unchanged = bus.HandoverBarrier, b.Offset, b.ReplID, b.Epoch, b.Unchanged
		h.intactSince = cmp.Or(b.IntactSince, b.Epoch)
		l.advanceHandover()
	case b.Step == bus.HandoverReady && h.at(handPrimary, bus.HandoverBarrier) && l.electable(p): // the replica repeats READY
		h.step = bus.HandoverGo
		l.releaseLease()
		l.out.event(EvHandover, p.row.ID, h.epoch, "lease released at offset %d", h.offset)
		l.out.toVoters(&bus.LeaseRelease{Shard: b.Shard, Epoch: h.epoch})
		l.sendHandover(bus.HandoverGo, "")
	case b.Step == bus.HandoverGo && h.at(handReplica, bus.HandoverReady):
		if !l.chosen.formed() {
			l.hand = handover{}
			return true
		}
		h.step = bus.HandoverGo
		l.orderElection(bus.VoteHandover, l.now, h.until)
	case b.Step == bus.HandoverGo && h.at(handReplica, bus.HandoverGo):
		if l.election.phase == idle {
			l.election.startAt = l.now // the release was repeated too, so the voters' waits are obsolete
		}
	case b.Step == bus.HandoverAbort && l.inHandover() && h.peer == p.row.ID:
		l.out.refuse("handover", b.Why)
		failed := *h
		l.endHandover("aborted by the peer: " + b.Why)
		l.retryHandover(failed)
	}
	return false
}

// onHandoverOffer accepts the invitation of a primary that is stopping or cannot write to its disk.
func (l *leader) onHandoverOffer(p *peer) {
	if l.chosen.isReplica() && l.chosen.myPrimary() == p.row.ID && !l.inHandover() && !l.data.report.CannotPersist &&
		l.copies.mayStand(l.me, l.chosen.myRec()) {
		l.requestHandover(p.row.ID)
	}
}

// onHandoverRequest pauses writes on the primary, or refuses.
func (l *leader) onHandoverRequest(p *peer, b *bus.Handover, slots slotActivity) {
	if l.hand.role == handPrimary && l.hand.tok == b.Tok {
		return // a repeat
	}
	if why := l.handoverRefusal(p, b, slots); why != "" {
		l.out.refuse("handover", why)
		l.out.send(p.row.ID, &bus.Handover{Step: bus.HandoverAbort, Shard: b.Shard, Tok: b.Tok, Why: why})
		return
	}
	if why := l.handoverDelay(p, slots); why != "" { // the replica asks again until its timeout
		l.inSync.successor, l.inSync.successorUntil = p.row.ID, l.now+l.cfg.HandoverTimeout
		l.out.refuse("handover", why)
		return
	}
	l.endHandover("superseded by a new request")
	l.hand = handover{role: handPrimary, peer: p.row.ID, tok: b.Tok, step: bus.HandoverAsk,
		until: l.now + l.cfg.HandoverTimeout, sentAt: l.now, epoch: l.chosen.myRec().Epoch}
	l.out.event(EvHandover, p.row.ID, l.hand.epoch, "requested by the replica; pausing writes")
}

// handoverRefusal returns why the primary rejects a request for good, or "".
func (l *leader) handoverRefusal(p *peer, b *bus.Handover, slots slotActivity) string {
	switch formed := l.chosen.formed(); {
	case formed && !l.leads(l.chosen.myRec()), !formed && !l.me.row.Primary.IsZero():
		return "not the primary"
	case b.Shard != l.shard():
		return "the replica belongs to another shard"
	case !formed && slots.forming:
		return formingErr
	case l.inHandover() && l.hand.tok != b.Tok && l.hand.peer != p.row.ID:
		return "another planned failover is in progress"
	}
	return ""
}

// handoverDelay names an obstacle that usually passes within a few round trips, or returns "".
func (l *leader) handoverDelay(p *peer, slots slotActivity) string {
	switch formed := l.chosen.formed(); {
	case formed && !l.lease.held:
		return "the primary holds no lease"
	case !l.electable(p):
		return notJoinedYet
	case l.election.phase != idle:
		return "the epoch is changing"
	case slots.giving:
		return "waiting for a slot reassignment to commit"
	}
	return ""
}

// electable reports whether the in-sync set lets p win the election of a handover. A replica can leave the set during the pause, if it
// delays the running writes.
func (l *leader) electable(p *peer) bool {
	x, proposed := l.members.incarnationOf(p), l.proposal.rec
	return !l.chosen.formed() || l.copies.copyOf(p).is(bus.StatRestored) || l.chosen.myRec().Has(x) && (proposed == nil || proposed.Has(x))
}
