package core

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/slot"
)

// Slot ownership before there are voters: rows claim slots, the greater epoch wins
// (S28), and equal epochs are told apart by the smaller id taking a new one (S30).

// tickClaims gives up claims that a greater epoch has taken, and resolves equal epochs.
func (m *Machine) tickClaims() {
	if m.formed() {
		m.tickDrained()
		m.tickFollow()
		return
	}
	if len(m.me.row.Slots) > 0 {
		if m.form.lock == nil { // else they stand still: a voter set may have been installed by them
			m.yield()
		}
		m.resolve()
	}
	m.followClaims()
}

func (m *Machine) yield() {
	mine, _ := bus.SetOf(m.me.row.Slots)
	lost := mine
	m.owners.refresh()
	me, _ := m.members.index(m.self)
	var taker *peer
	for at := 0; ; {
		s, ok := mine.Next(at)
		if !ok {
			break
		}
		at = int(s) + 1
		if int(m.owners.table[s]) == me {
			lost.Remove(s)
		} else {
			taker = m.members.nodes[m.owners.table[s]]
		}
	}
	if lost.Empty() {
		return
	}
	mine.Subtract(&lost)
	m.event(EvSlotsLost, taker.row.ID, taker.row.Epoch, "slots %s were claimed with a config epoch above this node's %d", lost.String(), m.me.row.Epoch)
	left := mine.Empty()
	m.changed(func(r *bus.Row) {
		r.Slots = bus.Pairs(mine.Ranges())
		if left && m.cfg.ReplicaMigration && !m.form.awaitsFounding() { // S29
			r.Primary, r.Shard = taker.row.ID, taker.row.Shard
		}
	})
}

// claimEpoch is what p's shard will begin with: its first record has no epoch 0.
func claimEpoch(p *peer) uint64 { return max(p.row.Epoch, 1) }

func (m *Machine) resolve() {
	for _, p := range m.members.nodes {
		if p != m.me && len(p.row.Slots) > 0 && claimEpoch(p) == claimEpoch(m.me) && m.self.Less(p.row.ID) {
			m.epoch = max(m.epoch, 1) + 1
			m.event(EvEpoch, p.row.ID, m.epoch, "another primary also has epoch %d; now using %d", m.me.row.Epoch, m.epoch)
			m.changed(func(r *bus.Row) { r.Epoch = m.epoch })
			return
		}
	}
}

// followClaims keeps a replica behind a primary and never behind a replica (H19); if its own configuration allows that, not behind
// one that stays without slots either: see drained.
func (m *Machine) followClaims() {
	if m.me.row.Primary.IsZero() {
		return
	}
	p := m.members.find(m.me.row.Primary)
	if p == nil || p.row.Ver == 0 {
		return
	}
	target, shard := p.row.ID, p.row.Shard
	if !p.row.Primary.IsZero() && p.row.Primary != m.self {
		target = p.row.Primary
	} else if len(p.row.Slots) > 0 {
		m.hadSlot, m.hadBy = p.row.Slots[0], p.row.ID
	} else if taker := m.owners.of(m.hadSlot); m.cfg.ReplicaMigration && m.hadBy == p.row.ID && taker != nil {
		target, shard = taker.row.ID, taker.row.Shard
	}
	if target != m.me.row.Primary || shard != m.me.row.Shard {
		m.changed(func(r *bus.Row) { r.Primary, r.Shard = target, shard })
	}
}

// bump takes a greater epoch for my claims without asking anyone (BUMPEPOCH, SETSLOT NODE,
// TAKEOVER before there are voters).
func (m *Machine) bump() bool {
	top := uint64(0)
	for _, p := range m.members.nodes {
		if p != m.me {
			top = max(top, p.row.Epoch)
		}
	}
	if m.me.row.Epoch > 0 && m.me.row.Epoch > top && m.me.row.Epoch >= m.epoch {
		return false
	}
	m.epoch++
	m.changed(func(r *bus.Row) { r.Epoch = m.epoch })
	return true
}

// claim sets my claims.
func (m *Machine) claim(set *slot.Set) {
	m.changed(func(r *bus.Row) { r.Slots = bus.Pairs(set.Ranges()) })
}
