package core

import "github.com/sextantdb/sextant/bus"

// This file is the voter's side of a lease; lease.go is the primary's side. The voter tracks how long each lease may
// still be in use (leaseLeft and quarantineLeft), and judgeVote refuses to elect a successor during that time (R9).
//
// The voter does not save individual leases, only the longest duration that it may have granted. After a restart it
// assumes that a lease of that duration is running. A request names the longest duration that the primary relies on,
// and the answer names the duration granted, so nodes need not agree on the node timeout.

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
	duration Mono
	stat     *bus.Stat
}

// restart assumes that the previous process granted the longest lease just before it ended.
func (g *leaseGrants) restart(now, timeout Mono) {
	g.longest = max(g.longest, timeout)
	g.shortenAt, g.quietUntil = now+g.longest, now+g.longest
}

// timeoutLowered keeps the old bound until the leases granted under it have ended.
func (v *voter) timeoutLowered() { v.grants.shortenAt = v.now + v.grants.longest }

// boundLeases keeps leaseGrants.longest in step with the node timeout.
func (v *voter) boundLeases() {
	switch g := &v.grants; {
	case v.t() > g.longest:
		g.longest = v.t()
		v.out.save("self")
	case v.t() < g.longest && v.now >= g.shortenAt:
		g.longest = v.t()
		v.out.saveSoon("self")
	}
}

// onLeaseReq grants the lease to the primary of the newest promised epoch. inc is the sender's incarnation.
func (v *voter) onLeaseReq(p *peer, b *bus.LeaseReq, inc uint64) {
	r := v.register(b.Shard)
	switch {
	case b.Epoch < r.Promised && !r.promisedOnlyTo(p, b.Epoch):
		v.nack(p, r, b.Epoch, staleEpoch)
		return
	case r.Rec.Epoch == b.Epoch && r.Rec.Primary != bus.NewMember(p.row.ID, inc):
		v.nack(p, r, b.Epoch, notThePrimary)
		return
	case v.belowFloor(r, p, &b.Stat):
		v.nack(p, r, b.Epoch, rolledBack)
		return
	case v.suspendsLease(r, p), v.frozen && b.Epoch > r.Promised:
		return
	case v.leasedToOtherProcess(p, r), v.slotMapInDoubt(), r.holderBootID != p.boot && v.mayHaveLostSlots(r.Shard):
		return // a later request may succeed
	}
	if b.Epoch > r.Promised {
		r.bumpFrom = 0
		v.promise(r, p, b.Epoch)
	}
	granted := v.grant(r, p, leaseRequest{b.Epoch, b.TSend, Mono(b.Duration), &b.Stat})
	r.floor, r.floorAt = max(r.floor, b.Floor), v.now
	if b.Floor < 0 {
		r.floor = 0
	}
	ack := &bus.LeaseAck{Shard: b.Shard, Epoch: b.Epoch, TSend: b.TSend, Duration: int64(granted), SlotVer: v.chosen.slots.ver}
	v.out.sendUrgent(p.row.ID, ack, v.ver, r.savedBy)
}

// suspendsLease reports whether a forced failover keeps p from a lease. Its candidate is exempt, because it can win without this vote.
func (v *voter) suspendsLease(r *shardRegister, p *peer) bool {
	return r.denyUntil > v.now && r.forcedBy != p.row.ID
}

// onLeaseRelease ends the lease of a primary that hands its shard over.
func (v *voter) onLeaseRelease(p *peer, b *bus.LeaseRelease) {
	if r := v.register(b.Shard); b.Epoch >= r.Promised && (r.Rec.Primary.ID == p.row.ID || r.Rec.IsZero()) {
		r.leaseUntil, r.quarantineUntil = 0, 0
	}
}

// belowFloor detects data files that were rolled back: p has restarted in the same incarnation, but its offset is below
// the floor. The check applies to the last lease holder, and in strict mode to every member of the in-sync set.
func (v *voter) belowFloor(r *shardRegister, p *peer, s *bus.Stat) bool {
	vouched := r.holder == p.row.ID || v.cfg.Strict
	return s.Flags&bus.StatResumed != 0 && vouched && r.Rec.Has(v.members.incarnationOf(p)) && r.leaseEpoch == r.Rec.Epoch && s.Offset < r.floor
}

// grant gives p the lease and returns its duration. It need not consider the leases of other primaries, which had ended
// when p was elected. If an earlier lease of p ends later, the voter still honors it for up to req.duration, the
// longest time that p relies on. A request that arrives out of order never shortens the lease. Its description of the data
// is outdated, and could let an election give up a primary that is no longer empty or a cache.
func (v *voter) grant(r *shardRegister, p *peer, req leaseRequest) Mono {
	granted := min(v.t(), req.duration)
	until, earlier := v.now+granted, max(r.leaseUntil, r.quarantineUntil)
	if reordered := r.heldBy(p) && req.sentAt < r.requestedAt; reordered {
		until = max(until, earlier)
	} else {
		until = max(until, min(earlier, v.now+req.duration))
		r.requestedAt, r.leaseStat = req.sentAt, *req.stat
		if req.stat.Offset < r.floor { // the shard has continued from a shorter copy
			r.floor = 0
		}
	}
	r.leaseEpoch, r.quarantineUntil = req.epoch, 0
	r.leaseUntil, r.holder, r.holderBootID, r.holderSite = until, p.row.ID, p.boot, p.site
	return granted
}

// leaseLeft returns for how long the last lease can still be in use. An announced exit or a restart of the holder ends it early.
func (v *voter) leaseLeft(r *shardRegister) Mono {
	until := r.leaseUntil
	if p := v.members.find(r.holder); p != nil && p.exit() != nil && p.row.Life == r.holderBootID {
		return 0
	} else if p != nil && p.boot > r.holderBootID {
		// A new process at the same site proves that the holder has ended. The voter still waits until the new process
		// has reported its copy, so that the election considers that copy.
		if r.holderSite != 0 && r.holderSite == p.site && v.rules.trustsSite() && p.statAt >= p.bornAt {
			return 0
		}
		if p != v.me {
			until = min(until, v.predecessorEndsAt(p))
		}
	}
	return max(0, until-v.now)
}

// predecessorEndsAt returns when p's earlier processes count as ended, or Never while one of them is still heard.
func (v *voter) predecessorEndsAt(p *peer) Mono {
	if p.twin {
		return Never
	}
	return p.bornAt + v.earlyDeath()
}

// leasedToOtherProcess reports whether another process with p's ID holds a running lease.
func (v *voter) leasedToOtherProcess(p *peer, r *shardRegister) bool {
	return r.holder == p.row.ID && r.holderBootID != p.boot && v.leaseLeft(r) > 0
}

// quarantineLeft returns how long a lease that this voter does not remember can still be in use. If the accepted record
// is of the promised epoch, only its primary can hold that lease, so evidence that the primary has restarted ends the
// wait early. A cluster that lost power therefore returns without waiting T.
func (v *voter) quarantineLeft(r *shardRegister) Mono {
	until := r.quarantineUntil
	switch p := v.members.find(r.Rec.Primary.ID); {
	case r.Promised != r.Rec.Epoch || p == nil:
	case p != v.me && p.statInc > r.Rec.Primary.Inc:
		until = min(until, v.predecessorEndsAt(p))
	case p == v.me && (v.inc > r.Rec.Primary.Inc || v.probation.proven && v.rules.trustsSite()):
		return 0
	}
	return max(0, until-v.now)
}
