package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file keeps a second process from taking over the ID of a node that is still running, as could happen when a data
// directory is cloned or an old copy of a volume is started. A new process begins on probation: it neither votes nor
// serves, and only asks its peers whether they still hear the previous process.
//
// A peer that last heard the node from the same site knows that the previous process has ended, because two processes
// cannot lock the same state file under one kernel. If a peer has heard the node from another site since the new
// process started, the new process stays inactive and asks again later (life.go). Probation ends when enough peers
// report that the previous process is gone; probationStep has the exceptions.

// probation is this process's evidence about its predecessor.
type probation struct {
	site      uint64 // of the last process that acted under this node ID; durable
	proven    bool   // the state file was last written at this process's site
	active    bool   // this process is still on probation
	startedAt Mono
	clearedAt Mono // when the first node reported the predecessor gone in this round; 0 if none has
}

// probationReason is the cluster state's reason during probation.
const probationReason = "waiting for another node to confirm that no other process runs under this node's id"

// loneProbation is how long a process that is a quorum by itself waits for an answer. A peer can refuse a second
// connection from the same node ID for a handshake timeout, and the next dial follows after a pause.
const loneProbation = 8 * Second

// beginProbation runs at startup.
func (m *Machine) beginProbation() {
	pr := &m.probation
	pr.startedAt, pr.proven = m.now, pr.site != 0 && pr.site == m.cfg.Site
	pr.active = m.cfg.Site != 0 && m.formed() && len(m.members.nodes) > 1 && m.rules.startsOnProbation()
	if !pr.active {
		pr.site = m.cfg.Site
		return
	}
	m.newer.asking, m.newer.askAt = true, m.now
}

// endProbation lets this process act under the node's ID, and announces it to the peers.
func (m *Machine) endProbation() {
	m.probation.active, m.probation.site = false, m.cfg.Site
	m.newer = superseded{}
	m.listeningSince, m.wokenAt, m.tickAt = m.now, m.now, m.now
	m.changed(func(*bus.Row) {})
}

// overridesProbation reports whether a command ends probation, because it shows that the operator wants this process to
// act.
func overridesProbation(k AdminKind) bool {
	return k == AdminMeet || k == AdminForget || k == AdminReset || k == AdminRecover || k == AdminFailover
}

// probationStep ends probation if no peer reports that the previous process is alive. It waits at most one retry
// interval if the peers that report it gone form a quorum with this node. It accepts fewer answers after a longer wait,
// because the other peers may be unreachable until this node gossips. Without any answer, probation ends only if the
// site is unchanged or this node is a quorum by itself.
func (m *Machine) probationStep() {
	pr, s := &m.probation, &m.newer
	if !pr.active || m.isOlder() || !s.asking {
		return
	}
	since, wait := pr.clearedAt, m.t()/4
	quorum := m.quorumOf(func(id bus.NodeID) bool { return id == m.self || slices.Contains(s.gone, id) })
	switch {
	case len(s.gone) == len(m.members.nodes)-1, pr.proven && quorum && since != 0:
		wait = 0
	case pr.proven && since == 0:
		since, wait = s.askAt, min(wait, Second)
	case quorum && since == 0:
		since, wait = s.askAt, loneProbation
	case quorum:
		wait = m.retryEvery()
	case since == 0:
		return
	}
	if m.now-since >= wait {
		m.endProbation()
	}
}

// probe asks p about the predecessor.
func (m *Machine) probe(p *peer) {
	s := &m.newer
	m.send(p.row.ID, &bus.Older{Life: s.life, Inc: s.inc, Ask: true, Probe: m.probation.active, Uptime: int64(m.now - m.probation.startedAt)})
}

// answerProbe tells a process on probation what this node has heard of p.
func (m *Machine) answerProbe(p *peer, msg *bus.Msg, ask *bus.Older) {
	b := &bus.Older{Life: p.newest(), Inc: max(p.row.Inc, p.statInc), Probe: true}
	heard := max(p.ownAt, p.statAt)
	switch {
	case msg.Boot == p.boot || ask.Life == 0 && msg.Site == p.site || heard == 0 && ask.Life == 0:
		b.Gone = true
	case ask.Life != 0: // the asker has been refused before
		b.Gone = m.live.silent(p) > m.t() && !m.live.responsive(p.row.ID)
		if b.Gone {
			p.deafTo, p.deafEnd = b.Life, m.now+m.t()
		}
	case m.now-heard < min(Mono(ask.Uptime), m.t()/2) && !p.leaving():
		// Messages that this node read just after a pause may have been sent before p restarted, so they do not prove
		// that two processes run. The new process will probe again.
		if m.wokenAt != 0 && heard-m.wokenAt < m.t()/10 {
			break
		}
		b.Twin = true
		m.event(EvTwin, p.row.ID, 0, "refusing a second process with node ID %s, because the first still answers. Check whether its data directory was copied", p.row.ID.Short())
	default: // a probe can itself have closed the predecessor's connection
		closed := p.closedAt >= heard && (p.leaving() || m.now-heard > 2*m.pingEvery())
		b.Gone = closed || m.now-heard > m.t()/2
	}
	m.send(p.row.ID, b)
}

// onProbeAnswer handles a peer's answer during probation. Once a peer has reported a running process, life.go handles
// later rounds.
func (m *Machine) onProbeAnswer(p *peer, b *bus.Older) {
	pr, s := &m.probation, &m.newer
	switch {
	case !s.asking:
	case b.Twin:
		m.standDown(b.Life, b.Inc)
	case !b.Gone: // the probe has replaced the predecessor's connection: give it time to make another
		m.rest()
		s.askAt, pr.clearedAt = m.now+min(m.t()/4, Second), 0
	case !slices.Contains(s.gone, p.row.ID):
		s.gone = append(s.gone, p.row.ID)
		if pr.clearedAt == 0 {
			pr.clearedAt = m.now
		}
	}
}
