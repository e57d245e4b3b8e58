package core

import (
	"github.com/sextantdb/sextant/bus"
)

// A plain CLUSTER FAILOVER is a barrier in the log and a lease handed back; no clock decides
// anything (H13):
//
//	replica   ASK ─────────────►  primary  stops writes, waits for the data side's offset
//	replica  ◄──────── BARRIER o  primary
//	replica   waits until it has o, READY ─►
//	replica  ◄───────────────GO   primary  drops its own lease, then LEASE-RELEASE to the voters
//	replica   asks for votes at once
//
// Until it has sent GO the primary may give up and let writes go on: its lease was never
// dropped. A lease that was given back is never taken again in that epoch: after GO the primary
// serves again only when it has been elected anew, also when it was started anew meanwhile. So the replica's
// votes tell whether anything can have been written behind the barrier, and if so its right to the
// shard has ended. Five seconds end every attempt (S27).
//
// Offsets of two histories cannot be compared: what a replica has of another primary's never reaches
// a barrier, however much it is. It has to copy its primary first.

const handoverWindow = 5 * Second

type handRole uint8

const (
	handNone handRole = iota
	handReplica
	handPrimary
)

type handover struct {
	role      handRole
	peer      bus.NodeID
	tok       uint64
	step      bus.HandoverStep
	offset    int64
	replID    bus.ReplID // the history in which offset counts
	until     Mono
	at        Mono
	epoch     uint64 // of the primary that stops its writes; from the barrier on both sides know it
	unchanged uint64 // the primary's Local.Unchanged at the barrier
}

func (m *Machine) handSend(step bus.HandoverStep, why string) {
	h := &m.leader.hand
	h.at = m.now
	b := &bus.Handover{Step: step, Shard: m.me.row.Shard, Epoch: h.epoch, Tok: h.tok, Offset: h.offset, ReplID: h.replID, Why: why}
	if step == bus.HandoverBarrier {
		b.Open, b.Unchanged = m.openSlots(m.members.find(h.peer)), m.data.report.Unchanged
	}
	m.send(h.peer, b)
}

// handBegin starts a handover at the replica.
func (m *Machine) handBegin(primary bus.NodeID) {
	m.leader.hand = handover{role: handReplica, peer: primary, tok: m.rng.next() | 1, step: bus.HandoverAsk,
		until: m.now + m.cfg.HandoverTimeout, epoch: m.rec(m.me.row.Shard).Epoch}
	m.event(EvHandover, primary, m.leader.hand.epoch, "asking the primary to hand over")
	m.handSend(bus.HandoverAsk, "")
}

func (m *Machine) handAbort(why string) {
	if m.leader.hand.role != handNone {
		m.handSend(bus.HandoverAbort, why)
		m.refuse("handover", why)
		m.leader.endHandover(why)
	}
}

func (m *Machine) tickHandover() {
	h := &m.leader.hand
	if h.role == handNone {
		return
	}
	if h.role == handPrimary && !m.formed() && !m.me.row.Primary.IsZero() {
		m.leader.endHandover("done") // without voters the heir's claim is all the news there is
		return
	}
	if m.now >= h.until {
		m.handAbort("timed out")
		return
	}
	if m.now-h.at >= m.retryEvery() {
		switch {
		case h.role == handReplica && (h.step == bus.HandoverAsk || h.step == bus.HandoverReady):
			m.handSend(h.step, "")
		case h.role == handPrimary && (h.step == bus.HandoverBarrier || h.step == bus.HandoverGo):
			m.handSend(h.step, "")
			if h.step == bus.HandoverGo {
				m.toVoters(&bus.LeaseRelease{Shard: m.me.row.Shard, Epoch: h.epoch})
			}
		}
	}
	m.handLocal()
}

// handLocal looks whether the data side has reached what the handover waits for.
func (m *Machine) handLocal() {
	h := &m.leader.hand
	switch {
	case h.role == handPrimary && h.step == bus.HandoverAsk && m.data.report.Paused == h.tok:
		h.step, h.offset, h.replID = bus.HandoverBarrier, m.data.report.Offset, m.data.report.ReplID
		m.event(EvHandover, h.peer, h.epoch, "writes paused at offset %d", h.offset)
		m.handSend(bus.HandoverBarrier, "")
	case h.role == handReplica && h.step == bus.HandoverBarrier && m.data.restoring() && !unchangedAfter(h.unchanged, m.data.restoredFrom):
		m.handAbort("the primary has accepted writes since the restored node stopped")
	case h.role == handReplica && h.step == bus.HandoverBarrier && (m.data.restoring() || m.data.report.ReplID == h.replID && m.data.report.Offset >= h.offset):
		h.step = bus.HandoverReady
		m.event(EvHandover, h.peer, h.epoch, "caught up to offset %d; the primary paused at %d", m.data.report.Offset, h.offset)
		m.handSend(bus.HandoverReady, "")
	}
}

