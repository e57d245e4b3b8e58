package sentinel

import (
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// role is what a server says it is.
type role uint8

const (
	unsaid role = iota
	isPrimary
	isReplica
)

// report is what INFO tells about replication.
type report struct {
	runID     string
	role      role
	replicas  []hostPort // of a primary
	lostFor   Millis     // since a replica lost its primary, 0: it has it
	follows   hostPort
	linked    bool // to whom it follows
	priority  int
	offset    uint64
	written   uint64 // of a primary: its replication offset
	unpaused  bool   // false if it does not say
	announced bool   // others may be told of it
}

type hostPort struct {
	host string
	port int
}

// parseReport reads INFO. What it does not say is as before.
func parseReport(info string, before report) report {
	r := before
	r.replicas, r.lostFor, r.role = nil, 0, unsaid
	for line := range strings.Lines(info) {
		name, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), ":")
		if !ok {
			continue
		}
		number := func() int { n, _ := strconv.Atoi(value); return n }
		switch name {
		case "run_id":
			r.runID = value
		case "role":
			r.role = map[string]role{"master": isPrimary, "slave": isReplica}[value]
		case "master_link_down_since_seconds":
			r.lostFor = Millis(number()) * 1000
		case "master_host":
			r.follows.host = value
		case "master_port":
			r.follows.port = number()
		case "master_link_status":
			r.linked = value == "up"
		case "slave_priority":
			r.priority = number()
		case "slave_repl_offset":
			r.offset, _ = strconv.ParseUint(value, 10, 64)
		case "master_repl_offset":
			r.written, _ = strconv.ParseUint(value, 10, 64)
		case "paused_actions":
			r.unpaused = value == "none"
		case "replica_announced":
			r.announced = number() != 0
		default:
			if index, is := strings.CutPrefix(name, "slave"); is && index != "" && strings.Trim(index, "0123456789") == "" {
				r.replicas = append(r.replicas, parseReplica(value))
			}
		}
	}
	return r
}

// parseReplica reads "ip=127.0.0.1,port=6380,state=online,…", or "127.0.0.1,6380,online" of servers older than 2.8.
func parseReplica(value string) (at hostPort) {
	words := strings.Split(value, ",")
	if !strings.Contains(value, "ip=") && len(words) > 1 {
		at.host = words[0]
		at.port, _ = strconv.Atoi(words[1])
		return at
	}
	for _, word := range words {
		switch name, text, _ := strings.Cut(word, "="); name {
		case "ip":
			at.host = text
		case "port":
			at.port, _ = strconv.Atoi(text)
		}
	}
	return at
}

// informed is the answer to INFO.
func (m *Machine) informed(n *node, v resp.Value) {
	n.asking = nil
	if v.Err() != nil {
		return
	}
	n.info, n.infoAt = v.Text(), m.now
	before := n.said
	n.said = parseReport(n.info, before)
	if n.said.role == unsaid {
		n.said.role = before.role // it may not tell us everything
	}
	m.noteIdentity(n, before)
	if n.kind == ofPrimary {
		m.discover(n.of)
	}
	m.noteRole(n, before)
	if m.tilted || n.kind != ofReplica {
		return // a primary that says it is a replica counts as down after a while; see judge
	}
	r := n.of.replicas[n.name]
	if n.said.role == isPrimary {
		m.foundPrimary(r)
	} else {
		m.foundReplica(r)
	}
}

// noteIdentity notices that the server was started anew.
func (m *Machine) noteIdentity(n *node, before report) {
	if n.runID != "" && n.said.runID != n.runID {
		m.tellOf(n, Notice, "+reboot", "")
		if n.kind == ofPrimary && n.of.rebootDownAfter != 0 {
			n.of.rebooting, n.of.rebootSince = true, m.now
		}
	}
	n.runID = n.said.runID
	if n.said.role == isReplica && n.said.follows != before.follows {
		n.followsSince = m.now
	}
}

// discover adds the replicas that a primary has.
func (m *Machine) discover(p *primary) {
	for _, at := range p.said.replicas {
		if !validPort(at.port) || at.port == 0 {
			continue
		}
		a, ok := m.resolve(at.host, at.port)
		if !ok || p.replicas[m.replicaName(a)] != nil {
			continue
		}
		m.tellOf(&m.addReplica(p, a).node, Notice, "+slave", "")
		m.save()
	}
}

func (m *Machine) replicaName(a Addr) string { return join(m.host(a), a.Port) }

