package core

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/round"
)

// This file keeps a slow disk from expiring leases or making a node look dead. While a save is pending, the driver
// delays all later effects, so that no peer relies on state that a crash could undo. The machine marks the exceptions
// as urgent: chiefly lease renewals, heartbeats, surveys and the messages that carry leases to the next voter
// configuration.
//
// An urgent message carries the header of the last saved state (headerFor). No message is urgent while a change of the
// node's identity is unsaved (sameNode), nor is a grant that is longer than the saved bound on leases.

// saveQueue tracks the saves that the driver has not completed.
type saveQueue struct {
	pending       []pendingSave // oldest first
	performed     checkpoint    // the state whose effects the driver has performed
	count, atBoot uint64        // see bus.Header.Saves; count includes the pending saves and is durable
	failed        bool          // see InSaveFailed
	checkedAt     Mono          // the last call of pauseTimeouts
}

type pendingSave struct {
	tok   uint64
	at    Mono
	state checkpoint
}

// checkpoint is the part of the state that urgent messages reveal or depend on.
type checkpoint struct {
	header     bus.Header
	leaseBound Mono
	count      uint64
}

// tenure is the state, besides the lease, on which a primary's right to serve depends.
type tenure struct {
	self      bus.Member
	shard     bus.ShardID
	era       uint64
	leading   bool
	mapKnown  bool
	slotsLost uint64
}

// persisted records that the saves up to tok are complete.
func (q *saveQueue) persisted(tok uint64) {
	for len(q.pending) > 0 && q.pending[0].tok <= tok {
		q.performed, q.pending = q.pending[0].state, q.pending[1:]
	}
}

// lag is the age of the oldest pending save. A save that has failed counts as one that hangs.
func (q *saveQueue) lag(now Mono) Mono {
	if q.failed {
		return Never
	}
	if len(q.pending) == 0 {
		return 0
	}
	return now - q.pending[0].at
}

// countSave numbers the save of this step if other nodes may come to depend on it.
func (m *Machine) countSave() {
	binding := m.saveAll
	for _, durably := range m.dirty {
		binding = binding || durably
	}
	if binding && m.cfg.AsyncSaves {
		m.saves.count++
		m.save("self")
	}
}

// trackSave ends a step: it queues the step's save and settles which messages overtake the queue.
func (m *Machine) trackSave() {
	if !m.cfg.AsyncSaves {
		return
	}
	q, now := &m.saves, checkpoint{m.header(m.voterVer), m.voter.grants.longest, m.saves.count}
	if m.effects.Save != nil {
		q.pending = append(q.pending, pendingSave{m.effects.Save.Tok, m.now, now})
	}
	if len(q.pending) == 0 {
		q.performed = now
	}
	allowed := len(q.pending) > 0 && m.rules.overtakesSaves() && q.performed.sameNode(now)
	for i, e := range m.effects.Send {
		ack, isAck := e.Msg.Body.(*bus.LeaseAck)
		urgent := e.Urgent && allowed && (!isAck || Mono(ack.Duration) <= q.performed.leaseBound)
		m.effects.Send[i].Urgent = urgent
		if urgent {
			e.Msg.Header = q.performed.headerFor(e.Msg)
		}
		if ping, ok := e.Msg.Body.(*bus.Ping); ok && allowed && !urgent && q.lag(m.now) >= m.tickEvery() {
			body := &bus.Ping{Reply: ping.Reply, For: ping.For, Stat: ping.Stat, Suspects: ping.Suspects}
			heartbeat := Envelope{To: e.To, Msg: &bus.Msg{Header: q.performed.headerFor(e.Msg), Body: body}, Urgent: true}
			if carriesNews(ping) {
				m.sent[bus.KindPing]++
				m.effects.Send = append(m.effects.Send, heartbeat)
			} else { // during a long save, these pings would pile up and then delay the messages that matter
				m.effects.Send[i] = heartbeat
			}
		}
	}
}

// carriesNews reports whether a ping says more than a heartbeat does.
func carriesNews(b *bus.Ping) bool {
	return len(b.Rows)+len(b.Recs)+len(b.Fails)+len(b.Bans) > 0 || b.YouAre != "" || b.Open != nil || b.Survey != nil || b.Report != nil
}

// sameNode reports whether both states belong to one member of one formed cluster.
func (c checkpoint) sameNode(o checkpoint) bool {
	a, b := &c.header, &o.header
	return a.VoterVer > 0 && b.VoterVer > 0 && Era(a.VoterVer) == Era(b.VoterVer) &&
		a.Cluster == b.Cluster && a.From == b.From && a.Inc == b.Inc && a.Boot == b.Boot
}

// headerFor returns the header of an urgent message. It shows only saved state, except that it keeps the message's
// version of the voter configuration, because requests and answers count only within one version.
func (c checkpoint) headerFor(msg *bus.Msg) bus.Header {
	h := c.header
	h.VoterVer = msg.VoterVer
	return h
}

// currentTenure returns Effects.Tenure: a number that changes whenever this primary's tenure does, or 0 if it is not
// leading. While the number stays the same, the driver may extend the lease without waiting for pending saves.
func (m *Machine) currentTenure() uint64 {
	now := tenure{
		self: m.member(), shard: m.me.row.Shard, era: Era(m.voterVer), slotsLost: m.slotsLost,
		leading:  m.formed() && !m.dormant() && m.office.leads(m.rec(m.me.row.Shard)) && !m.lease.released,
		mapKnown: m.slots.ver >= m.prop.required,
	}
	if now != m.tenure {
		m.tenure = now
		m.tenures++
	}
	if !now.leading || !m.rules.overtakesSaves() {
		return 0
	}
	return m.tenures
}

// pauseTimeouts keeps the time in which this node has waited for its own disk, or has not run, out of the protocol's timeouts.
func (m *Machine) pauseTimeouts() {
	elapsed, lag := m.now-m.saves.checkedAt, m.queued()
	m.saves.checkedAt = m.now
	switch {
	case elapsed >= 2*m.members.resendEvery(): // the answers may be queued
	case lag > m.tickEvery():
		elapsed = min(elapsed, lag)
	default:
		return
	}
	for _, timer := range []*round.Timer[Mono]{&m.candidate.election.timer, &m.change.timer, &m.prop.timer, &m.form.timer} {
		timer.Exclude(m.now, elapsed)
	}
	m.voter.excludeWait(elapsed)
}
