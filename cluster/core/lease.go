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

// leaseHolder requests and counts the grants of this primary's lease. The state is volatile.
type leaseHolder struct {
	*env
	members *membership  // read only
	live    *liveness    // read only
	chosen  *chosenState // read only
	owners  *slotOwners
	data    *localData
	status  nodeStatus
	office  *office     // read only
	pause   *writePause // read only
	out     *output

	leaseState
}

// leaseState is a primary's right to serve.
type leaseState struct {
	acked    []Mono // by voter index: the earliest time at which that voter's grant ends
	refused  []bool // by voter index: it has promised a higher epoch, and has granted nothing since
	expires  Mono   // the latest time until which a quorum honors the lease
	held     bool   // the lease was valid at the last step
	released bool   // given up for a handover

	renewAt     Mono
	requestedAt Mono // of the last renewal
	// shortenedAt is when this primary last asked for a shorter lease. Answers to earlier requests do not count.
	shortenedAt Mono

	// provisional is true while expires is provisionalUntil, the remainder of the claim lease.
	provisional      bool
	provisionalUntil Mono

	announcedUnleased bool // bus.StatUnleased as last sent to the shard

	claimLease claimLease
	roundTrips map[bus.NodeID]*roundTrips // of the requests, by voter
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

func (h *leaseHolder) expiry() Mono { return h.rules.servesUntil(h.expires) }

// deadline is the time after which this node must not execute commands on its shard's slots.
func (h *leaseHolder) deadline() Mono {
	if h.dormant() || h.me.exit() != nil {
		return 0
	}
	if !h.chosen.formed() {
		return h.claimDeadline()
	}
	rec := h.chosen.myRec()
	if rec.IsZero() && !h.chosen.isReplica() {
		return h.provisionalUntil
	}
	if !h.office.leads(rec) || h.released {
		return 0
	}
	return h.expiry()
}

// leaseExpired is why a primary without a lease does not serve.
const leaseExpired = "primary lease expired"

// leaseRefusal returns why the primary of record must not serve. It is empty if it may, or if this node is not that primary.
func (h *leaseHolder) leaseRefusal() string {
	switch rec := h.chosen.myRec(); {
	case !h.chosen.formed() || rec.Primary.ID != h.self:
	case !h.office.leads(rec):
		return notElected
	case h.released, h.pause.released:
		return handingOver
	case h.now >= h.expiry():
		return leaseExpired
	}
	return ""
}

// unleased is bus.StatUnleased.
func (h *leaseHolder) unleased() bool {
	return h.chosen.formed() && h.chosen.myRec().Primary.ID == h.self && !h.held && (!h.released || h.pause.released)
}

// unleasedChanged reports whether this primary has lost or regained its lease since the last call.
func (h *leaseHolder) unleasedChanged() bool {
	was := h.announcedUnleased
	h.announcedUnleased = h.unleased()
	return was != h.announcedUnleased
}

// wake returns when the next renewal is due, or the lease ends.
func (h *leaseHolder) wake() Mono {
	at := Never
	if h.office.leading && h.sendsRequests() {
		at = h.renewAt
	}
	if h.office.leading && h.held {
		at = min(at, h.expiry())
	}
	return at
}

// roleChanged drops the lease when this node begins or ceases to lead.
func (h *leaseHolder) roleChanged() {
	h.released, h.expires, h.held, h.provisional, h.renewAt = false, 0, false, false, h.now
	if !h.office.leading {
		h.roundTrips = nil
	} else if h.now < h.provisionalUntil {
		h.expires, h.provisional = h.provisionalUntil, true
	}
}

// elected counts the acceptances of this node's record as grants, so that it serves at once. A primary that has only raised its epoch
// keeps its lease.
func (h *leaseHolder) elected(promoted bool) {
	if promoted {
		h.released, h.expires, h.held = false, 0, false
	}
	h.extendLease()
	h.renewAt = h.now + (h.expires-h.now)/5
}

// votersChanged asks the new voters at once.
func (h *leaseHolder) votersChanged() {
	h.forgetLeaseAcks()
	h.abandonRoundTrips()
	h.renewNow()
}

// end stops serving under the grants so far.
func (h *leaseHolder) end() { h.expires, h.provisional = min(h.expires, h.now), false }

// onRefusal records that voter i will never renew this epoch's lease. It reports whether the others can still grant one.
func (h *leaseHolder) onRefusal(i int) bool {
	h.refused[i] = true
	return !h.chosen.blocks(func(i int) bool { return h.refused[i] || !h.live.available(h.chosen.voters[i]) })
}

// renewNow makes the next step request a renewal.
func (h *leaseHolder) renewNow() { h.renewAt = h.now }

// sendsRequests is false after a handover's release, unless the primary has yielded too because that release waits for the disk.
func (h *leaseHolder) sendsRequests() bool { return !h.released || h.pause.released }

// relinquish ends the lease of a primary that has yielded. The next requests then end it at the voters.
func (h *leaseHolder) relinquish() {
	h.end()
	h.forgetLeaseAcks()
	h.renewNow()
}

// renewLease sends the renewal requests if they are due, and reports whether it did.
func (h *leaseHolder) renewLease(rec *bus.Rec) bool {
	if !h.sendsRequests() || h.now < h.renewAt {
		return false
	}
	if h.withholdsRenewal(rec) && !h.pause.released {
		h.renewAt = h.now + h.tickEvery()
		return false
	}
	interval := h.t() / 5
	if h.expires <= h.now || h.provisional {
		interval = min(interval, h.members.resendEvery())
	}
	h.renewAt, h.requestedAt = h.now+interval, h.now
	req := h.leaseRequest(rec)
	if h.pause.released { // a voter shortens a lease to the duration of the newest request
		req.Duration, h.shortenedAt = 1, h.now+1
	}
	for _, v := range h.chosen.voters {
		h.requestLease(v, req)
	}
	return true
}

func (h *leaseHolder) leaseRequest(rec *bus.Rec) *bus.LeaseReq {
	return &bus.LeaseReq{Shard: rec.Shard, Epoch: rec.Epoch, TSend: int64(h.now), Stat: h.status.stat(), Duration: int64(h.t()), Floor: h.data.report.Floor}
}

func (h *leaseHolder) requestLease(voter bus.NodeID, req *bus.LeaseReq) {
	h.roundTripsTo(voter).sent(h.now, h.ackTimeout())
	h.out.sendUrgent(voter, req, h.chosen.voterVer, 0)
}

// withholdsRenewal reports whether this primary could not serve under a lease, or would only delay its successor.
func (h *leaseHolder) withholdsRenewal(rec *bus.Rec) bool {
	return h.wantsNoLease() || h.awaitsMembers(rec) || h.rules.renewalFutile(h.now >= h.expires, h.chosen.quorumOf(h.live.available))
}

// wantsNoLease reports whether this node cannot serve, or is leaving its shard to a replica.
func (h *leaseHolder) wantsNoLease() bool {
	return h.data.stuck() || h.me.exit() != nil || h.pause.yielded()
}

// awaitsMembers reports whether a restarted strict primary still waits, for up to T/2, for an in-sync member to report
// its position. That report could show that the primary's files lack writes.
func (h *leaseHolder) awaitsMembers(rec *bus.Rec) bool {
	return h.data.resumed && h.cfg.Strict && h.now-h.listeningSince < h.t()/2 && slices.ContainsFunc(rec.ISR, func(x bus.Member) bool {
		q := h.members.find(x.ID)
		return q != nil && q != h.me && !q.failed() && !q.leaving() && q.statAt == 0
	})
}

// checkLease notices that the lease has been acquired or has expired.
func (h *leaseHolder) checkLease(rec *bus.Rec) {
	held := h.now < h.expiry() && !h.released
	if held == h.held {
		return
	}
	h.held = held
	if held {
		h.data.resumed = false
		h.out.event(EvLeaseHeld, h.self, rec.Epoch, "valid for %d ms", (h.expires-h.now)/Millisecond)
	} else if !h.pause.released {
		h.out.event(EvLeaseLost, h.self, rec.Epoch, "expired %d ms ago", (h.now-h.expires)/Millisecond)
		h.out.refuse("serve-lease-expired", fmt.Sprintf("epoch=%d", rec.Epoch))
	}
	h.out.viewDirty = true
}

// countLeaseAck records voter i's grant for the request sent at sentAt. granted is 0 if the voter does not name a duration.
func (h *leaseHolder) countLeaseAck(i int, sentAt, granted Mono) {
	if len(h.acked) != len(h.chosen.voters) {
		h.forgetLeaseAcks()
	}
	if sentAt <= 0 || sentAt > h.now || sentAt < h.shortenedAt {
		return
	}
	h.refused[i] = false
	duration := h.rules.leaseDuration(h.t(), granted)
	h.renewAt = min(h.renewAt, h.requestedAt+duration/5)
	h.acked[i] = max(h.acked[i], h.rules.leaseStart(sentAt, h.now)+h.withDrift(duration))
}

func (h *leaseHolder) forgetLeaseAcks() {
	h.acked, h.refused = make([]Mono, len(h.chosen.voters)), make([]bool, len(h.chosen.voters))
}

// extendLease moves the expiry to the latest time until which a quorum honors the lease.
func (h *leaseHolder) extendLease() {
	for _, end := range h.acked {
		if end > 0 && (h.provisional || end > h.expires) && h.chosen.isQuorum(func(i int) bool { return h.acked[i] >= end }) {
			h.expires, h.provisional = max(h.expires, end), false
		}
	}
}

// timeoutLowered gives up the part of the lease that exceeds the new node timeout.
func (h *leaseHolder) timeoutLowered() {
	end := h.now + h.leaseSpan()
	h.expires, h.shortenedAt, h.renewAt = min(h.expires, end), h.now, h.now
	for i := range h.acked {
		h.acked[i] = min(h.acked[i], end)
	}
}

// releaseLease durably gives up the current epoch for a handover.
func (h *leaseHolder) releaseLease() {
	h.released, h.held, h.out.viewDirty = true, false, true
	h.out.save("self")
}

// exitNotice returns what a primary announces at the end of a shutdown, which gives up its lease. It is nil on other nodes.
func (h *leaseHolder) exitNotice(stopped *Admin) *bus.Exit {
	final := stopped.Final
	if final.Marker != h.office.marker() { // the data side knows the offset of the last write only under its own marker
		final = h.data.stat().Position()
	}
	if !h.office.leads(h.chosen.myRec()) || final.Marker.IsZero() {
		return nil
	}
	return &bus.Exit{Final: final, Saved: stopped.Saved}
}

// trackClaimLease runs at each step until the cluster has voters.
func (h *leaseHolder) trackClaimLease() { h.claimLease.deadline = h.claimDeadline() }

// convertClaimLease turns the claim lease into a provisional lease when the cluster gets its first voters. The primary
// keeps serving for at most one renewal interval, so that clients see no gap before the first grant. lockedAt is when
// this node accepted the first voter configuration. Serving until T after that is safe, because a new voter elects no
// primary for T. If the configuration may be older, lockedAt is 0 and there is no provisional lease.
func (h *leaseHolder) convertClaimLease(lockedAt Mono) {
	if h.claimLease.deadline == 0 {
		return
	}
	h.provisionalUntil = 0
	if lockedAt != 0 {
		h.provisionalUntil = min(h.claimLease.deadline, h.now+h.t()/5, lockedAt+h.leaseSpan())
	}
	h.claimLease.deadline = 0
}

func (h *leaseHolder) claimDeadline() Mono {
	if len(h.me.row.Slots) == 0 {
		return Never
	}
	c := &h.claimLease
	if h.members.fullMesh() || h.now >= c.cachedUntil || h.members.changes != c.cachedFor {
		c.cached, c.cachedUntil, c.cachedFor = h.computeClaimDeadline(), h.now+h.tickEvery(), h.members.changes
	}
	return c.cached
}

func (h *leaseHolder) computeClaimDeadline() Mono {
	heard := h.claimLease.heard[:0]
	for _, p := range h.members.nodes {
		if p != h.me && h.owners.holdsClaim(p) {
			at := p.plainAt
			// Meeting a node counts as hearing it. A node from the state file must be heard: it may have voters by now.
			if p.addedAt > h.status.voter.startedAt {
				at = max(at, p.addedAt)
			}
			heard = append(heard, at)
		}
	}
	h.claimLease.heard = heard
	need := (len(heard) + 1) / 2 // for a majority, together with this node
	if need == 0 {
		return Never
	}
	slices.Sort(heard)
	if at := heard[len(heard)-need]; at != 0 {
		return at + h.leaseSpan()
	}
	return 0
}
