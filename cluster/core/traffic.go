package core

// This file limits gossip traffic, which in a full mesh grows with the square of the node count.

// joinTimeout is the least time allowed for the first exchange with a new node. When dozens of
// nodes join at once, their handshakes can take longer than a short node timeout.
const joinTimeout = 15 * Second

// pingDue reports whether this node should ping p now. Every interval is below T/2, after which a
// peer no longer counts as responsive.
func (m *Machine) pingDue(p *peer) bool {
	if p.heardAt == 0 && m.now-p.sentAt >= m.retryEvery() && (!m.members.largeMesh() || p.sentAt == 0) {
		return true
	}
	every, last := m.pingEvery(), p.statAt
	switch {
	case m.now-max(last, p.sentAt) < every:
	case !m.members.fullMesh():
		every = clamp(m.t()/4, 20*Millisecond, 4*Second)
	case m.live.stillJoining(p, m.voter.startedAt):
		every = m.t()
	case m.members.largeMesh() && p.row.Shard != m.me.row.Shard && p.heardAt != 0 && !p.unserving() && (p.table == m.members.hash || m.now-m.comparedAt < every):
		every = m.t() / 3
		if p.row.ID.Less(m.self) {
			every += m.tickEvery() // p goes first, so that two pings do not cross
		}
		if m.lease.held && m.rec(p.row.Shard).Primary == m.members.incarnationOf(p) && m.now-p.statAt < 2*m.t() {
			last = p.ownAt // lease messages show that another primary is alive
		}
	}
	return m.now-max(last, p.sentAt) >= every
}
