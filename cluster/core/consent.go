package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/slot"
)

// Consent is the state of a command that may take slots from other primaries. Only a slot's owner can count its keys, so the
// driver must ask that node first.
type Consent uint8

const (
	// ConsentWaived runs the command without asking.
	ConsentWaived Consent = iota
	// ConsentNeeded runs the command only if it takes no slot from a reachable primary. Otherwise the reply has AdminReply.Owners,
	// or is an error for AdminMoveSlots, which several owners could not perform as one change.
	ConsentNeeded
	// ConsentGiven says that the owner has made the change itself.
	ConsentGiven
)

// losers returns the reachable primaries other than self that lose a slot if slots go to the shard to.
func (o *slotOwners) losers(slots *slot.Set, self bus.NodeID, to bus.ShardID) (ids []bus.NodeID) {
	for s := range slots.All {
		p := o.of(s)
		if p == nil || p.row.ID == self || p.row.Shard == to || p.marked() {
			continue
		}
		if !slices.Contains(ids, p.row.ID) {
			ids = append(ids, p.row.ID)
		}
	}
	return ids
}

// needsConsent replies with the owners to ask, if there are any.
func (m *Machine) needsConsent(a *Admin, slots *slot.Set, to bus.ShardID) bool {
	if a.Consent != ConsentNeeded {
		return false
	}
	owners := m.owners.losers(slots, m.self, to)
	if owners != nil {
		m.effects.Replies = append(m.effects.Replies, AdminReply{Tok: a.Tok, Owners: owners})
	}
	return owners != nil
}
