package sentinel

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/resp"
)

// This file limits the loss of writes in a failover whose old primary still runs. It reaches that primary over a probe, because
// CLIENT PAUSE WRITE blocks the command connection at its next hello.

// maxCatchUp bounds the wait of SENTINEL FAILOVER for the selected replica.
const maxCatchUp Millis = 5000

// probe is a short-lived connection to a primary that publishes nothing.
type probe struct {
	conn  *conn
	until Millis
}

// catchUp is the wait of SENTINEL FAILOVER for the writes that the primary has already acknowledged.
type catchUp struct {
	asking *conn  // the probe, until the primary has answered
	offset uint64 // the primary's; 0 if unknown
}

// probe sends INFO to p's present address, and calls answer if the server reports within wait that it is a primary.
// The connection is closed when wait has passed.
func (m *Machine) probe(p *primary, wait Millis, answer func(*conn, report)) *conn {
	if p.addr.IP == "" {
		return nil
	}
	c := m.dial(&p.node, "probe")
	until := m.now + wait
	m.probes = append(m.probes, probe{c, until})
	m.send(c, &p.node, func(m *Machine, _ *node, v resp.Value) {
		if said := parseReport(v.Text(), report{}); said.role == isPrimary && m.now < until {
			answer(c, said)
		} else {
			m.close(c)
		}
	}, "INFO")
	return c
}

func (m *Machine) expireProbes() {
	m.probes = slices.DeleteFunc(m.probes, func(x probe) bool {
		if m.now >= x.until {
			m.close(x.conn)
		}
		return m.conns[x.conn.id] == nil
	})
}

// beginCatchUp asks the primary for its offset. An automatic failover does not, because its primary has stopped answering.
func (m *Machine) beginCatchUp(p *primary) {
	p.catchUp = (catchUp{})
	if !p.forced {
		return
	}
	p.catchUp.asking = m.probe(p, m.times.Ping, func(c *conn, said report) {
		m.close(c)
		if p.catchUp.asking == c {
			p.catchUp = catchUp{offset: said.written}
			m.failOver(p)
		}
	})
}

// awaitsCatchUp reports whether the promotion must wait. It ends the wait if the replica takes too long.
func (m *Machine) awaitsCatchUp(p *primary) bool {
	w, r := &p.catchUp, p.promoted
	switch {
	case w.asking != nil && m.conns[w.asking.id] != nil:
		return true
	case r.said.offset >= w.offset:
		return false
	case m.now-p.stepSince < min(maxCatchUp, p.failoverTimeout):
		return true
	}
	m.tell(Warning, "", fmt.Sprintf("Promoting replica %s although it is %d bytes behind its primary", r.name, w.offset-r.said.offset))
	*w = catchUp{}
	return false
}

// demote makes the old primary follow the promoted replica at once, so that it acknowledges no more writes. The commands are sent
// only after an answer: a stopped server would otherwise execute them at some later time, when they may be wrong.
func (m *Machine) demote(p *primary) {
	old, to, epoch := p.addr, p.promoted.addr, p.configEpoch
	m.probe(p, m.times.Reconf, func(c *conn, _ report) {
		if p.configEpoch != epoch || !p.current().same(to) {
			m.close(c)
			return
		}
		// The hellos go first: the demotion disconnects the clients, which then ask any Sentinel for the primary.
		for _, s := range sorted(p.peers) {
			m.inquire(&s.node)
		}
		m.sendFollow(c, &p.node, to)
		m.send(c, &p.node, func(m *Machine, _ *node, _ resp.Value) { m.close(c) }, "PING")
		m.tell(Notice, "+convert-to-slave", fmt.Sprintf("slave %s %s @ %s %s", m.replicaName(old), m.shown(old), p.name, m.shown(to)))
	})
}
