package capacity

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/store/slot"
)

// A large slot exceeds both the bytes of its shard and the room of the fullest target, divided by largeSlotDivisor.
const largeSlotDivisor = 100

// Target is a shard that may receive slots.
type Target struct {
	Quota int   // the number of slots that it should get
	Room  int64 // the bytes that it can take without eviction
}

// Pack chooses count of one shard's slots and their targets, so that no target evicts. It meets the quotas in order, as far as the
// slots fit. If the shard must be emptied, it exceeds them where necessary. REQUIRES: there is a target.
func Pack(slots slot.Set, count int, size func(slot.Slot) int64, targets []Target) []slot.Set {
	p, empties := packing{size: size, placed: make([]slot.Set, len(targets)), rest: slots, due: count}, count == slots.Len()
	for _, t := range targets {
		p.room = append(p.room, t.Room)
	}
	p.large = max(Bytes(&slots, size), slices.Min(p.room)) / largeSlotDivisor
	if empties {
		p.placeLarge()
	}
	for i, t := range targets {
		p.fill(i, t.Quota)
	}
	for i := range targets {
		if empties {
			p.fill(i, slot.Count)
		}
	}
	return p.placed
}

// Bytes returns the size of slots.
func Bytes(slots *slot.Set, size func(slot.Slot) int64) (bytes int64) {
	for s := range slots.All {
		bytes += size(s)
	}
	return bytes
}

// packing is a partial assignment of one shard's slots. room and placed have one element for each target.
type packing struct {
	size   func(slot.Slot) int64
	room   []int64
	placed []slot.Set
	rest   slot.Set
	due    int   // the slots that are still to be placed
	large  int64 // the size above which a slot is large
}

// place assigns s to a target if it fits.
func (p *packing) place(s slot.Slot, to int) bool {
	if p.size(s) > max(p.room[to], 0) {
		return false
	}
	p.room[to] -= p.size(s)
	p.placed[to].Add(s)
	p.rest.Remove(s)
	p.due--
	return true
}

// placeLarge assigns the slots that matter to the targets' memory first, the largest to the target with the most room.
func (p *packing) placeLarge() {
	large := slices.DeleteFunc(slices.Collect(p.rest.All), func(s slot.Slot) bool { return p.size(s) <= p.large })
	slices.SortStableFunc(large, func(a, b slot.Slot) int { return cmp.Compare(p.size(b), p.size(a)) })
	for _, s := range large {
		p.place(s, slices.Index(p.room, slices.Max(p.room)))
	}
}

// fill assigns slots in ascending order until a target has limit slots or is full. It skips only large slots, which keeps
// ranges together.
func (p *packing) fill(to, limit int) {
	missing := min(limit-p.placed[to].Len(), p.due)
	for s, more := p.rest.Next(0); more && missing > 0; s, more = p.rest.Next(int(s) + 1) {
		if p.place(s, to) {
			missing--
		} else if p.size(s) <= p.large {
			return
		}
	}
}
