package topology

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/slot"
)

// Transit is the state of atomic slot migration that a shard replicates with its data. The keys of these slots count only in the
// shard that the slot map names, so one change of the map moves them all.
type Transit struct {
	// Incoming slots are being copied into the shard.
	Incoming slot.Set
	// Outgoing slots are frozen: their handoff may have been proposed, so no command may run on them.
	Outgoing slot.Set
	// MapVersion is the version of the primary's slot map when it last changed the sets.
	MapVersion uint64
}

// Slots returns all slots in transit.
func (t *Transit) Slots() slot.Set {
	all := t.Incoming
	all.Union(&t.Outgoing)
	return all
}

// Has reports whether s is in transit.
func (t *Transit) Has(s slot.Slot) bool { return t.Incoming.Has(s) || t.Outgoing.Has(s) }

// Release ends the transit of slots.
func (t *Transit) Release(slots *slot.Set) {
	t.Incoming.Subtract(slots)
	t.Outgoing.Subtract(slots)
}

// IsForeign reports whether s is in transit and its keys do not count in the shard of v. That is false for an outgoing slot
// without an owner, because no other shard keeps its keys.
func (t *Transit) IsForeign(v *View, s slot.Slot) bool {
	_, owned := v.OwnerOf(s)
	return !v.MyShardOwns(s) && (t.Incoming.Has(s) || owned && t.Outgoing.Has(s))
}

// Foreign returns the slots for which IsForeign holds.
func (t *Transit) Foreign(v *View) (foreign slot.Set) {
	all := t.Slots()
	for s := range all.All {
		if t.IsForeign(v, s) {
			foreign.Add(s)
		}
	}
	return foreign
}

// ShardOwns reports whether shard owns all of slots.
func (v *View) ShardOwns(shard bus.ShardID, slots *slot.Set) bool {
	for s := range slots.All {
		if i, owned := v.OwnerOf(s); !owned || v.Nodes[i].Shard != shard {
			return false
		}
	}
	return true
}
