package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file ranks the copies of a shard's data, so that an election picks the freshest one even
// when it belongs to a node that has restarted and is no longer in the in-sync set.

// dataCopy is one node's copy of a shard's data.
type dataCopy struct {
	id   bus.NodeID
	stat bus.Stat
}

func (m *Machine) copyOf(p *peer) dataCopy {
	if p == m.me {
		return dataCopy{m.self, m.stat()}
	}
	return dataCopy{p.row.ID, p.stat}
}

func (c dataCopy) is(f bus.StatFlags) bool { return c.stat.Flags&f != 0 }

// blank reports whether the node has nothing of any history. A flushed data set is not blank.
func (c dataCopy) blank() bool { return c.is(bus.StatEmpty) && c.stat.Offset == 0 }

// continues reports whether c belongs to the history id or was forked from it.
func (c dataCopy) continues(id bus.ReplID) bool {
	return !id.IsZero() && (c.stat.ReplID == id || c.stat.ReplID2 == id)
}

// shardView is what one node knows about a shard when it compares copies.
type shardView struct {
	rec     *bus.Rec
	leased  bus.ReplID // the primary's history at its last lease renewal; zero if unknown
	primary bus.ReplID // the history that the primary reported last; zero if unknown
}

func (m *Machine) shardView(rec *bus.Rec) shardView {
	v := shardView{rec: rec}
	if r := m.vote.findReg(rec.Shard); r != nil && r.holder == rec.Primary.ID {
		v.leased = r.lease.ReplID
	}
	if p := m.find(rec.Primary.ID); p != nil {
		v.primary = m.copyOf(p).stat.ReplID
	}
	return v
}

// current reports whether c is known not to be a branch that an earlier failover abandoned.
func (v shardView) current(c dataCopy) bool {
	_, listed := v.rec.HasID(c.id)
	return !c.blank() && (listed || c.continues(v.leased) || c.continues(v.primary))
}

// compare is a total order of copies; the greater one is fresher.
func (v shardView) compare(a, b dataCopy) int {
	return cmp.Or(b2i(a.is(bus.StatRestored))-b2i(b.is(bus.StatRestored)), b2i(b.blank())-b2i(a.blank()),
		b2i(v.current(a))-b2i(v.current(b)), cmp.Compare(a.stat.Offset, b.stat.Offset))
}

// covers reports whether c holds everything that an in-sync member holds. Offsets decide only
// within one lineage. Every restart of a primary starts a new history id, so the primary's copy
// counts as that lineage unless the member is known to have followed the latest id.
func (v shardView) covers(c, member dataCopy) bool {
	related := c.continues(member.stat.ReplID) || c.id == v.rec.Primary.ID && !member.continues(v.leased)
	return related && v.compare(c, member) >= 0
}

// reports tells whether p is reachable and its last Stat describes a copy of the shard.
func (m *Machine) reports(p *peer, shard bus.ShardID) bool {
	return p.row.Shard == shard && (p == m.me || p.statAt >= p.bornAt && p.stat.Shard == shard && m.responsive(p.row.ID))
}

// mayStand reports whether p's configuration and health let it become primary by itself.
func (m *Machine) mayStand(p *peer, rec *bus.Rec) bool {
	return !m.copyOf(p).is(bus.StatLoading|bus.StatStuck|bus.StatDamaged) && !p.leaving() &&
		(p.row.Flags&bus.RowNoFailover == 0 || p.row.ID == rec.Primary.ID)
}

func (m *Machine) incarnationOf(p *peer) bus.Member {
	if p == m.me {
		return m.member()
	}
	return bus.NewMember(p.row.ID, p.statInc)
}

// comparesCopies reports whether a node outside the in-sync set may win against a member. In
// strict mode a member holds every acknowledged write, so there is nothing to gain.
func (m *Machine) comparesCopies() bool { return !m.cfg.Strict && !m.off(AblateStaleWins) }

// fresherOutsider refuses an in-sync candidate while a node outside the set holds newer data.
func (m *Machine) fresherOutsider(r *reg, cand dataCopy) *voteRefusal {
	v := m.shardView(&r.Rec)
	for _, q := range m.nodes {
		if q.row.ID == cand.id || !m.reports(q, r.Shard) {
			continue
		}
		c, primary := m.copyOf(q), q.row.ID == r.Rec.Primary.ID
		switch {
		case primary && c.is(bus.StatRestored):
			return &voteRefusal{why: primaryRestored, wait: m.t() / 4}
		case !m.comparesCopies():
		case primary && c.is(bus.StatLoading|bus.StatResumed):
			if m.mayBeFresher(r, q, cand) {
				// At first the candidate may still be applying the end of the stream.
				return &voteRefusal{why: memberLoading, wait: clamp(m.now-q.bornAt, m.tickEvery(), m.t()/4), num: c.stat.Offset}
			}
		case !r.Rec.Has(m.incarnationOf(q)) && m.mayStand(q, &r.Rec) && v.covers(c, cand) && v.compare(c, cand) > 0:
			return &voteRefusal{why: betterSibling, wait: m.t() / 10, num: c.stat.Offset, better: c.id}
		}
	}
	return nil
}

