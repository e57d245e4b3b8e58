package core

import "github.com/sextantdb/sextant/bus"

// This file judges this node's own copy of the data: whether it belongs to the shard, how old it is,
// and whether it is still what its incarnation vouches for. fresh.go compares copies.

// foreignCopy describes the data that this node held when it last changed shards. It is durable.
type foreignCopy struct {
	held    bool       // the node has neither replicated nor led since
	history bus.ReplID // the data files can keep this history for longer than memory does
}

// leaveShard marks the current data as another shard's.
func (m *Machine) leaveShard() {
	if !m.foreign.held {
		m.foreign = foreignCopy{held: true, history: m.local.ReplID}
	}
	m.local = m.ownCopy(m.local)
}

// ownCopy removes from a report whatever does not describe a usable copy of this node's shard.
func (m *Machine) ownCopy(l Local) Local {
	f := m.foreign
	foreign := (f.held || !f.history.IsZero() && f.history == l.ReplID) && m.applies(RuleForeignCopy)
	if foreign || l.Damaged {
		l.ReplID, l.ReplID2, l.Second, l.Offset, l.Synced, l.LinkUp = bus.ReplID{}, bus.ReplID{}, 0, 0, false, false
		l.Empty = !l.Damaged // an empty node must not replace damaged files
		l.Loading = l.Loading && !l.Damaged
	}
	return l
}

// takeReport makes a report of the data side the current one.
func (m *Machine) takeReport(report Local) {
	old, l := m.local, &m.lead
	current := report.Shard.IsZero() || report.Shard == m.me.row.Shard
	if current && (report.LinkUp || l.held) || !m.isReplica() && m.rec(m.me.row.Shard).IsZero() {
		native := foreignCopy{history: m.foreign.history}
		if native.history == report.ReplID {
			native.history = bus.ReplID{}
		}
		if native != m.foreign {
			m.foreign = native
			m.save("self")
		}
	}
	m.local = m.ownCopy(report)
	now := &m.local
	// A link stays up for a while after its primary has become unreachable.
	if !m.isReplica() || (old.LinkUp || now.LinkUp) && (old.Offset != now.Offset || m.responsive(m.myPrimary())) {
		l.fedAt, l.outlived = m.now, false
	}
	l.synced = (l.synced || now.LinkUp || l.held) && (!now.FullSync || !m.applies(RuleFullSync))
	l.resumed = l.resumed && !now.LinkUp
	if now.Damaged && !old.Damaged {
		m.forfeit("the local copy is damaged")
	}
}

// forfeit takes a new incarnation, so that no in-sync set vouches for this node's copy any more.
func (m *Machine) forfeit(why string) {
	m.lose(m.rec(m.me.row.Shard), lostBecause(why), m.retryEvery())
	m.inc++
	m.lead.resumed, m.lead.synced = false, false
	m.changed(func(*bus.Row) {})
	m.event(EvForfeit, m.self, m.epoch, "%s. Continuing as incarnation %d; the shard's best copy will be served", why, m.inc)
}

// checkResumed keeps a restarted primary from resuming its epoch while another copy holds more.
func (m *Machine) checkResumed(rec *bus.Rec) {
	if !m.lead.resumed || m.local.Starting || !m.leads(rec) {
		return
	}
	for _, q := range m.nodes {
		if q == m.me || !m.reports(q, rec.Shard) || q.row.Flags&bus.RowNoFailover != 0 {
			continue
		}
		c := m.copyOf(q)
		related := c.continues(m.local.ReplID) || m.cfg.Strict && rec.Has(m.incarnationOf(q))
		if related && c.stat.Offset > m.local.Offset {
			m.forfeit("replica " + q.row.ID.Short() + " is ahead of this primary's data files")
			return
		}
	}
}

// awaitsMembers reports whether a restarted strict primary has yet to hear what a member of its in-sync set holds.
func (m *Machine) awaitsMembers(rec *bus.Rec) bool {
	if !m.lead.resumed || !m.cfg.Strict || m.now-m.lead.heardAt >= m.t()/2 {
		return false
	}
	for _, x := range rec.ISR {
		if q := m.find(x.ID); q != nil && q != m.me && !q.failed && !q.leaving() && q.statAt == 0 {
			return true
		}
	}
	return false
}

// onCopyRefused acts on a voter's objection to this candidate's copy.
func (m *Machine) onCopyRefused(rec *bus.Rec, why RefusalCode, floor int64) {
	switch {
	case why == dataTooOld:
		m.lead.outlived = true
		m.lose(rec, lostByRule(why), m.retryEvery())
	case why == rolledBack && m.lead.resumed && m.local.Offset < floor:
		m.forfeit("the data files hold less than this node has acknowledged")
	}
}

// behindDamagedCopy reports whether this node's copy would be a poor replacement for damaged files, which an operator may
// be able to repair: it is not known to be in sync, and lacks writes that the files hold. If their end is
// unknown, strict mode assumes that it does, and async mode leaves it to the voters (judgeAge).
func (m *Machine) behindDamagedCopy(rec *bus.Rec) bool {
	inSync := m.lead.synced && !m.lead.outlived && m.now <= m.validUntil() || m.cfg.MaxDataAge == 0
	if m.cfg.Strict {
		inSync = rec.Has(m.member())
	}
	if inSync {
		return false
	}
	for _, x := range rec.ISR {
		q := m.find(x.ID)
		if q == nil || q == m.me || q.stat.Flags&bus.StatDamaged == 0 || x != rec.Primary && !m.cfg.Strict {
			continue
		}
		needed := q.stat.Lost
		if r := m.vote.findReg(rec.Shard); r != nil && r.floor > 0 && !m.cfg.Strict {
			needed = r.floor // async mode may lose the writes since the last lease renewal
		}
		if m.local.Offset < needed || needed == 0 && m.cfg.Strict {
			return true
		}
	}
	return false
}

// validityApplies reports whether this replica's age can keep it from replacing the primary of rec.
// Once the primary is back, the voters compare the two copies instead.
func (m *Machine) validityApplies(rec *bus.Rec) bool {
	p := m.find(rec.Primary.ID)
	if m.cfg.MaxDataAge == 0 || m.cfg.Strict || p == nil || p == m.me || m.primaryReturned(rec) {
		return false
	}
	handedOverEverything := rec.Has(m.member()) && m.stoppedUnchanged(p, m.lead.ledIn)
	return !handedOverEverything && !m.supersedesMember(rec, m.copyOf(m.me))
}

// validUntil is when this replica's copy exceeds MaxDataAge.
func (m *Machine) validUntil() Mono { return max(m.lead.fedAt, m.lead.heardAt) + m.cfg.MaxDataAge }

// overdue is bus.VoteReq.Overdue.
func (m *Machine) overdue(rec *bus.Rec) Mono {
	if m.now <= m.validUntil() || !m.validityApplies(rec) {
		return 0
	}
	return m.now - m.validUntil()
}

// tooOld reports whether this replica is not known to have been in sync within MaxDataAge of the primary's end.
func (m *Machine) tooOld(rec *bus.Rec) bool {
	if !m.validityApplies(rec) {
		return false
	}
	p, r := m.find(rec.Primary.ID), m.vote.findReg(rec.Shard)
	nothingToLose := (p.statAt == 0 || p.stat.Flags&bus.StatEmpty != 0) && r != nil && r.lease.Flags&bus.StatEmpty != 0
	return !m.lead.synced && !nothingToLose && !m.off(AblateStaleWins) || m.lead.outlived || p.heardAt > m.validUntil()
}
