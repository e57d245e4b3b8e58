package core

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// A primary removes a replica that has delayed a commit for the ack timeout. If its own links to the voters are unreliable, it
// extends that time (roundtrips.go). This file limits the extension.

const (
	// spellTimeouts is for how many node timeouts a replica must be on time before its spell of lateness ends.
	spellTimeouts = 2
	// frozenAckTimeouts is the length, in ack timeouts, of a stall that ordinary packet loss does not explain. By default it is
	// 3 s, in which TCP loses one segment four times.
	frozenAckTimeouts = 6
	// calmAckTimeouts is for how many ack timeouts of a stall the links must stay reliable to end the extension. A few probes get
	// through despite packet loss, but the 50 of this period do not.
	calmAckTimeouts = 2
)

// lateSpell is a series of stalls of one replica. They share one extension, so a replica that catches up between its stalls
// cannot block commits again and again. That holds only while the other voters answer within the ack timeout. Otherwise the primary
// may be losing packets, and each stall gets its own extension.
type lateSpell struct {
	late        bool // at the last observation
	lateAt      Mono // the last time at which it was late
	stallSince  Mono // when commits began to wait in the last stall
	waited      Mono // how long commits have waited in all stalls since countedFrom
	countedFrom Mono // the start of the spell, or when the other voters last failed to answer in time

	excusedBy []bus.NodeID // the voters whose unreliable links have extended the wait
	excusedAt Mono         // when they last did
	usedUp    bool         // the extension is over
}

// lateObservation is what a primary knows about one replica and the other voters at one time.
type lateObservation struct {
	now, ackTimeout, nodeTimeout Mono

	late           bool // the replica has delayed a commit for the ack timeout
	votersTimedOut bool // no quorum without the replica has answered every probe within the ack timeout since countedFrom

	// deciding is set if the primary would remove the replica now. Only then are the following fields read.
	deciding     bool
	mayExtend    bool         // the ack timeout is the default, and the replica is a known node that has not failed
	silentFor    Mono         // of the replica, on the bus
	votersSteady bool         // a quorum without the replica has answered every probe in time for frozenAckTimeouts
	suspected    []bus.NodeID // see suspectedLinks
}

// step records an observation, and reports whether the replica stays in the in-sync set. Repeating an observation changes nothing.
func (s *lateSpell) step(o lateObservation) (keep bool) {
	if o.late && !s.late {
		s.stallSince = max(o.now-o.ackTimeout, s.lateAt)
		s.lateAt = s.stallSince
	}
	if o.late {
		s.waited += o.now - s.lateAt
		s.lateAt = o.now
	}
	s.late = o.late
	if o.votersTimedOut {
		s.waited = 0
		s.usedUp = false
		s.countedFrom = o.now
	}
	if !o.late || !o.deciding {
		return true
	}
	if !o.mayExtend {
		return false
	}

	stall := o.now - s.stallSince
	overLimit := max(s.waited, stall) >= o.nodeTimeout+o.ackTimeout
	// Packet loss at this primary that stalled both of the replica's connections for so long would also have stalled a probe.
	// Voters that are only short of CPU still count as steady.
	frozen := o.votersSteady && min(stall, o.silentFor) >= frozenAckTimeouts*o.ackTimeout
	s.usedUp = s.usedUp || overLimit || frozen
	if s.usedUp {
		return false
	}

	if len(o.suspected) > 0 {
		s.excusedAt = o.now
		s.excusedBy = append(s.excusedBy, o.suspected...)
		sortIDs(s.excusedBy)
		s.excusedBy = slices.Compact(s.excusedBy)
	}
	calm := o.now - max(s.excusedAt, s.stallSince)
	return len(s.excusedBy) > 0 && calm < calmAckTimeouts*o.ackTimeout
}

// over reports whether the replica has been on time for long enough to get a new extension.
func (s *lateSpell) over(now, nodeTimeout Mono) bool { return now-s.lateAt > spellTimeouts*nodeTimeout }

// describe gives the reason for the replica's removal.
func (s *lateSpell) describe() string {
	text := fmt.Sprintf("it has delayed a commit for %d ms", (s.lateAt-s.stallSince)/Millisecond)
	if s.waited > s.lateAt-s.stallSince {
		text += fmt.Sprintf(" (%d ms with its earlier stalls)", s.waited/Millisecond)
	}
	if len(s.excusedBy) > 0 {
		text += "; this node extended the wait because these voters answered late: " + shorts(s.excusedBy)
	}
	return text
}

// trackSpells updates the spells from the data side's report.
func (k *inSyncKeeper) trackSpells() {
	for _, x := range k.required.Members {
		if k.spells[x.ID] == nil && k.dataSideReports(k.data.report.Late, x) {
			if k.spells == nil {
				k.spells = map[bus.NodeID]*lateSpell{}
			}
			k.spells[x.ID] = &lateSpell{countedFrom: k.now}
		}
	}
	for id, spell := range k.spells {
		spell.step(k.observeLateness(id))
		if spell.over(k.now, k.t()) {
			delete(k.spells, id)
		}
	}
}

// decideOnLate returns the reason to remove a late replica, or "" if this primary keeps waiting for it.
func (k *inSyncKeeper) decideOnLate(replica bus.NodeID) string {
	o := k.observeLateness(replica)
	o.deciding = true
	if q := k.members.find(replica); k.cfg.AckTimeout <= 0 && q != nil && !q.failed() {
		o.mayExtend = true
		o.silentFor = k.live.silent(q)
		o.suspected = k.suspectedLinks(replica)
		o.votersSteady = k.quorumWithout(replica, func(r *roundTrips) bool {
			return r.steadySince(k.now-frozenAckTimeouts*o.ackTimeout, k.now, o.ackTimeout)
		})
	}
	spell := k.spells[replica]
	if spell.step(o) {
		return ""
	}
	return spell.describe()
}

// observeLateness returns the observation of a replica that has a spell, without the fields for a decision.
func (k *inSyncKeeper) observeLateness(replica bus.NodeID) lateObservation {
	o := lateObservation{now: k.now, ackTimeout: k.ackTimeout(), nodeTimeout: k.t()}
	o.late = slices.ContainsFunc(k.required.Members, func(x bus.Member) bool {
		return x.ID == replica && k.dataSideReports(k.data.report.Late, x)
	})
	since := k.spells[replica].countedFrom
	o.votersTimedOut = !k.quorumWithout(replica, func(r *roundTrips) bool { return !r.timedOutSince(since, k.now, o.ackTimeout) })
	return o
}

// quorumWithout reports whether this primary and the voters with good links form a quorum without the replica.
func (k *inSyncKeeper) quorumWithout(replica bus.NodeID, good func(*roundTrips) bool) bool {
	return k.chosen.quorumOf(func(id bus.NodeID) bool {
		return id == k.self || id != replica && good(k.lease.roundTripsTo(id))
	})
}