// mayHandOver decides at the primary.
func (m *Machine) mayHandOver(p *peer, b *bus.Handover) string {
	rec := m.rec(m.me.row.Shard)
	switch {
	case m.formed() && !m.leader.leads(rec), !m.formed() && !m.me.row.Primary.IsZero():
		return "not the primary"
	case b.Shard != m.me.row.Shard:
		return "the replica belongs to another shard"
	case !m.formed() && m.form.lock != nil:
		return formingErr
	case m.leader.hand.role != handNone && m.leader.hand.tok != b.Tok && m.leader.hand.peer != p.row.ID:
		return "another planned failover is in progress"
	}
	return ""
}

// handoverWaits names an obstacle that usually passes within a few round trips.
func (m *Machine) handoverWaits(p *peer) string {
	switch {
	case m.formed() && !m.leader.lease.held:
		return "the primary holds no lease"
	case m.formed() && !m.rec(m.me.row.Shard).Has(m.members.incarnationOf(p)) && !m.copies.copyOf(p).is(bus.StatRestored):
		return "the replica is not in the in-sync set yet"
	case m.leader.election.phase != idle:
		return "the epoch is changing"
	case m.givesAway():
		return "waiting for a slot reassignment to commit"
	}
	return ""
}

func (m *Machine) onHandover(p *peer, b *bus.Handover) {
	h := &m.leader.hand
	switch b.Step {
	case bus.HandoverOffer:
		m.onOffer(p)
	case bus.HandoverAsk:
		if h.role == handPrimary && h.tok == b.Tok {
			return // a repeat
		}
		if why := m.mayHandOver(p, b); why != "" {
			m.refuse("handover", why)
			m.send(p.row.ID, &bus.Handover{Step: bus.HandoverAbort, Shard: b.Shard, Tok: b.Tok, Why: why})
			return
		}
		if why := m.handoverWaits(p); why != "" { // the replica asks again until its window ends
			m.refuse("handover", why)
			return
		}
		if h.role != handNone {
			m.leader.endHandover("superseded by a new request")
		}
		m.leader.hand = handover{role: handPrimary, peer: p.row.ID, tok: b.Tok, step: bus.HandoverAsk,
			until: m.now + m.cfg.HandoverTimeout, at: m.now, epoch: m.rec(m.me.row.Shard).Epoch}
		m.effects.Pause = &Pause{Tok: b.Tok}
		m.event(EvHandover, p.row.ID, m.leader.hand.epoch, "requested by the replica; pausing writes")
	case bus.HandoverBarrier:
		if h.role == handReplica && h.tok == b.Tok && h.step == bus.HandoverAsk {
			m.learnOpen(p, b.Open)
			h.step, h.offset, h.replID, h.epoch = bus.HandoverBarrier, b.Offset, b.ReplID, b.Epoch
			h.unchanged = b.Unchanged
			m.handLocal()
		}
	case bus.HandoverReady:
		if h.role == handPrimary && h.tok == b.Tok && h.step == bus.HandoverBarrier {
			h.step = bus.HandoverGo
			m.leader.releaseLease()
			m.event(EvHandover, p.row.ID, h.epoch, "lease released at offset %d", h.offset)
			if m.formed() {
				m.toVoters(&bus.LeaseRelease{Shard: b.Shard, Epoch: h.epoch})
			}
			m.handSend(bus.HandoverGo, "")
		}
	case bus.HandoverGo:
		if h.role == handReplica && h.tok == b.Tok && h.step == bus.HandoverReady {
			h.step = bus.HandoverGo
			if !m.formed() {
				m.takeClaims(p, bus.VoteHandover)
				return
			}
			m.leader.orderElection(bus.VoteHandover, m.now, h.until)
		} else if h.role == handReplica && h.tok == b.Tok && h.step == bus.HandoverGo {
			m.leader.standNow() // the lease was given back again: do not sit out what voters said before
		}
	case bus.HandoverAbort:
		if h.role != handNone && h.tok == b.Tok && h.peer == p.row.ID {
			m.refuse("handover", b.Why)
			m.leader.endHandover("aborted by the peer: " + b.Why)
		}
	}
}

// takeClaims makes a replica the owner of its primary's claims, before there are voters.
func (m *Machine) takeClaims(p *peer, reason bus.VoteReason) {
	m.leader.hand = handover{}
	m.epoch++
	slots := p.row.Slots
	m.emit(claimsTakenEvent(m.self, p.row.ID, m.epoch, reason, m.data.report.Offset))
	m.changed(func(r *bus.Row) { r.Slots, r.Epoch, r.Primary = slots, m.epoch, bus.NodeID{} })
}
