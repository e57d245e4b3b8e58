package sentinel

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/resp"
)

// This file prevents the loss of writes in a failover whose old primary still runs. It reaches that primary over a probe, because
// CLIENT PAUSE WRITE blocks the command connection at its next hello.

// maxPause is the longest write pause that SENTINEL FAILOVER asks for. Each step of the failover may use half of its pause. The other
// half is for the next command to reach the primary.
const maxPause Millis = 10000

// probe is a short-lived connection to a primary that publishes nothing.
type probe struct {
	conn  *conn
	until Millis
}

// catchUp is the wait of SENTINEL FAILOVER for the writes that the primary has acknowledged.
type catchUp struct {
	probe    *conn
	asking   bool   // the primary has yet to report its offset under the pause
	paused   bool   // the primary has accepted the pause
	onlyOurs bool   // the primary has reported that no other client had paused it
	offset   uint64 // the primary's; 0 if unknown
	offsetAt Millis
	deadline Millis // of the current step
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

// beginCatchUp pauses the primary's writes and asks for its offset. An automatic failover does not, because its primary has stopped
// answering. The pause follows a first answer, so that a stopped server does not execute it later.
func (m *Machine) beginCatchUp(p *primary) {
	w := &p.catchUp
	*w = catchUp{}
	if !p.forced {
		return
	}
	w.asking, w.deadline = true, m.now+m.times.Ping
	w.probe = m.probe(p, m.times.Ping, func(c *conn, said report) {
		current := func() bool { return w.probe == c && w.asking && p.step == promoting }
		if !current() {
			m.close(c)
			return
		}
		w.offset, w.onlyOurs = said.written, said.unpaused
		// A pause blocks the health checks of all Sentinels. This one ends before they would replace the primary with a replica that is behind.
		m.pause(p, min(maxPause, p.downAfter*4/5), func(_ *Machine, _ *node, v resp.Value) {
			if current() {
				w.paused = v.Err() == nil
			}
		})
		m.send(c, &p.node, func(m *Machine, _ *node, v resp.Value) {
			if !current() || v.Err() != nil {
				return
			}
			w.asking, w.offset, w.offsetAt = false, parseReport(v.Text(), report{}).written, m.now
			if r := p.promoted; r.link.connected(ofReplica) {
				m.askInfo(&r.node)
			}
		}, "INFO")
	})
}

// pause starts or extends the primary's write pause, and keeps the probe open for as long.
func (m *Machine) pause(p *primary, length Millis, answer func(*Machine, *node, resp.Value)) {
	w := &p.catchUp
	i := slices.IndexFunc(m.probes, func(x probe) bool { return x.conn == w.probe })
	m.probes[i].until, w.deadline = m.now+length, m.now+length/2
	m.send(w.probe, &p.node, answer, "CLIENT", "PAUSE", itoa(int(length)), "WRITE")
}

func (m *Machine) isOpen(c *conn) bool { return c != nil && m.conns[c.id] != nil }

// awaitsCatchUp reports whether the promotion must wait. If the primary is not paused, the wait ends at the deadline.
func (m *Machine) awaitsCatchUp(p *primary) bool {
	w, r := &p.catchUp, p.promoted
	if w.paused {
		return w.asking || r.infoAt < w.offsetAt || r.said.offset < w.offset
	}
	awaitsPrimary := w.asking && m.isOpen(w.probe)
	return m.now < w.deadline && (awaitsPrimary || r.said.offset < w.offset)
}

// coverPromotion extends the pause once the replica has all writes. A failover by another Sentinel could lose none of them now.
func (m *Machine) coverPromotion(p *primary) {
	switch w := &p.catchUp; {
	case w.paused && m.isOpen(w.probe):
		m.pause(p, maxPause, nil)
	case p.forced && !w.paused:
		m.tell(Warning, "", "The primary of "+p.name+" has not accepted CLIENT PAUSE, so this failover can lose its latest writes")
	}
}

// abandonIfLate gives up a failover that might outlast its pause. No client has been told of the replica yet, so one that has
// already been promoted has no writes of its own, and is later corrected like any other.
func (m *Machine) abandonIfLate(p *primary) {
	if w := &p.catchUp; w.paused && m.now > w.deadline {
		m.tell(Warning, "", fmt.Sprintf("The primary of %s stays, because replica %s has not taken over during the write pause. "+
			"It was %d bytes behind", p.name, p.promoted.name, w.offset-min(w.offset, p.promoted.said.offset)))
		m.abandon(p, "-failover-abort-slave-timeout")
		p.triedAt = 0 // an automatic failover need not wait
	}
}

// cancelCatchUp resumes the writes of a primary that keeps its role. CLIENT UNPAUSE would also end another client's pause, so if
// there may be one, the Sentinel lets its own expire.
func (m *Machine) cancelCatchUp(p *primary) {
	if w := &p.catchUp; w.paused && w.onlyOurs && m.isOpen(w.probe) {
		m.send(w.probe, &p.node, nil, "CLIENT", "UNPAUSE")
	}
	p.catchUp = catchUp{}
}

// demote makes the old primary follow the promoted replica at once, so that it acknowledges no more writes. The commands are sent
// only after an answer: a stopped server would otherwise execute them at some later time, when they may be wrong.
func (m *Machine) demote(p *primary) {
	old, to, epoch, paused := p.addr, p.promoted.addr, p.configEpoch, p.catchUp.paused
	m.close(p.catchUp.probe)
	p.catchUp = catchUp{}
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
		if paused { // or the pause would hold up its replication
			m.send(c, &p.node, nil, "CLIENT", "UNPAUSE")
		}
		m.send(c, &p.node, func(m *Machine, _ *node, _ resp.Value) { m.close(c) }, "PING")
		m.tell(Notice, "+convert-to-slave", fmt.Sprintf("slave %s %s @ %s %s", m.replicaName(old), m.shown(old), p.name, m.shown(to)))
	})
}
