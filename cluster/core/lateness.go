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

// observe records whether the replica is late, which it is after delaying a commit for ackTimeout.
func (s *lateSpell) observe(late bool, now, ackTimeout Mono) {
	if late && !s.late {
		s.stallSince = max(now-ackTimeout, s.lateAt)
		s.lateAt = s.stallSince
	}
	if late {
		s.waited += now - s.lateAt
		s.lateAt = now
	}
	s.late = late
}

func (s *lateSpell) excuse(voters []bus.NodeID, now Mono) {
	s.excusedAt = now
	s.excusedBy = append(s.excusedBy, voters...)
	sortIDs(s.excusedBy)
	s.excusedBy = slices.Compact(s.excusedBy)
}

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
func (l *leader) trackSpells() {
	s := &l.inSync
	for _, x := range s.required.Members {
		if s.spells[x.ID] == nil && l.dataSideReports(l.data.report.Late, x) {
			if s.spells == nil {
				s.spells = map[bus.NodeID]*lateSpell{}
			}
			s.spells[x.ID] = &lateSpell{countedFrom: l.now}
		}
	}
	for id, spell := range s.spells {
		late := slices.ContainsFunc(s.required.Members, func(x bus.Member) bool { return x.ID == id && l.dataSideReports(l.data.report.Late, x) })
		spell.observe(late, l.now, l.ackTimeout())
		if !l.quorumAnsweredSince(spell.countedFrom, id) {
			spell.waited, spell.usedUp, spell.countedFrom = 0, false, l.now
		}
		if l.now-spell.lateAt > spellTimeouts*l.t() {
			delete(s.spells, id)
		}
	}
}

// quorumAnsweredSince reports whether a quorum without the replica has answered every probe within the ack timeout since then.
func (l *leader) quorumAnsweredSince(since Mono, replica bus.NodeID) bool {
	return l.chosen.quorumOf(func(id bus.NodeID) bool {
		return id == l.self || id != replica && !l.roundTripsTo(id).timedOutSince(since, l.now, l.ackTimeout())
	})
}

// extendsWait reports whether this primary keeps waiting for the late replica q, and notes the voters that are the reason.
func (l *leader) extendsWait(q *peer, spell *lateSpell) bool {
	if l.cfg.AckTimeout > 0 || q == nil || q.failed {
		return false
	}
	waited := max(spell.waited, spell.lateAt-spell.stallSince)
	spell.usedUp = spell.usedUp || waited >= l.t()+l.ackTimeout() || l.replicaFrozen(q, spell)
	if spell.usedUp {
		return false
	}
	if voters := l.suspectedLinks(q.row.ID); len(voters) > 0 {
		spell.excuse(voters, l.now)
	}
	calm := l.now - max(spell.excusedAt, spell.stallSince)
	return len(spell.excusedBy) > 0 && calm < calmAckTimeouts*l.ackTimeout()
}

// replicaFrozen reports whether q has long been silent on both of its connections, while a quorum has answered every probe within
// the ack timeout. Packet loss at this primary that stalled two connections for so long would also have stalled a probe. Voters
// that are only short of CPU pass this test.
func (l *leader) replicaFrozen(q *peer, spell *lateSpell) bool {
	window := frozenAckTimeouts * l.ackTimeout()
	steady := func(id bus.NodeID) bool {
		return id == l.self || id != q.row.ID && l.roundTripsTo(id).steadySince(l.now-window, l.now, l.ackTimeout())
	}
	return l.now-spell.stallSince >= window && l.members.silent(q) >= window && l.chosen.quorumOf(steady)
}
