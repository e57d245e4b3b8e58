package core

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file is the primary's side of a lease; grant.go is the voter's side.
//
// Invariant: the primary stops serving before a quorum considers its lease expired (R9). It counts each grant from the
// time at which it sent the request, and shortens it by the allowed clock drift, whereas the voter counts from receipt.
// A successor needs a quorum of votes, which includes at least one voter that granted the lease.

// lease is a primary's right to serve.
type lease struct {
	acked    []Mono // by voter index: the earliest time at which that voter's grant ends
	refused  []bool // by voter index: it has promised a higher epoch, and has granted nothing since
	expires  Mono   // the latest time until which a quorum honors the lease
	held     bool   // the lease was valid at the last step
	released bool   // given up for a handover

	renewAt     Mono
	requestedAt Mono // of the last renewal
	// shortenedAt is when the node timeout was last lowered. Answers to earlier requests do not count.
	shortenedAt Mono

	// provisional is true while expires is provisionalUntil, the remainder of the claim lease.
	provisional      bool
	provisionalUntil Mono

	announcedUnleased bool // bus.StatUnleased as last sent to the shard
}

// claimLease is a primary's right to serve before the cluster has voters. The primary may serve while it has heard,
// within T, from a majority of the slot owners (counting itself) that knew of no voters. A primary that was paused or
// partitioned has therefore stopped serving by the time the others form a voter configuration without it.
type claimLease struct {
	deadline Mono // at the last step before the cluster had voters; 0 afterwards
	// In a partial mesh the deadline is recomputed once per tick, or when the membership table changes. The cached
	// deadline is never later than the true one.
	cached, cachedUntil Mono
	cachedFor           uint64 // membership.changes
	heard               []Mono // scratch space
}

func (l *leader) expiry() Mono { return l.rules.servesUntil(l.lease.expires) }

// deadline is the time after which this node must not execute commands on its shard's slots.
func (l *leader) deadline() Mono {
	if l.dormant() || l.me.exit() != nil {
		return 0
	}
	if !l.chosen.formed() {
		return l.claimDeadline()
	}
	rec := l.chosen.myRec()
	if rec.IsZero() && !l.chosen.isReplica() {
		return l.lease.provisionalUntil
	}
	if !l.leads(rec) || l.lease.released {
		return 0
	}
	return l.expiry()
}

// leaseExpired is why a primary without a lease does not serve.
const leaseExpired = "primary lease expired"

// leaseRefusal returns why the primary of record must not serve. It is empty if it may, or if this node is not that primary.
func (l *leader) leaseRefusal() string {
	switch rec := l.chosen.myRec(); {
	case !l.chosen.formed() || rec.Primary.ID != l.self:
	case !l.leads(rec):
		return notElected
	case l.lease.released:
		return handingOver
	case l.now >= l.expiry():
		return leaseExpired
	}
	return ""
}

// unleased is bus.StatUnleased.
func (l *leader) unleased() bool {
	return l.chosen.formed() && l.chosen.myRec().Primary.ID == l.self && !l.lease.held && !l.lease.released
}

// unleasedChanged reports whether this primary has lost or regained its lease since the last call.
func (l *leader) unleasedChanged() bool {
	was := l.lease.announcedUnleased
	l.lease.announcedUnleased = l.unleased()
	return was != l.lease.announcedUnleased
}

// renewNow makes the next step request a renewal.
func (l *leader) renewNow() { l.lease.renewAt = l.now }

// renewLease sends the renewal requests if they are due, and reports whether it did.
func (l *leader) renewLease(rec *bus.Rec) bool {
	ls := &l.lease
	if ls.released || l.now < ls.renewAt {
		return false
	}
	if l.withholdsRenewal(rec) {
		ls.renewAt = l.now + l.tickEvery()
		return false
	}
	interval := l.t() / 5
	if ls.expires <= l.now || ls.provisional {
		interval = min(interval, l.members.resendEvery())
	}
	ls.renewAt, ls.requestedAt = l.now+interval, l.now
	req := l.leaseRequest(rec)
	for _, v := range l.chosen.voters {
		l.requestLease(v, req)
	}
	return true
}

func (l *leader) leaseRequest(rec *bus.Rec) *bus.LeaseReq {
	return &bus.LeaseReq{Shard: rec.Shard, Epoch: rec.Epoch, TSend: int64(l.now), Stat: l.stat(), Duration: int64(l.t()), Floor: l.data.report.Floor}
}

func (l *leader) requestLease(voter bus.NodeID, req *bus.LeaseReq) {
	l.roundTripsTo(voter).sent(l.now, l.ackTimeout())
	l.out.sendUrgent(voter, req, l.chosen.voterVer, 0)
}

// withholdsRenewal reports whether this primary could not serve under a lease, or would only delay its successor.
func (l *leader) withholdsRenewal(rec *bus.Rec) bool {
	return l.wantsNoLease() || l.awaitsMembers(rec) || l.rules.renewalFutile(l.now >= l.lease.expires, l.chosen.quorumOf(l.live.available))
}

// wantsNoLease reports whether this node cannot serve, or is leaving its shard to a replica.
func (l *leader) wantsNoLease() bool {
	return l.data.stuck() || l.me.exit() != nil || l.pause.yielded()
}

