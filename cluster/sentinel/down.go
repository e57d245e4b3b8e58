package sentinel

import (
	"fmt"
	"strconv"

	"github.com/sextantdb/sextant/resp"
)

// judge decides whether a node is down, as far as this Sentinel can see ("subjectively"). A connection over which nothing comes is
// replaced before that: it may be the connection that is broken.
func (m *Machine) judge(n *node) {
	l := n.link
	old := func(c *conn) bool { return c != nil && c.up && m.now-c.since > m.times.Reconnect }
	if half := n.of.downAfter / 2; old(l.cmd) && l.unanswered != 0 && m.now-l.unanswered > half && m.now-l.answeredAt > half {
		m.close(l.cmd)
	}
	if old(l.sub) && m.now-l.sub.heardAt > 3*m.times.Publish { // we hear at least ourselves
		m.close(l.sub)
	}

	if n.addr.IP == "" && m.cfg.Resolving != nil && m.cfg.Resolving(n.addr.Host) { // the node has not been tried yet
		l.unanswered = m.now
	}
	down := m.silence(n.link) > n.of.downAfter
	if n.kind == ofPrimary {
		// Nobody can write to a primary that says it is a replica. Two INFOs must have said so.
		down = down || n.said.role == isReplica && m.now-n.roleSince > n.of.downAfter+2*m.times.Info ||
			n.of.rebooting && m.now-n.of.rebootSince > n.of.rebootDownAfter
	}
	switch {
	case down && !n.down:
		n.down, n.downSince = true, m.now
		m.tellOf(n, Warning, "+sdown", "")
	case !down && n.down:
		n.down, n.killed = false, false
		m.tellOf(n, Warning, "-sdown", "")
	}
}

// countReports decides whether enough Sentinels say that a primary is down ("objectively"). That is a weak agreement: what they
// said is up to five ask periods old. It is enough to begin with, since the vote of a majority decides who acts.
func (m *Machine) countReports(p *primary) {
	reports := 0
	if p.down {
		reports = 1
		for _, s := range p.peers {
			if s.saysDown {
				reports++
			}
		}
	}
	switch agreed := p.down && reports >= p.quorum; {
	case agreed && !p.agreed:
		p.agreed, p.agreedSince = true, m.now
		m.tellOf(&p.node, Warning, "+odown", fmt.Sprintf(" #quorum %d/%d", reports, p.quorum))
	case !agreed && p.agreed:
		p.agreed = false
		m.tellOf(&p.node, Warning, "-odown", "")
	}
}

// askPeers asks the other Sentinels whether they find the primary down too, if we do, and for their votes when we want to lead a
// failover. At once: without regard to when they were asked last.
func (m *Machine) askPeers(p *primary, atOnce bool) {
	candidate := "*"
	if p.step != idle {
		candidate = m.id
	}
	for _, s := range sorted(p.peers) {
		age := m.now - s.answeredAt
		if age > 5*m.times.Ask {
			s.saysDown, s.votedFor = false, ""
		}
		c := s.link.cmd
		if !p.down || !s.link.connected(ofPeer) || !atOnce && (age < m.times.Ask || s.questioned == c) {
			continue
		}
		s.questioned = c
		m.send(c, &s.node, (*Machine).toldOfPrimary, "SENTINEL", "is-master-down-by-addr", m.host(p.addr), strconv.Itoa(p.addr.Port),
			strconv.FormatUint(m.epoch, 10), candidate)
	}
}

// toldOfPrimary is the answer: whether he finds the primary down, whom he voted for, "*" for nobody, and in which epoch.
func (m *Machine) toldOfPrimary(n *node, v resp.Value) {
	s := n.of.peers[n.name]
	s.questioned = nil
	if len(v.Elems) != 3 {
		return
	}
	s.answeredAt = m.now
	s.saysDown = v.Elems[0].Int == 1
	if leader, epoch := v.Elems[1].Text(), uint64(v.Elems[2].Int); leader != "*" {
		if epoch != s.votedEpoch {
			m.tell(Notice, "", fmt.Sprintf("%s voted for %s %d", s.name, leader, epoch))
		}
		s.votedFor, s.votedEpoch = leader, epoch
	}
}