// mayBeFresher reports whether the restarted primary q, which cannot serve yet, is worth waiting for. If its files have
// no position, a candidate that holds everything up to the last lease waits no longer than for a dead primary.
func (m *Machine) mayBeFresher(r *reg, q *peer, cand dataCopy) bool {
	c, v := m.copyOf(q), m.shardView(&r.Rec)
	switch {
	case !m.applies(RulePosition):
		return c.is(bus.StatLoading)
	case c.is(bus.StatLoading) && !c.is(bus.StatPositioned):
		return m.now-r.renewedAt < m.t() || !hasAll(&cand.stat, &r.lease)
	}
	return v.covers(c, cand) && v.compare(c, cand) > 0
}

// judgeAge refuses an automatic election of a copy that is known to lack writes which its node cannot account for:
// the copy was rolled back or is behind damaged files, or the primary renewed its lease after the copy had exceeded its validity.
func (m *Machine) judgeAge(p *peer, r *reg, b *bus.VoteReq) *voteRefusal {
	switch {
	case b.Reason != bus.VoteSilence && b.Reason != bus.VoteCold:
	case m.belowFloor(r, p, &b.Stat):
		return &voteRefusal{why: rolledBack, wait: m.t() / 4, num: r.floor}
	case b.Stat.Offset < r.floor && b.Stat.Flags&bus.StatSynced == 0 && m.primaryDamaged(&r.Rec):
		return &voteRefusal{why: damagedHoldsMore, wait: m.t(), num: r.floor}
	case b.Stat.Offset < r.floor && m.cfg.Strict && !r.Rec.Has(b.Cand) && m.absentCopyHoldsMore(b):
		return &voteRefusal{why: betterCopyMayReturn, wait: m.t(), num: r.floor}
	case m.now-r.renewedAt < Mono(b.Overdue) && !hasAll(&b.Stat, &r.lease) && m.applies(RuleValidity):
		return &voteRefusal{why: dataTooOld, wait: m.t(), num: r.lease.Offset}
	}
	return nil
}

// absentCopyHoldsMore reports whether an unreachable node of the shard last reported a higher offset than the candidate.
func (m *Machine) absentCopyHoldsMore(b *bus.VoteReq) bool {
	return slices.ContainsFunc(m.nodes, func(q *peer) bool {
		return q.row.ID != b.Cand.ID && q.row.Shard == b.Shard && q.stat.Shard == b.Shard && !m.responsive(q.row.ID) && q.stat.Offset > b.Stat.Offset
	})
}

func (m *Machine) primaryDamaged(rec *bus.Rec) bool {
	p := m.find(rec.Primary.ID)
	return p != nil && m.copyOf(p).is(bus.StatDamaged)
}

// supersedesMember reports whether cand may stand in place of a reachable in-sync member: it holds
// more than a member that could be elected now, or as much as one that will not stand.
func (m *Machine) supersedesMember(rec *bus.Rec, cand dataCopy) bool {
	if !m.comparesCopies() {
		return false
	}
	v, found := m.shardView(rec), false
	for _, x := range rec.ISR {
		q := m.find(x.ID)
		if q == nil || x.ID == cand.id || m.incarnationOf(q) != x || !m.reports(q, rec.Shard) {
			continue
		}
		member := m.copyOf(q)
		if q.row.Flags&bus.RowNoFailover != 0 && cand.id == rec.Primary.ID && !cand.blank() {
			found = true // the operator has ruled the member out
			continue
		}
		// A replica may still be applying what the primary sent before it restarted.
		draining := cand.id == m.self && member.is(bus.StatLinkUp) && q.statAt-m.lead.heardAt < m.t()/2
		if x == rec.Primary || member.is(bus.StatLoading) || draining || v.compare(cand, member) < 0 {
			return false
		}
		if member.is(bus.StatStale) && !m.primaryReturned(rec) {
			continue
		}
		found = found || v.covers(cand, member) && (v.compare(cand, member) > 0 || !m.mayStand(q, rec))
	}
	return found
}

// primaryReturned reports whether the primary of rec is running again as a new incarnation.
func (m *Machine) primaryReturned(rec *bus.Rec) bool {
	p := m.find(rec.Primary.ID)
	return p != nil && m.incarnationOf(p).Inc > rec.Primary.Inc && m.responsive(p.row.ID) && !m.copyOf(p).is(bus.StatLoading)
}