// awaitsMembers reports whether a restarted strict primary still waits, for up to T/2, for an in-sync member to report
// its position. That report could show that the primary's files lack writes.
func (l *leader) awaitsMembers(rec *bus.Rec) bool {
	return l.data.resumed && l.cfg.Strict && l.now-l.listeningSince < l.t()/2 && slices.ContainsFunc(rec.ISR, func(x bus.Member) bool {
		q := l.members.find(x.ID)
		return q != nil && q != l.me && !q.failed() && !q.leaving() && q.statAt == 0
	})
}

// checkLease notices that the lease has been acquired or has expired.
func (l *leader) checkLease(rec *bus.Rec) {
	ls := &l.lease
	held := l.now < l.expiry() && !ls.released
	if held == ls.held {
		return
	}
	ls.held = held
	if held {
		l.data.resumed = false
		l.out.event(EvLeaseHeld, l.self, rec.Epoch, "valid for %d ms", (ls.expires-l.now)/Millisecond)
	} else {
		l.out.event(EvLeaseLost, l.self, rec.Epoch, "expired %d ms ago", (l.now-ls.expires)/Millisecond)
		l.out.refuse("serve-lease-expired", fmt.Sprintf("epoch=%d", rec.Epoch))
	}
	l.out.viewDirty = true
}

// countLeaseAck records voter i's grant for the request sent at sentAt. granted is 0 if the voter does not name a duration.
func (l *leader) countLeaseAck(i int, sentAt, granted Mono) {
	ls := &l.lease
	if sentAt <= 0 || sentAt > l.now || sentAt < ls.shortenedAt || i >= len(ls.acked) {
		return
	}
	ls.refused[i] = false
	duration := l.rules.leaseDuration(l.t(), granted)
	ls.renewAt = min(ls.renewAt, ls.requestedAt+duration/5)
	ls.acked[i] = max(ls.acked[i], l.rules.leaseStart(sentAt, l.now)+l.withDrift(duration))
}

func (l *leader) forgetLeaseAcks() {
	l.lease.acked, l.lease.refused = make([]Mono, len(l.chosen.voters)), make([]bool, len(l.chosen.voters))
}

// extendLease moves the expiry to the latest time until which a quorum honors the lease.
func (l *leader) extendLease() {
	ls := &l.lease
	for _, end := range ls.acked {
		if end > 0 && (ls.provisional || end > ls.expires) && l.chosen.isQuorum(func(i int) bool { return ls.acked[i] >= end }) {
			ls.expires, ls.provisional = max(ls.expires, end), false
		}
	}
}

// timeoutLowered gives up the part of the lease that exceeds the new node timeout.
func (l *leader) timeoutLowered() {
	ls, end := &l.lease, l.now+l.leaseSpan()
	ls.expires, ls.shortenedAt, ls.renewAt = min(ls.expires, end), l.now, l.now
	for i := range ls.acked {
		ls.acked[i] = min(ls.acked[i], end)
	}
}

// releaseLease durably gives up the current epoch for a handover.
func (l *leader) releaseLease() {
	l.lease.released, l.lease.held, l.out.viewDirty = true, false, true
	l.out.save("self")
}

// exitNotice returns what a primary announces at the end of a shutdown, which gives up its lease. It is nil on other nodes.
func (l *leader) exitNotice(stopped *Admin) *bus.Exit {
	final := stopped.Final
	if final.Marker != l.marker() { // the data side knows the offset of the last write only under its own marker
		final = l.data.stat().Position()
	}
	if !l.leads(l.chosen.myRec()) || final.Marker.IsZero() {
		return nil
	}
	return &bus.Exit{Final: final, Saved: stopped.Saved}
}

// trackClaimLease runs at each step until the cluster has voters.
func (l *leader) trackClaimLease() { l.claimLease.deadline = l.claimDeadline() }

// convertClaimLease turns the claim lease into a provisional lease when the cluster gets its first voters. The primary
// keeps serving for at most one renewal interval, so that clients see no gap before the first grant. lockedAt is when
// this node accepted the first voter configuration. Serving until T after that is safe, because a new voter elects no
// primary for T. If the configuration may be older, lockedAt is 0 and there is no provisional lease.
func (l *leader) convertClaimLease(lockedAt Mono) {
	if l.claimLease.deadline == 0 {
		return
	}
	l.lease.provisionalUntil = 0
	if lockedAt != 0 {
		l.lease.provisionalUntil = min(l.claimLease.deadline, l.now+l.t()/5, lockedAt+l.leaseSpan())
	}
	l.claimLease.deadline = 0
}

func (l *leader) claimDeadline() Mono {
	if len(l.me.row.Slots) == 0 {
		return Never
	}
	c := &l.claimLease
	if l.members.fullMesh() || l.now >= c.cachedUntil || l.members.changes != c.cachedFor {
		c.cached, c.cachedUntil, c.cachedFor = l.computeClaimDeadline(), l.now+l.tickEvery(), l.members.changes
	}
	return c.cached
}

func (l *leader) computeClaimDeadline() Mono {
	heard := l.claimLease.heard[:0]
	for _, p := range l.members.nodes {
		if p != l.me && l.owners.holdsClaim(p) {
			at := p.plainAt
			// Meeting a node counts as hearing it. A node from the state file must be heard: it may have voters by now.
			if p.addedAt > l.status.voter.startedAt {
				at = max(at, p.addedAt)
			}
			heard = append(heard, at)
		}
	}
	l.claimLease.heard = heard
	need := (len(heard) + 1) / 2 // for a majority, together with this node
	if need == 0 {
		return Never
	}
	slices.Sort(heard)
	if at := heard[len(heard)-need]; at != 0 {
		return at + l.leaseSpan()
	}
	return 0
}
