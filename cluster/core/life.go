package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// One node, one process. A directory can be copied and started twice, and an old state file can
// be put back: then two processes have one name, one seat among the voters and one place in a
// shard's set. Quorums mean nothing while both speak: each of two majorities may have one of them
// in the doubled seat. So everyone must agree on which process the node is.
//
// Every start draws a life, greater than those before (Header.Boot; the count of starts stands
// above a drawn number, for copies are numbered alike), and each version of a row names the life
// that made it. The newest life is the node: its rows replace those of others, whatever their
// versions, so that all who gossip learn of it within moments; nothing that an older life says is
// listened to, but it is told (Older). It then stops: it serves nothing, votes for nothing,
// proposes nothing and closes its connections, so that others find the newer process at the
// address that its row names.
//
// A process announces its life only after a probation (probation.go).
//
// The newest may have ended: the copy was only tried out, or the state file came from a backup. So
// an older life asks, again and again, whether others still hear the newer one. An elector that
// has not heard it for T says so, and promises by that not to listen to it for another T. With that
// promise from a majority of the other electors the newer life, whose own word in its doubled seat
// counts once, has no majority while the older one goes on under a life greater than
// both, disowning what was: as a new incarnation, since the other may have acknowledged writes in its name (R10), and
// without the voter's memory, since the other may have voted (change.go gives it its seat anew).
// The newest one does the same when it is told that an older one went on after its start: that
// one was more than its memory. Only who has heard the newest one itself, and then an older one, may tell it so (Older.Twin): what
// one node says comes in the order in which its processes lived (bus/link). News of a start come from others as well, and may
// overtake the last words of the process before it, which are read late by a node that was stopped, or sent again by the kernel
// when a packet was lost. What the dead one is then told finds the newest one at its address, and means nothing to it.
//
// A start is always newer than what its state file knows of, also of other processes. One whose file is older than what others have heard
// of the node (its starts are counted there, and its incarnations) is told the same, whether or not it ever meets the other process.
//
// What is left: two processes may both serve from the moment the second one is heard by a majority
// until the first one hears of it, at most for what is left of its lease. When the doubled node is a
// voter and a partition leaves one of the two on each side, both sides may have majorities for as
// long as it lasts, and nobody could tell them so. A voter that is alone in its set is a majority by itself, also when it hears nobody: of
// its two processes each goes on until it hears of the other one, and what both had decided meanwhile under one number is settled then
// (prevails).
//
// # The seat of a doubled voter
//
// A voter's memory that is given up comes back from a majority of the set without it. A voter that is alone, as in a cluster of two
// nodes, has none, nor has one of two. It takes the memory from all nodes together instead (voter.rebuild). That is as good, because
//
//   - what the other process promised or accepted matters only through those whom it told, and to those it speaks no more: every node
//     that is known has told that its table equals mine, and in mine stands my new life;
//   - so what they know by then of its decisions is all that they will ever know, and I know it too. As long as I take no seat there is no
//     majority, and nothing new is decided;
//   - votes that it gave count in its version of the set only, and I vote in the next one (R11); the leases that it gave to others have
//     run out when I do, T after that was installed (R9).
//
// A node that is away may know more, and is waited for: it must come back, or be forgotten (CLUSTER FORGET) by an operator who knows that it
// will not. What nobody but the other process knew is lost with it, as are the writes that only it had: that is so of every doubled node.

// superseded is what an older life knows and does. Only life and inc are durable.
type superseded struct {
	life   uint64 // the newest that was told of; 0: this process is the node
	inc    uint64
	asking bool
	askAt  Mono
	sentAt Mono
	rounds int          // of asking, during probation
	gone   []bus.NodeID // who promised not to listen to the newer life
}

// olderReason is what clients and operators are told of a process that is not the node.
const olderReason = "another process runs under this node's id"

// maxLife bounds lives so that a greater one can always be drawn.
const maxLife = 1 << 63

// newest is the newest life of p that is known: no older one is listened to.
func (p *peer) newest() uint64 { return max(p.boot, p.row.Life, p.askedBootID) }

// heardOlder: a life of p that is over, or should be, has spoken. Only one that asks is promised anything: another one may be gone,
// and the promise would keep the newest one out for nothing.
func (m *Machine) heardOlder(p *peer, msg *bus.Msg) {
	ask, _ := msg.Body.(*bus.Older)
	if msg.Boot < p.boot && !p.twin {
		p.twin, p.twinUpTo = true, max(p.row.Inc, p.statInc)
		m.event(EvTwin, p.row.ID, 0, "ignoring an older process that also uses node ID %s. Check whether its data directory was copied", p.row.ID.Short())
	}
	m.dropped(p.row.ID, "sent before the sender's last restart")
	if m.now-p.olderSentAt < m.tickEvery() || !m.rules.sharesBootIDs() {
		return
	}
	p.olderSentAt = m.now
	b := &bus.Older{Life: p.newest(), Inc: max(p.row.Inc, p.statInc), Gone: ask != nil && ask.Ask && m.live.silent(p) > m.t()}
	if b.Gone {
		p.deafTo, p.deafEnd = b.Life, m.now+m.t()
	}
	m.send(p.row.ID, b)
}

// tellLife has the other voters hear at once of a new life of p, when the old one was well a moment
// ago: it may live on, and one of them may hear only that one.
func (m *Machine) tellLife(p *peer) {
	if !slices.Contains(m.voters, m.self) || m.live.silent(p) > m.t() {
		return
	}
	b := &bus.Ping{Reply: true, Stat: m.stat(), Rows: []bus.Row{p.row}}
	for _, v := range m.voters {
		if v != m.self && v != p.row.ID {
			m.send(v, b)
		}
	}
}

