package commit

import (
	"slices"
	"time"
)

// This file decides which members of a strict primary's in-sync set are late.

// trickleTimeouts is for how many ack timeouts a member that keeps advancing may delay a reply.
const trickleTimeouts = 4

// delays is what Report has observed about the waiting replies and the members.
type delays struct {
	// demand has the uncommitted values of Journal.NeededOffset, each with the time at which it was first seen. Both ascend. At most one
	// sample is older than trickleTimeouts.
	demand  []sample
	members map[Member]memberProgress
}

// memberProgress has the highest offsets of a member on any connection, so that a reconnection is no progress.
type memberProgress struct {
	acked, received int64
	advancingUntil  time.Duration // an ack timeout after its last progress
}

// delayingReplies returns Report.Slow and Report.Late in strict mode. A member is late if it has delayed a reply for an ack timeout
// without progress, or for trickleTimeouts despite it.
func (s *State) delayingReplies(now time.Duration) (slow, late uint64) {
	z := &s.set
	timeout := z.required.AckTimeout
	z.delays.sampleDemand(sample{now, s.journal.NeededOffset()}, z.acked, trickleTimeouts*timeout)
	delayingFor := func(limit time.Duration) uint64 {
		for _, old := range slices.Backward(z.delays.demand) {
			if now-old.at > limit {
				return s.membersBehind(old.offset)
			}
		}
		return 0
	}
	stalled := delayingFor(timeout) &^ s.advancingMembers(now)
	return delayingFor(z.required.slowAfter()), stalled | delayingFor(trickleTimeouts*timeout)
}

func (d *delays) sampleDemand(needed sample, committed int64, keep time.Duration) {
	if n := len(d.demand); n == 0 || needed.offset > d.demand[n-1].offset {
		d.demand = append(d.demand, needed)
	}
	d.demand = slices.DeleteFunc(d.demand, func(x sample) bool { return x.offset <= committed })
	for len(d.demand) > 1 && needed.at-d.demand[1].at > keep {
		d.demand = slices.Delete(d.demand, 0, 1)
	}
}

// lacksOldestWrite reports whether a member had not even received the oldest write that it has yet to acknowledge. Otherwise reading
// more is no progress, as when its fsync hangs.
func (d *delays) lacksOldestWrite(p memberProgress) bool {
	i := slices.IndexFunc(d.demand, func(x sample) bool { return x.offset > p.acked })
	return i >= 0 && p.received < d.demand[i].offset
}

// advancingMembers samples the members, and returns a bit for each that has made progress within the last ack timeout.
func (s *State) advancingMembers(now time.Duration) (bits uint64) {
	d, required := &s.set.delays, s.set.required
	next := make(map[Member]memberProgress, len(required.Members))
	for i, m := range required.Members {
		p, known := d.members[m]
		acked, received := s.ackedBy(m), s.receivedBy(m)
		if known && (acked > p.acked || received > p.received && d.lacksOldestWrite(p)) {
			p.advancingUntil = now + required.AckTimeout
		}
		p.acked, p.received = max(p.acked, acked), max(p.received, received)
		next[m] = p
		if now < p.advancingUntil {
			bits |= 1 << i
		}
	}
	d.members = next
	return bits
}

// receivedBy returns the highest Replica.Received of m on an open connection.
func (s *State) receivedBy(m Member) (received int64) {
	for i := range s.replicas {
		if r := &s.replicas[i]; r.Member == m {
			received = max(received, r.Received)
		}
	}
	return received
}