func (m *Machine) addReplica(p *primary, a Addr) *replica {
	r := &replica{node: node{
		kind: ofReplica, name: m.replicaName(a), addr: a, of: p, link: m.newLink(),
		said: report{role: isReplica, priority: 100, announced: true}, roleSince: m.now, followsSince: m.now,
	}}
	p.replicas[r.name] = r
	return r
}

// noteRole notices that the server says it is something else than before.
func (m *Machine) noteRole(n *node, before report) {
	if n.said.role == before.role {
		return
	}
	n.roleSince = m.now
	name, expected := "master", n.kind == ofPrimary
	if n.said.role == isReplica {
		name, expected = "slave", !expected
		n.followsSince = m.now
	}
	channel := "-role-change"
	if expected {
		channel = "+role-change"
	}
	m.tellOf(n, Verbose, channel, " new reported role is "+name)
}

// foundPrimary has a replica that says it is a primary: the one we promote, or one that does not know better.
func (m *Machine) foundPrimary(r *replica) {
	p := r.of
	if p.promoted == r {
		m.abandonIfLate(p)
		if p.step == awaitingPromotion {
			m.takeOver(p)
		}
		return
	}
	// It may be that another Sentinel promotes it just now, and has not had the time to say so.
	patience := 4 * m.times.Publish
	if m.sane(p) && !r.troubledWithin(m.now, patience) && m.now-r.roleSince > patience {
		m.correct(r, "+convert-to-slave")
	}
}

// minCorrectionInterval keeps the INFO that follows a refused correction from causing the next one at once.
const minCorrectionInterval Millis = 500

// correct makes a misconfigured replica follow its primary.
func (m *Machine) correct(r *replica, event string) {
	if m.now-r.correctedAt >= minCorrectionInterval && m.follow(&r.node, r.of.addr) {
		r.correctedAt = m.now
		m.tellOf(&r.node, Notice, event, "")
	}
}

// foundReplica has a replica that is one. It may follow the wrong server, or have made a step towards a new primary.
func (m *Machine) foundReplica(r *replica) {
	p := r.of
	if !m.is(p.addr, r.said.follows.host, r.said.follows.port) {
		patience := p.failoverTimeout
		if m.sane(p) && !r.troubledWithin(m.now, patience) && m.now-r.followsSince > patience {
			m.correct(r, "+fix-slave-config")
		}
	}
	if p.promoted == r && p.step == promoting {
		m.failOver(p)
	}
	if r.turn == turnSent && p.promoted != nil && m.is(p.promoted.addr, r.said.follows.host, r.said.follows.port) {
		r.turn = turnUnderWay
		m.tellOf(&r.node, Notice, "+slave-reconf-inprog", "")
	}
	if r.turn == turnUnderWay && r.said.linked {
		r.turn = turnDone
		m.tellOf(&r.node, Notice, "+slave-reconf-done", "")
	}
}

// sane reports whether a primary is one without doubt, so that others may be told to follow it.
func (m *Machine) sane(p *primary) bool {
	return p.said.role == isPrimary && !p.down && !p.agreed && p.infoAt != 0 && m.now-p.infoAt < 2*m.times.Info
}

// troubledWithin reports whether a node went down less than so long ago.
func (n *node) troubledWithin(now, patience Millis) bool {
	return n.downSince != 0 && now-n.downSince <= patience
}

// follow has a server follow another, or with a zero address nobody. It writes that into its file and drops its clients, so that they
// ask who the primary is. All happens or nothing does. It is false when the server is not connected.
func (m *Machine) follow(n *node, to Addr) bool {
	c := n.link.cmd
	if !n.link.connected(n.kind) {
		return false
	}
	m.sendFollow(c, n, to)
	m.askInfo(n) // which shows whether it has
	return true
}

func (m *Machine) sendFollow(c *conn, n *node, to Addr) {
	host, port := "NO", "ONE"
	if to.Port != 0 {
		host, port = m.host(to), strconv.Itoa(to.Port)
	}
	m.send(c, n, nil, "MULTI")
	m.send(c, n, nil, "SLAVEOF", host, port)
	m.send(c, n, nil, "CONFIG", "REWRITE")
	m.send(c, n, nil, "CLIENT", "KILL", "TYPE", "normal")
	m.send(c, n, nil, "CLIENT", "KILL", "TYPE", "pubsub")
	m.send(c, n, nil, "EXEC")
}