// supersede: a newer process of this node is known.
func (m *Machine) supersede(life, inc uint64) {
	s := &m.newer
	s.inc = max(s.inc, inc)
	if life <= max(s.life, m.life) || life >= maxLife || !m.rules.sharesBootIDs() {
		return
	}
	if s.life != 0 {
		s.life = life
		return
	}
	m.standDown(life, inc)
}

// standDown stops acting as the node, in favour of the process with the given life.
func (m *Machine) standDown(life, inc uint64) {
	m.newer.life, m.newer.inc = life, max(m.newer.inc, inc)
	m.event(EvTwin, m.self, 0, "the cluster knows another process with this node's ID (boot ID %x; this process has %x). The data directory was copied, or an old "+
		"nodes.conf was restored. Refusing requests until the other process is gone; stop one of the two", life, m.life)
	m.refuse("older-life", olderReason)
	m.save("self")
	m.departure.endHandover("another process uses this node's ID")
	m.prop.newVersion()
	m.change.request.answer(&m.output, "ERR "+olderReason)
	m.form.request.answer(&m.output, "ERR "+olderReason)
	m.rest()
	m.viewDirty, m.owners.stale = true, true
}

// rest lets go of all connections, so that others find the other process, and asks again later.
func (m *Machine) rest() {
	s := &m.newer
	s.asking, s.gone = false, nil
	s.askAt = m.now + m.t()/2 + m.rng.upTo(m.t()/4)
	if m.probation.active { // each round interrupts the connections of a healthy node
		s.askAt += Mono(min(s.rounds, 2)) * m.t()
		s.rounds++
	}
	m.effects.HangUp, m.peersDirt = true, true
}

// tickOlder asks whether the newer life is still heard.
func (m *Machine) tickOlder() {
	s := &m.newer
	switch {
	case m.now < s.askAt:
	case !s.asking:
		s.asking, s.sentAt = true, 0
		m.peersDirt = true
		fallthrough
	case m.now-s.sentAt >= m.retryEvery():
		if m.isOlder() && m.now-s.askAt > m.t()/2 { // promises hold for T, and it is their clock that counts
			m.rest()
			return
		}
		if m.isOlder() && m.newerIsGone() { // checked a round later, so that a node that still hears it can object
			m.succeed()
			return
		}
		s.sentAt = m.now
		m.live.chooseNeighbors(m.form.founds)
		for _, p := range m.members.nodes {
			if p != m.me && (p.pinging || p.linked) {
				m.probe(p)
			}
		}
	}
}

// onOlder hears that another life of this node is the newest one.
func (m *Machine) onOlder(p *peer, b *bus.Older) {
	if b.Probe && !m.isOlder() {
		if m.probation.active {
			m.onProbeAnswer(p, b)
		}
		return
	}
	m.supersede(b.Life, b.Inc)
	s := &m.newer
	if b.Twin && !b.Probe && b.Life == m.life && !m.isOlder() && !m.disowned {
		m.disowned = true
		m.event(EvTwin, m.self, 0, "another process has used this node's ID. The data directory was copied, or an old nodes.conf was restored. Continuing as incarnation %d", m.inc+1)
		m.disown(b.Inc)
		return
	}
	if !m.isOlder() || !s.asking {
		return
	}
	if !b.Gone {
		m.rest()
		return
	}
	if !slices.Contains(s.gone, p.row.ID) {
		s.gone = append(s.gone, p.row.ID)
	}
}

// newerIsGone reports whether enough nodes have promised to ignore the newer process.
func (m *Machine) newerIsGone() bool {
	judges := m.owners.electorate()
	if len(without(judges.voters, m.self)) == 0 { // alone among the voters: then the word of whoever is there
		judges = voterConfig{}
		for _, q := range m.members.nodes {
			judges.voters = append(judges.voters, q.row.ID)
		}
	}
	return len(m.newer.gone) > 0 && judges.excludes(m.self, func(id bus.NodeID) bool { return slices.Contains(m.newer.gone, id) })
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// succeed makes this process the node again.
func (m *Machine) succeed() {
	was := m.newer.life
	m.boot = max(m.boot, was>>32) + 1
	m.probation.active, m.probation.site = false, m.cfg.Site
	m.drawBootID()
	m.me.boot = m.life
	m.disown(m.newer.inc)
	m.newer = superseded{}
	m.event(EvTwin, m.self, 0, "the other process with this node's ID (boot ID %x) is gone; resuming with boot ID %x, incarnation %d", was, m.life, m.inc)
}

// disown: another process has spoken in this node's name, up to incarnation inc. What this one holds
// is neither all that was acknowledged in the name nor all that was promised in it.
func (m *Machine) disown(inc uint64) {
	m.newIncarnation(inc)
	m.probation.proven = false
	m.voter.resign(unknownVersion)
	m.listeningSince = m.now
	m.leader.clear(m.office.fence)
	m.leader.votersChanged()
	m.change.clear()
	m.prop.clear()
	m.form.dropAttempt()
	m.changed(func(*bus.Row) {})
	m.saveAll = true
}

// tellTwin: p is the newest, and there is more to its name than it remembers: an older process went on after its start, or one has had
// a greater incarnation. It is told again until it has taken a greater one itself.
func (m *Machine) tellTwin(p *peer, inc uint64) {
	if !p.twin || inc > p.twinUpTo || p.twinAt != 0 && m.now-p.twinAt < m.retryEvery() || !m.rules.sharesBootIDs() {
		return
	}
	p.twinAt = m.now
	m.send(p.row.ID, &bus.Older{Life: p.boot, Inc: p.twinUpTo, Twin: true})
}
