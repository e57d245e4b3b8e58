package sentinel

import (
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// link is how a node is reached: a connection for commands and, unless it is a Sentinel, one that listens to the hellos
// published there.
type link struct {
	nodes  int // that share it: one Sentinel that watches several primaries is one link
	cmd    *conn
	sub    *conn
	dialed Millis // the last attempt

	// unanswered is since when the node has not answered well: the first PING without a good answer, or the end of the connection.
	// 0: it has. A link begins with it, so that a node that can never be reached is down at last. It is not counted from the last
	// good answer: whoever comes back in less than down-after-milliseconds was not down.
	unanswered Millis
	pinged     Millis
	wellAt     Millis // the last good answer
	answeredAt Millis // the last answer, however bad
}

// conn is one connection.
type conn struct {
	id      ConnID
	link    *link
	up      bool
	since   Millis // up
	heardAt Millis // the last message, of one that listens
	local   string // our address as the other end sees it
	waiting []request
}

// request is a command whose answer is to come. answer may be nil.
type request struct {
	of     *node
	answer func(*Machine, *node, resp.Value)
}

// maxWaiting is how many requests wait for answers over one connection, for each node that shares it, before no more are sent.
const maxWaiting = 100

func (m *Machine) newLink() *link {
	return &link{nodes: 1, unanswered: m.now, wellAt: m.now, answeredAt: m.now}
}

// connected reports whether all connections stand that the kind needs.
func (l *link) connected(k kind) bool {
	return l.cmd != nil && l.cmd.up && (k == ofPeer || l.sub != nil && l.sub.up)
}

// silence is for how long nothing good was heard of the node.
func (m *Machine) silence(l *link) Millis {
	if l.unanswered == 0 {
		return 0
	}
	return m.now - l.unanswered
}

// connect opens the connections that are missing. A node that is gone is tried several times before it counts as down.
func (m *Machine) connect(n *node) {
	l := n.link
	pause := m.times.Ping
	if l.cmd == nil && !m.dispensable(n) {
		pause = m.pingEvery(n) / 4
	}
	if l.cmd != nil && (n.kind == ofPeer || l.sub != nil) || n.addr.Port == 0 || l.dialed != 0 && m.now-l.dialed < pause {
		return
	}
	l.dialed = m.now
	if l.cmd == nil && m.globals.resolveHostnames { // it may have come back at another address
		if a, ok := m.resolve(n.addr.Host, n.addr.Port); ok {
			n.addr = a
		}
	}
	if n.addr.IP == "" {
		return
	}
	if l.cmd == nil {
		l.cmd = m.dial(n, "cmd")
		if m.dispensable(n) { // the second connection follows its first reply
			return
		}
	}
	if n.kind != ofPeer && l.sub == nil {
		l.sub = m.dial(n, "pubsub")
		m.send(l.sub, n, (*Machine).subscribed, "SUBSCRIBE", HelloChannel)
	}
}

// dispensable reports whether n is a replica that is down while no failover is near. A Sentinel never forgets a replica, so it may
// have hundreds of those, and dials them only once in a ping period.
func (m *Machine) dispensable(n *node) bool {
	p := n.of
	primaryAnswers := !p.down && m.silence(p.link) <= m.pingEvery(n)/4
	return n.kind == ofReplica && n.down && primaryAnswers && p.step == idle
}

// dial opens a connection and says who we are; purpose stands in CLIENT LIST there.
func (m *Machine) dial(n *node, purpose string) *conn {
	m.lastConn++
	c := &conn{id: m.lastConn, link: n.link}
	m.conns[c.id] = c
	m.out.Wires = append(m.out.Wires, Wire{Conn: c.id, Addr: join(n.addr.IP, n.addr.Port)})
	m.authenticate(n, c)
	m.send(c, n, nil, "CLIENT", "SETNAME", "sentinel-"+m.id[:8]+"-"+purpose)
	return c
}

// authenticate sends AUTH if there is a password. Its answer does not matter: where none is needed AUTH fails, and where it is
// wrong everything behind it does.
func (m *Machine) authenticate(n *node, c *conn) {
	user, password := n.of.authUser, n.of.authPass
	if n.kind == ofPeer {
		user, password = m.globals.sentinelUser, m.globals.sentinelPass
		if password == "" {
			user, password = "", m.cfg.Password
		}
	}
	switch {
	case password == "":
	case user == "":
		m.send(c, n, nil, "AUTH", password)
	default:
		m.send(c, n, nil, "AUTH", user, password)
	}
}

// send sends a command, under the name it has there.
func (m *Machine) send(c *conn, n *node, answer func(*Machine, *node, resp.Value), argv ...string) {
	if name := n.of.renamed[strings.ToLower(argv[0])]; name != "" {
		argv[0] = name
	}
	m.out.Wires = append(m.out.Wires, Wire{Conn: c.id, Argv: argv})
	c.waiting = append(c.waiting, request{n, answer})
}

// close ends a connection, if there is one.
func (m *Machine) close(c *conn) {
	if c == nil || m.conns[c.id] == nil {
		return
	}
	m.out.Wires = append(m.out.Wires, Wire{Conn: c.id})
	m.forget(c)
}

func (m *Machine) forget(c *conn) {
	delete(m.conns, c.id)
	if c.link.cmd == c {
		c.link.cmd = nil
		if c.link.unanswered == 0 {
			c.link.unanswered = m.now
		}
	}
	if c.link.sub == c {
		c.link.sub = nil
	}
}

// hangUp closes both connections of a node.
func (m *Machine) hangUp(l *link) {
	m.close(l.cmd)
	m.close(l.sub)
}

// drop ends what belongs to a node that is not watched any more.
func (m *Machine) drop(n *node) {
	n.gone = true
	if n.link.nodes--; n.link.nodes == 0 {
		m.hangUp(n.link)
	}
}

// Opened says that a connection stands. local is the IP address it has at this end.
func (m *Machine) Opened(now Millis, id ConnID, local string) {
	c := m.conns[id]
	if c == nil {
		return
	}
	m.now = now
	c.up, c.since, c.heardAt, c.local = true, now, now, local
}

// Lost says that a connection could not be opened or has ended.
func (m *Machine) Lost(now Millis, id ConnID, why string) {
	c := m.conns[id]
	if c == nil {
		return
	}
	m.now = now
	if len(c.waiting) > 0 && !c.waiting[0].of.gone {
		channel := "-cmd-link-reconnection"
		if c == c.link.sub {
			channel = "-pubsub-link-reconnection"
		}
		m.tellOf(c.waiting[0].of, Debug, channel, " #"+why)
	}
	m.forget(c)
}

// Received says what came over a connection: answers in the order of the commands, or a message.
func (m *Machine) Received(now Millis, id ConnID, v resp.Value) {
	c := m.conns[id]
	if c == nil {
		return
	}
	m.now = now
	if c == c.link.sub && len(c.waiting) == 0 {
		c.heardAt = now
		if len(v.Elems) == 3 && v.Elems[0].Text() == "message" {
			m.hear(v.Elems[2].Text())
		}
		return
	}
	if len(c.waiting) == 0 {
		m.close(c) // it does not speak our language
		return
	}
	r := c.waiting[0]
	c.waiting = c.waiting[1:]
	if r.answer != nil && !r.of.gone {
		r.answer(m, r.of, v)
	}
}

// subscribed is the answer to SUBSCRIBE. A connection that may not listen is of no use.
func (m *Machine) subscribed(n *node, v resp.Value) {
	if v.Err() != nil {
		m.close(n.link.sub)
	}
}

// inquire sends what is due: INFO to servers, PING and hellos to everyone.
func (m *Machine) inquire(n *node) {
	l := n.link
	if l.cmd == nil || !l.cmd.up || len(l.cmd.waiting) >= maxWaiting*l.nodes {
		return
	}
	if m.now-l.answeredAt > m.pingEvery(n) && m.now-l.pinged > m.pingEvery(n)/2 || l.pinged < l.cmd.since {
		m.ping(n)
	}
	if !l.connected(n.kind) {
		return
	}
	if n.kind != ofPeer && n.asking != l.cmd && (n.infoAt == 0 || m.now-n.infoAt > m.infoEvery(n)) {
		m.askInfo(n)
	}
	if n.greeting != l.cmd && m.now > n.helloAt {
		m.greet(n)
	}
}

func (m *Machine) askInfo(n *node) {
	n.asking = n.link.cmd
	m.send(n.link.cmd, n, (*Machine).informed, "INFO")
}

func (m *Machine) pingEvery(n *node) Millis { return min(m.times.Ping, n.of.downAfter) }

// infoEvery is how old a server's INFO may get. Replicas are looked at more closely while their primary is down, or when they say
// that they have lost it or are one themselves: someone may promote one, and how long they have been without it decides whom.
// Who was just told to change says so in his INFO only, and a failover waits for that.
func (m *Machine) infoEvery(n *node) Millis {
	if n.kind != ofReplica {
		return m.times.Info
	}
	r := n.of.replicas[n.name]
	switch {
	case n.of.step <= awaitingPromotion && n.of.promoted == r, r.turn == turnSent, r.turn == turnUnderWay:
		return min(m.times.Info, 100)
	case n.of.agreed, n.of.step != idle, n.said.lostFor != 0, n.said.role == isPrimary:
		return min(m.times.Info, 1000)
	}
	return m.times.Info
}

func (m *Machine) ping(n *node) {
	l := n.link
	l.pinged = m.now
	if l.unanswered == 0 {
		l.unanswered = m.now
	}
	m.send(l.cmd, n, (*Machine).ponged, "PING")
}

// ponged is the answer to PING. A server that loads, or that misses its primary, is there.
func (m *Machine) ponged(n *node, v resp.Value) {
	l, text := n.link, v.Text()
	l.answeredAt = m.now
	well := false
	for _, good := range []string{"PONG", "LOADING", "MASTERDOWN"} {
		well = well || strings.HasPrefix(text, good)
	}
	switch {
	case well:
		l.wellAt, l.unanswered = m.now, 0
		if n.kind == ofReplica && n.down && l.sub == nil {
			l.dialed = 0
		}
		if strings.HasPrefix(text, "PONG") && n.kind == ofPrimary {
			n.of.rebooting = false
		}
	case strings.HasPrefix(text, "BUSY") && n.down && !n.killed:
		n.killed = true
		m.send(l.cmd, n, nil, "SCRIPT", "KILL")
	}
}
