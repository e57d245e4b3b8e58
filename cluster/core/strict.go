package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// Strict mode (cluster-consistency strict). A primary's reply leaves when every node that may lead the shard next has what the
// reply tells, so no failover loses it. Who may lead is the record's set, as ever; what strict mode adds is:
//
//	the data side is told the set (Effects.InSync), and holds replies back until all its members have acknowledged
//	R2  a member that keeps a reply waiting for too long is taken out, by a record like any other, and still required
//	    until that is decided
//	R3  a replica is required first, and enters the set once it has all that was ever acknowledged
//	R4  only a member can win. Silence proves nothing: a cold start waits until every member has come back without its data
//	R10 whoever gives its data up for a copy is another member from then on, durably before it does (AdminDiscard)
//
// No clock decides about writes; leases keep reads fresh, as in async mode.

// maxInSync is how many members fit into the bits of Local.
const maxInSync = 64

// requireStep tells the data side whose acknowledgement counts, when that has changed. While this node does not lead, what it
// was told last stays in force: replies that wait may be of its last epoch.
func (m *Machine) requireStep() {
	l := &m.lead
	rec := m.rec(m.me.row.Shard)
	if !m.cfg.Strict || m.formed() && !m.leads(rec) || !m.formed() && m.isReplica() {
		return
	}
	var need []bus.Member
	add := func(set ...bus.Member) {
		for _, x := range set {
			if x.ID != m.self && !x.ID.IsZero() && !slices.Contains(need, x) {
				need = append(need, x)
			}
		}
	}
	if m.formed() {
		if l.pend == nil || !m.off(AblateShrinkEarly) {
			add(rec.ISR...)
		}
		if l.pend != nil {
			add(l.pend.ISR...)
		}
		add(l.joining)
	}
	sortMembers(need)
	sure := 0
	for _, x := range need {
		sure += b2i(rec.Has(x) && (l.pend == nil || l.pend.Has(x)))
	}
	if o := &l.inSync; o.Tok != 0 && slices.Equal(need, o.Members) && o.Sure == sure && o.AckTimeout == m.ackTimeout() {
		return
	}
	l.inSync = InSync{Tok: l.inSync.Tok + 1, Members: need, Sure: sure, AckTimeout: m.ackTimeout()}
	told := l.inSync
	m.out.InSync = &told
}

// reported: the data side has said this of a member of the set that it was told last.
func (m *Machine) reported(bits uint64, x bus.Member) bool {
	i := slices.Index(m.lead.inSync.Members, x)
	return i >= 0 && m.local.InSync == m.lead.inSync.Tok && bits>>i&1 != 0
}

// ackTimeout is less than T, so that a dead replica is out of the set before its primary could be replaced for being cut off with it.
func (m *Machine) ackTimeout() Mono {
	if m.cfg.AckTimeout > 0 {
		return m.cfg.AckTimeout
	}
	return min(m.t()/4, Second/2)
}

// shrink takes out a member that keeps replies waiting, or that is shutting down and soon would.
func (m *Machine) shrink(rec *bus.Rec) *bus.Rec {
	for _, x := range rec.ISR {
		if q := m.find(x.ID); m.reported(m.local.Late, x) || m.cfg.Strict && q != nil && q != m.me && q.leaving() && !m.me.leaving() {
			return m.nextRec(rec, x.ID, bus.Member{})
		}
	}
	return nil
}

// joins reports whether a replica that copies this primary may enter the set. In strict mode it is required first.
func (m *Machine) joins(who bus.Member) bool {
	l := &m.lead
	switch {
	case !m.cfg.Strict, m.off(AblateExpandBehind):
		return true
	case m.find(who.ID).leaving():
	case who == l.joining:
		return m.reported(m.local.Caught, who)
	case l.joining.ID.IsZero() && m.now >= l.joinAt && len(l.inSync.Members) < maxInSync:
		l.joining, l.joinAt = who, m.now
	}
	return false
}

// joinStep gives up waiting for a replica that should have entered the set.
func (m *Machine) joinStep(rec *bus.Rec) {
	l := &m.lead
	if !l.joining.ID.IsZero() && (rec.Has(l.joining) || m.now-l.joinAt > m.ackTimeout()) {
		if !rec.Has(l.joining) {
			l.joinAt = m.now + m.t()/2
		}
		l.joining = bus.Member{}
	}
}

// discard makes this node another member: what it held is about to go. Not so while it leads by that, which the data side may not
// know yet, or may come to: a record of its own that a majority of voters has accepted without its hearing of it has nobody else's
// data, and the primary that it would copy from would lose its lease within T.
func (m *Machine) discard() (refusal string) {
	if m.off(AblateKeepDiscarded) {
		return ""
	}
	if rec, l := m.rec(m.me.row.Shard), &m.lead; m.formed() {
		if rec.Primary == m.member() || l.fence > rec.Epoch && m.now-l.begun < 3*m.t() {
			return "ERR this node may hold the shard's authoritative copy of the data"
		}
		m.lose(rec, lostBecause("the local data is being discarded"), m.t()/4)
	}
	m.inc++ // also without voters, who may be known before it has other data
	m.changed(func(*bus.Row) {})
	return ""
}
