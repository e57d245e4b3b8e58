package core

import "github.com/sextantdb/sextant/bus"

// A primary can answer its replicas and still be unable to serve: it is loading its files, or it does
// not reach a quorum. It reports that it holds no lease, and a replica then stands for election.

// loadGrace is how long a replica lets a restarted primary load before it stands.
const loadGrace = 250 * Millisecond

// unleased is bus.StatUnleased.
func (m *Machine) unleased() bool {
	return m.formed() && m.rec(m.me.row.Shard).Primary.ID == m.self && !m.lead.held && !m.lead.released
}

// tellUnleased tells the shard at once when this primary loses or regains its lease.
func (m *Machine) tellUnleased() {
	if m.unleased() == m.lead.unleased {
		return
	}
	m.lead.unleased = m.unleased()
	for _, p := range m.gossip {
		if p.row.Shard == m.me.row.Shard {
			m.ping(p)
		}
	}
}

// tickUnleased restarts the wait while this replica reaches no quorum either, so that the primary
// keeps its role when the voters return.
func (m *Machine) tickUnleased() {
	if p := m.find(m.myPrimary()); p != nil && p.unleasedAt != 0 && !m.quorumOf(m.responsive) {
		p.unleasedAt = m.now
	}
}

// cannotServe reports whether the primary p has been without a lease for long enough to be replaced.
// A replica that lacks some of its writes gives it a whole node timeout.
func (m *Machine) cannotServe(p *peer) bool {
	if p.unleasedAt == 0 || !m.lead.synced || !m.applies(RuleUnleased) {
		return false
	}
	grace, c := m.t()/2, m.copyOf(p)
	switch {
	case m.local.Offset < c.stat.Offset:
		grace = m.t()
	case c.is(bus.StatPositioned):
		grace = min(grace, loadGrace)
	}
	return m.now-p.unleasedAt >= grace
}

// primaryRestarted reports whether the primary of rec runs as a process that has not held the lease.
func (m *Machine) primaryRestarted(rec *bus.Rec) bool {
	p := m.find(rec.Primary.ID)
	return p != nil && p != m.me && (p.statInc > rec.Primary.Inc || p.stat.Flags&bus.StatResumed != 0)
}
