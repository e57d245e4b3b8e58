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
func (l *leader) roundTripMargin() Mono { return l.ackTimeout() / 5 }

// probeVoters sends extra lease requests while a commit is slow, so that the evidence is ready when the replica becomes late.
// Each waits for the previous answer, because a following packet would trigger a fast retransmission and hide a loss.
func (l *leader) probeVoters(rec *bus.Rec) {
	s := &l.inSync
	if !l.data.report.SlowCommit || l.cfg.AckTimeout > 0 || !l.lease.held || l.withholdsRenewal(rec) {
		s.probeAt = 0
		return
	}
	if l.now < s.probeAt {
		return
	}
	s.probeAt = l.now + max(l.roundTripMargin()/5, Millisecond)
	req := l.leaseRequest(rec)
	for _, v := range l.chosen.voters {
		if r := l.roundTripsTo(v); v != l.self && (r.pendingSince == 0 || l.now-r.sentAt >= l.retryEvery()) {
			l.requestLease(v, req)
		}
	}
}

func (l *leader) roundTripsTo(voter bus.NodeID) *roundTrips {
	s := &l.inSync
	if s.roundTrips == nil {
		s.roundTrips = map[bus.NodeID]*roundTrips{}
	}
	if s.roundTrips[voter] == nil {
		s.roundTrips[voter] = &roundTrips{}
	}
	return s.roundTrips[voter]
}

// abandonRoundTrips follows a change of the voters, who do not answer the requests of another version.
func (l *leader) abandonRoundTrips() {
	for id, r := range l.inSync.roundTrips {
		r.pendingSince = 0
		if !slices.Contains(l.chosen.voters, id) {
			delete(l.inSync.roundTrips, id)
		}
	}
}

// suspectedLinks returns the voters whose links are unreliable, if this primary's own network may be why a replica is late. Only a
// third voter can show that.
func (l *leader) suspectedLinks(replica bus.NodeID) []bus.NodeID {
	reliable := func(id bus.NodeID) bool {
		return id == l.self || l.roundTripsTo(id).reliable(l.now, l.roundTripMargin())
	}
	if l.chosen.quorumOf(reliable) {
		return nil
	}
	return slices.DeleteFunc(without(l.chosen.voters, replica), reliable)
}
