package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// When a replica delays a commit, the fault can be on either side. A primary that is losing packets must not remove a healthy
// replica from the in-sync set, because the shard could then not fail over. The primary tells the two cases apart by the round
// trips of its lease requests, which voters of every release answer without waiting for their disks.

const (
	// latePenalty is how many prompt round trips make up for a late one. Even at 40 % packet loss, a single one is often prompt.
	latePenalty = 8
	// maxPenalty bounds how long a link that has recovered counts as unreliable.
	maxPenalty = 2 * latePenalty
)

// roundTrips judges a primary's link to one voter. It compares with the link's own best time, so distance is not a fault.
type roundTrips struct {
	recent  [16]Mono // a ring of the last round trip times
	samples int
	penalty int // the prompt round trips that are needed before the link is reliable

	timedOutAt Mono // the end of the last wait for an answer that exceeded the ack timeout
	resumedAt  Mono // the end of the last such pause between requests

	sentAt       Mono // the last request
	pendingSince Mono // the oldest unanswered request; 0 if there is none
}

func (r *roundTrips) sent(now, ackTimeout Mono) {
	if now-r.sentAt > ackTimeout {
		r.resumedAt = now
	}
	r.sentAt = now
	if r.pendingSince == 0 {
		r.pendingSince = now
	}
}

// answered records the answer to the request of sentAt. Requests that waited behind one retransmission count once.
func (r *roundTrips) answered(sentAt, now, margin, ackTimeout Mono) {
	if r.pendingSince == 0 || sentAt < r.pendingSince {
		return
	}
	if r.overdue(now, ackTimeout) {
		r.timedOutAt = now
	}
	if r.overdue(now, margin) {
		r.penalty = min(r.penalty+latePenalty, maxPenalty)
	} else {
		r.penalty = max(r.penalty-1, 0)
	}
	r.recent[r.samples%len(r.recent)] = now - sentAt
	r.samples++
	r.pendingSince = 0
}

func (r *roundTrips) overdue(now, margin Mono) bool {
	if r.pendingSince == 0 || r.samples == 0 {
		return false
	}
	best := slices.Min(r.recent[:min(r.samples, len(r.recent))])
	return now-r.pendingSince > best+best/4+margin
}

func (r *roundTrips) reliable(now, margin Mono) bool {
	return r.samples > 0 && r.penalty == 0 && !r.overdue(now, margin)
}

// steadySince reports whether the voter has been probed since the given time, and has always answered within the ack timeout.
func (r *roundTrips) steadySince(since, now, ackTimeout Mono) bool {
	return r.samples > 0 && r.resumedAt < since && !r.timedOutSince(since, now, ackTimeout)
}

// timedOutSince reports whether an answer has taken longer than the ack timeout since the given time.
func (r *roundTrips) timedOutSince(since, now, ackTimeout Mono) bool {
	return r.timedOutAt >= since || r.overdue(now, ackTimeout)
}

// roundTripMargin is at most 100 ms by default, which is half of TCP's shortest retransmission timeout.
func (e *env) roundTripMargin() Mono { return e.ackTimeout() / 5 }

// probeVoters sends extra lease requests while a commit is slow, so that the evidence is ready when the replica becomes late.
// Each waits for the previous answer, because a following packet would trigger a fast retransmission and hide a loss.
func (k *inSyncKeeper) probeVoters(rec *bus.Rec) {
	if !k.data.report.SlowCommit || k.cfg.AckTimeout > 0 || !k.lease.held || k.lease.withholdsRenewal(rec) {
		k.probeAt = 0
		return
	}
	if k.now < k.probeAt {
		return
	}
	k.probeAt = k.now + max(k.roundTripMargin()/5, Millisecond)
	req := k.lease.leaseRequest(rec)
	for _, v := range k.chosen.voters {
		if r := k.lease.roundTripsTo(v); v != k.self && (r.pendingSince == 0 || k.now-r.sentAt >= k.retryEvery()) {
			k.lease.requestLease(v, req)
		}
	}
}

func (h *leaseHolder) roundTripsTo(voter bus.NodeID) *roundTrips {
	if h.roundTrips == nil {
		h.roundTrips = map[bus.NodeID]*roundTrips{}
	}
	if h.roundTrips[voter] == nil {
		h.roundTrips[voter] = &roundTrips{}
	}
	return h.roundTrips[voter]
}

// abandonRoundTrips follows a change of the voters, who do not answer the requests of another version.
func (h *leaseHolder) abandonRoundTrips() {
	for id, r := range h.roundTrips {
		r.pendingSince = 0
		if !slices.Contains(h.chosen.voters, id) {
			delete(h.roundTrips, id)
		}
	}
}

// suspectedLinks returns the voters whose links are unreliable, if this primary's own network may be why a replica is late. Only a
// third voter can show that.
func (k *inSyncKeeper) suspectedLinks(replica bus.NodeID) []bus.NodeID {
	reliable := func(id bus.NodeID) bool {
		return id == k.self || k.lease.roundTripsTo(id).reliable(k.now, k.roundTripMargin())
	}
	if k.chosen.quorumOf(reliable) {
		return nil
	}
	return slices.DeleteFunc(without(k.chosen.voters, replica), reliable)
}
