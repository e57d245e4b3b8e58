package core

import "github.com/sextantdb/sextant/bus"

// This file is the voter's side of a lease. A request names the longest duration that the primary
// relies on, and the answer names the duration granted, so nodes need not agree on the node timeout.

// leaseGrants bounds the leases that this node has granted as a voter.
type leaseGrants struct {
	longest    Mono // no running lease is longer; durable
	shortenAt  Mono // when the leases granted under a longer node timeout have ended
	quietUntil Mono // when the leases granted by the previous process have ended
}

// leaseRequest is what a LeaseReq and an Accept have in common.
type leaseRequest struct {
	epoch    uint64
	sentAt   int64
	duration Mono // 0 if the primary does not say
	stat     *bus.Stat
}

// restart assumes that the previous process granted the longest lease just before it ended.
func (g *leaseGrants) restart(now, timeout Mono) {
	g.longest = max(g.longest, timeout)
	g.shortenAt, g.quietUntil = now+g.longest, now+g.longest
}

// boundLeases keeps leaseGrants.longest in step with the node timeout.
func (m *Machine) boundLeases() {
	switch g := &m.grants; {
	case m.t() > g.longest:
		g.longest = m.t()
		m.save("self")
	case m.t() < g.longest && m.now >= g.shortenAt:
		g.longest = m.t()
		m.saveSoon("self")
	}
}

// voterLease grants the lease to the primary of the newest promised epoch.
func (m *Machine) voterLease(p *peer, b *bus.LeaseReq, msg *bus.Msg) {
	r := m.vote.reg(b.Shard)
	who := bus.NewMember(p.row.ID, msg.Inc)
	switch {
	case b.Epoch < r.Promised && !r.promisedOnlyTo(p, b.Epoch):
		m.nack(p, r, b.Epoch, staleEpoch)
		return
	case r.Rec.Epoch == b.Epoch && r.Rec.Primary != who && (!m.off(AblateNoIncarnation) || r.Rec.Primary.ID != who.ID):
		m.nack(p, r, b.Epoch, notThePrimary)
		return
	case m.belowFloor(r, p, &b.Stat):
		m.nack(p, r, b.Epoch, rolledBack)
		return
	case r.denyUntil > m.now, m.vote.frozen && b.Epoch > r.Promised:
		return
	case m.otherLife(p, r), m.unsure(), r.life != p.boot && m.mayHaveGiven(r.Shard):
		return // the next request may find it over
	}
	if b.Epoch > r.Promised {
		r.Promised, r.bumpFrom = b.Epoch, 0
		m.saveReg(r, p, AblateNoPromiseSave)
	}
	granted := m.grant(r, p, leaseRequest{b.Epoch, b.TSend, Mono(b.Duration), &b.Stat})
	if r.floor = max(r.floor, b.Floor); b.Floor < 0 {
		r.floor = 0
	}
	ack := &bus.LeaseAck{Shard: b.Shard, Epoch: b.Epoch, TSend: b.TSend, Duration: int64(granted), SlotVer: m.slots.ver}
	if b.Duration == 0 { // an older release reads the slot map's version from the header
		m.sendVer(p.row.ID, ack, m.vote.ver)
		return
	}
	m.sendUrgent(p.row.ID, ack, m.vote.ver, r.savedBy)
}

// promisedOnlyTo reports whether all promises above epoch went to the holder p, which is moving to a higher epoch.
func (r *reg) promisedOnlyTo(p *peer, epoch uint64) bool {
	return r.bumpFrom != 0 && epoch >= r.bumpFrom && r.holder == p.row.ID && r.life == p.boot
}

// belowFloor reports whether p has restarted in the same incarnation with less than the last lease vouched for.
func (m *Machine) belowFloor(r *reg, p *peer, s *bus.Stat) bool {
	vouched := r.holder == p.row.ID || m.cfg.Strict
	return s.Flags&bus.StatResumed != 0 && vouched && r.Rec.Has(m.incarnationOf(p)) && r.leaseEpoch == r.Rec.Epoch && s.Offset < r.floor
}

// grant gives p the lease and returns its duration. The leases of other primaries had ended when p
// was elected. An earlier lease of p stays in force for as long as p says that it relies on one.
func (m *Machine) grant(r *reg, p *peer, req leaseRequest) Mono {
	granted := m.t()
	if req.duration > 0 {
		granted = min(granted, req.duration)
	}
	until, earlier := m.now+granted, max(r.leaseUntil, r.unknownUntil)
	switch renewal := r.holder == p.row.ID && r.life == p.boot; {
	case renewal && req.sentAt < r.requestedAt:
		until = max(until, earlier)
	default:
		until = max(until, min(earlier, m.now+req.duration))
		r.requestedAt = req.sentAt
		if req.stat.Offset < r.floor { // the shard has continued from a shorter copy
			r.floor = 0
		}
	}
	r.leaseEpoch, r.unknownUntil, r.renewedAt = req.epoch, 0, m.now
	r.leaseUntil, r.holder, r.life, r.site, r.lease = until, p.row.ID, p.boot, p.site, *req.stat
	return granted
}

// holderEnded reports whether the lease holder has provably ended: a later process of the node runs
// at its site. It is false until that process has reported its copy, which the election must consider.
func (m *Machine) holderEnded(r *reg) bool {
	p := m.find(r.holder)
	return p != nil && p.boot > r.life && p.statAt >= p.bornAt && r.site != 0 && r.site == p.site && m.applies(RuleSiteProof)
}
