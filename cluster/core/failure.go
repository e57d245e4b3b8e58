package core

import (
	"fmt"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// stuckChanged tells everyone at once; whoever held me for failed hears that I am back.
func (m *Machine) stuckChanged() {
	if m.data.stuck() {
		m.event(EvStuck, m.self, m.epoch, "command processing has been stalled for %d ms; not renewing the lease", m.data.report.Silent/Millisecond)
		m.news.pushNow = true
		return
	}
	m.event(EvStuck, m.self, m.epoch, "command processing has resumed")
	m.lease.renewNow()
	m.changed(func(*bus.Row) {})
}

func (m *Machine) onProbe(p *peer, b *bus.Probe) {
	q := m.members.find(b.Target)
	if q == nil || q == m.me {
		return
	}
	if q.ownAt != 0 && m.now-q.ownAt < m.t()/4 {
		m.send(p.row.ID, &bus.Ping{Reply: true, For: b.Target, Stat: m.stat()})
		return
	}
	m.ping(q) // the asker will come again
}

// learnFail accepts the electors' word at once, unless the node has said something newer. A
// node that hears it of itself refutes by a newer row.
func (m *Machine) learnFail(f *bus.FailNote) {
	p := m.members.find(f.ID)
	if p == nil || p.row.Ver > f.Ver {
		return
	}
	if p == m.me && m.data.stalled() {
		return // they are right
	}
	if p == m.me {
		m.event(EvNodeBack, m.self, 0, "refuted a failure report about this node from %s", f.By.Short())
		m.changed(func(r *bus.Row) { r.Ver = max(r.Ver, f.Ver) })
		return
	}
	m.live.onFailNote(p, f.By)
}

// tellFails tells p which nodes have failed.
func (m *Machine) tellFails(p *peer) {
	b := &bus.Ping{Reply: true, Stat: m.stat()}
	for _, q := range m.members.nodes {
		if q.failed() && q != p && len(b.Fails) < rowsPerTable {
			b.Fails = append(b.Fails, bus.FailNote{ID: q.row.ID, Ver: q.row.Ver, By: m.self, Count: uint16(len(q.reports))})
		}
	}
	if b.Fails != nil {
		m.send(p.row.ID, b)
	}
}

// judgeState decides what clients are told of the cluster (S9), with its reason.
func (m *Machine) judgeState() {
	if !m.viewDirty {
		return
	}
	m.owners.refresh()
	state, reason := m.stateNow()
	if state != m.state || reason != m.reason {
		if state != m.state || m.formed() && reason == m.quorumRefusal() {
			m.emit(clusterStateEvent(m.epoch, state, reason))
		}
		m.state, m.reason = state, reason
		m.viewDirty = true
	}
}

func (m *Machine) stateNow() (topology.State, string) {
	if m.dormant() {
		return topology.StateFail, m.dormantReason()
	}
	if m.form.awaitsFounding() {
		return topology.StateFail, "the cluster has not formed yet"
	}
	if why := m.quorumRefusal(); why != "" {
		return topology.StateFail, why
	}
	if m.cfg.FullCoverage {
		missing, down := slot.Count, 0
		for i := range m.owners.owned {
			n := m.owners.owned[i].count
			missing -= n
			if m.members.nodes[i].failed() {
				down += n
			}
		}
		if missing+down > 0 {
			return topology.StateFail, fmt.Sprintf("%d slots are unassigned, %d are on a failed primary", missing, down)
		}
	} else if len(m.owners.electors()) == 0 {
		return topology.StateFail, "no slot is assigned"
	}
	if why := m.lease.leaseRefusal(); why != "" {
		return topology.StateFail, why
	}
	if k, _ := m.members.index(m.self); m.owners.owned[k].count > 0 { // whoever writes to its slots is refused, so the state must not be ok
		if ok, why := m.serving(); !ok {
			return topology.StateFail, why
		}
	}
	return topology.StateOK, ""
}
