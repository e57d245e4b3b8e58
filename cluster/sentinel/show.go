package sentinel

import (
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// This file is what the machine tells about what it watches.

func itoa[T ~int | ~int64 | ~uint64](n T) string { return strconv.FormatInt(int64(n), 10) }

func integer(s string) (int64, bool) {
	n, err := strconv.ParseInt(s, 10, 64)
	return n, err == nil
}

// Names are the primaries that are watched.
func (m *Machine) Names() (names []string) {
	for _, p := range sorted(m.primaries) {
		names = append(names, p.name)
	}
	return names
}

// Address is where clients find a primary.
func (m *Machine) Address(name string) (host string, port int, ok bool) {
	p := m.primaries[name]
	if p == nil {
		return "", 0, false
	}
	a := p.current()
	return m.host(a), a.Port, true
}

// Primary describes a primary.
func (m *Machine) Primary(now Millis, name string) ([]Field, resp.Error) {
	p := m.primaries[name]
	if p == nil {
		return nil, resp.ErrNoSuchPrimary
	}
	m.now = now
	return m.fields(&p.node), ""
}

// Replicas describes those replicas of a primary that may be told of.
func (m *Machine) Replicas(now Millis, name string) (all [][]Field, err resp.Error) {
	p := m.primaries[name]
	if p == nil {
		return nil, resp.ErrNoSuchPrimary
	}
	m.now = now
	for _, r := range sorted(p.replicas) {
		if r.said.announced {
			all = append(all, m.fields(&r.node))
		}
	}
	return all, ""
}

// Peers describes the other Sentinels of a primary.
func (m *Machine) Peers(now Millis, name string) (all [][]Field, err resp.Error) {
	p := m.primaries[name]
	if p == nil {
		return nil, resp.ErrNoSuchPrimary
	}
	m.now = now
	for _, s := range sorted(p.peers) {
		all = append(all, m.fields(&s.node))
	}
	return all, ""
}

// flags are the states a node is in, in Redis' order.
func (m *Machine) flags(n *node) string {
	var flags []string
	add := func(is bool, name string) {
		if is {
			flags = append(flags, name)
		}
	}
	p, r, s := m.as(n)
	add(n.down, "s_down")
	add(p != nil && p.agreed, "o_down")
	flags = append(flags, kindNames[n.kind])
	add(!n.link.connected(n.kind), "disconnected")
	add(s != nil && s.saysDown, "master_down")
	add(p != nil && p.step != idle, "failover_in_progress")
	if r != nil {
		add(n.of.promoted == r, "promoted")
		add(r.turn == turnSent, "reconf_sent")
		add(r.turn == turnUnderWay, "reconf_inprog")
		add(r.turn == turnDone, "reconf_done")
	}
	add(p != nil && p.forced, "force_failover")
	add(n.killed, "script_kill_sent")
	add(p != nil && p.rebooting, "master_reboot")
	return strings.Join(flags, ",")
}

// as is the node as what it is; two of the three are nil.
func (m *Machine) as(n *node) (*primary, *replica, *peer) {
	switch n.kind {
	case ofPrimary:
		return n.of, nil, nil
	case ofReplica:
		return nil, n.of.replicas[n.name], nil
	}
	return nil, nil, n.of.peers[n.name]
}

// fields are what SENTINEL MASTER, REPLICAS and SENTINELS tell of a node, in Redis' order: clients go by places, too.
func (m *Machine) fields(n *node) (f []Field) {
	text := func(name, value string) { f = append(f, Field{name, value}) }
	number := func(name string, value int) { text(name, itoa(value)) }
	since := func(name string, at Millis) {
		if at != 0 {
			at = m.now - at
		}
		text(name, itoa(at))
	}
	p, r, s := m.as(n)
	text("name", n.name)
	text("ip", m.host(n.addr))
	number("port", n.addr.Port)
	text("runid", n.runID)
	text("flags", m.flags(n))
	waiting := 0
	if n.link.cmd != nil {
		waiting = len(n.link.cmd.waiting)
	}
	number("link-pending-commands", waiting)
	number("link-refcount", n.link.nodes)
	if p != nil && p.step != idle {
		text("failover-state", stepNames[p.step])
	}
	since("last-ping-sent", n.link.unanswered)
	since("last-ok-ping-reply", n.link.wellAt)
	since("last-ping-reply", n.link.answeredAt)
	if n.down {
		since("s-down-time", n.downSince)
	}
	if p != nil && p.agreed {
		since("o-down-time", p.agreedSince)
	}
	text("down-after-milliseconds", itoa(n.of.downAfter))
	if s != nil {
		since("last-hello-message", s.heardAt)
		leader := s.votedFor
		if leader == "" {
			leader = "?"
		}
		text("voted-leader", leader)
		text("voted-leader-epoch", itoa(s.votedEpoch))
		return f
	}
	since("info-refresh", n.infoAt)
	said := "master"
	if n.said.role == isReplica {
		said = "slave"
	}
	text("role-reported", said)
	since("role-reported-time", n.roleSince)
	if p != nil {
		text("config-epoch", itoa(p.configEpoch))
		number("num-slaves", len(p.replicas))
		number("num-other-sentinels", len(p.peers))
		number("quorum", p.quorum)
		text("failover-timeout", itoa(p.failoverTimeout))
		number("parallel-syncs", p.parallelSyncs)
		if p.notificationScript != "" {
			text("notification-script", p.notificationScript)
		}
		if p.clientReconfigScript != "" {
			text("client-reconfig-script", p.clientReconfigScript)
		}
		return f
	}
	text("master-link-down-time", itoa(r.said.lostFor))
	status, host := "err", r.said.follows.host
	if r.said.linked {
		status = "ok"
	}
	if host == "" {
		host = "?"
	}
	text("master-link-status", status)
	text("master-host", host)
	number("master-port", r.said.follows.port)
	number("slave-priority", r.said.priority)
	text("slave-repl-offset", itoa(r.said.offset))
	announced := 0
	if r.said.announced {
		announced = 1
	}
	number("replica-announced", announced)
	return f
}

// Info is the INFO of a server as it came last.
type Info struct {
	Age  Millis
	Text string // "" if none came yet
}

// Infos are those of a primary, first, and its replicas. It is nil for a name that is not watched.
func (m *Machine) Infos(now Millis, name string) (all []Info) {
	p := m.primaries[name]
	if p == nil {
		return nil
	}
	nodes := []*node{&p.node}
	for _, r := range sorted(p.replicas) {
		nodes = append(nodes, &r.node)
	}
	for _, n := range nodes {
		i := Info{Text: n.info}
		if n.infoAt != 0 {
			i.Age = now - n.infoAt
		}
		all = append(all, i)
	}
	return all
}

// Summary is what INFO tells of Sentinel mode.
type Summary struct {
	Tilted    bool
	TiltedFor Millis
	Running   int // scripts
	Scripts   int // with those that wait
	Simulate  Failure
	Primaries []PrimarySummary
}

// PrimarySummary is a primary in INFO.
type PrimarySummary struct {
	Name, Status, Host        string
	Port, Replicas, Sentinels int // this one is counted too

	UsableReplicas int  // connected and not down
	CanFailOver    bool // enough Sentinels are reachable to agree on a failover
	FailingOver    bool
}

// Summary returns it.
func (m *Machine) Summary(now Millis) Summary {
	s := Summary{Tilted: m.tilted, TiltedFor: now - m.tiltSince, Running: m.RunningScripts(), Scripts: len(m.scripts), Simulate: m.simulate}
	for _, p := range sorted(m.primaries) {
		status := "ok"
		if p.agreed {
			status = "odown"
		} else if p.down {
			status = "sdown"
		}
		_, noQuorum := m.Quorum(p.name)
		sum := PrimarySummary{
			Name: p.name, Status: status, Host: m.host(p.addr), Port: p.addr.Port, Replicas: len(p.replicas), Sentinels: len(p.peers) + 1,
			CanFailOver: noQuorum == "", FailingOver: p.step != idle,
		}
		for _, r := range p.replicas {
			if !r.down && r.link.connected(r.kind) {
				sum.UsableReplicas++
			}
		}
		s.Primaries = append(s.Primaries, sum)
	}
	return s
}
