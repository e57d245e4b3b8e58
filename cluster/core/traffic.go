package core

import "github.com/sextantdb/sextant/bus"

// This file limits gossip traffic, which in a full mesh grows with the square of the node count.

// largeMeshRelays is how many pings relay second-hand news in a large mesh. The origin has told
// every node already, and table comparison repairs what was lost.
const largeMeshRelays = 2

// joinTimeout is the least time allowed for the first exchange with a new node. When dozens of
// nodes join at once, their handshakes can take longer than a short node timeout.
const joinTimeout = 15 * Second

// largeMesh reports whether the cluster is a full mesh of enough nodes for traffic to matter.
func (m *Machine) largeMesh() bool { return m.mesh && len(m.nodes) > m.cfg.MeshLimit/4 }

// resendEvery is how often a request to the voters is repeated. In a large mesh, fast repeats from
// every shard would keep overloaded voters from catching up.
func (m *Machine) resendEvery() Mono {
	if m.largeMesh() {
		return 3 * m.retryEvery()
	}
	return m.retryEvery()
}

// pingDue reports whether this node should ping p now. Every interval is below T/2, after which a
// peer no longer counts as responsive.
func (m *Machine) pingDue(p *peer) bool {
	if p.heardAt == 0 && m.now-p.sentAt >= m.retryEvery() && (!m.largeMesh() || p.sentAt == 0) {
		return true
	}
	every, last := m.pingEvery(), p.statAt
	switch {
	case m.now-max(last, p.sentAt) < every:
	case !m.mesh:
		every = clamp(m.t()/4, 20*Millisecond, 4*Second)
	case m.stillJoining(p):
		every = m.t()
	case m.largeMesh() && p.row.Shard != m.me.row.Shard && p.heardAt != 0 && !p.unserving() && (p.table == m.tableHash || m.now-m.comparedAt < every):
		every = m.t() / 3
		if p.row.ID.Less(m.self) {
			every += m.tickEvery() // p goes first, so that two pings do not cross
		}
		if m.lead.held && m.rec(p.row.Shard).Primary == m.incarnationOf(p) && m.now-p.statAt < 2*m.t() {
			last = p.ownAt // lease messages show that another primary is alive
		}
	}
	return m.now-max(last, p.sentAt) >= every
}

// carryPush fills a ping that goes to all peers at once. In a large mesh it holds only this node's own news.
func (m *Machine) carryPush(b *bus.Ping) {
	if !m.largeMesh() {
		m.carry(b, newsPerPush)
	}
	for i := range m.news {
		if m.news[i].unpushed && m.largeMesh() {
			m.write(b, m.news[i])
		}
		m.news[i].unpushed = false
	}
}

// announceSoon pushes news that this node originated. In a large mesh the news of one tick shares a message.
func (m *Machine) announceSoon(n news) {
	n.unpushed = true
	m.note(n, !m.largeMesh())
	if m.largeMesh() && m.pushAt == 0 {
		m.pushAt = m.now + m.tickEvery()
	}
}

// stillJoining reports whether p's silence is expected, because it was added to a large mesh moments ago.
func (m *Machine) stillJoining(p *peer) bool {
	return m.largeMesh() && p.heardAt == 0 && p.addedAt > m.vote.bootAt && m.now-p.addedAt < joinTimeout
}

// catchingUp reports whether silence says nothing about a peer yet, because this process has just
// resumed from a pause or was pinging at the pace of a longer timeout.
func (m *Machine) catchingUp() bool { return m.wokenAt != 0 && m.now-m.wokenAt < m.t()/4 }
