package ft

import (
	"slices"
	"sort"

	"github.com/sextantdb/sextant/store/slot"
)

// orderBySlot returns the documents in the order of their slots.
func orderBySlot(docs []docEntry) []uint16 {
	next, order := make([]uint16, slot.Count+1), make([]uint16, len(docs))
	for i := range docs {
		next[docs[i].slot+1]++
	}
	for s := range slot.Count {
		next[s+1] += next[s]
	}
	for i := range docs {
		order[next[docs[i].slot]] = uint16(i)
		next[docs[i].slot]++
	}
	return order
}

// slotFilter restricts views to some slots. While slots migrate, every query needs one. Nearly all documents of a segment are then
// on the same side, so the filter reads only those on the other.
type slotFilter struct {
	slots *slot.Set
	ends  []int // of consecutive runs of slots, which are alternately outside and inside
	cuts  []int // scratch memory: ends as positions in segment.bySlot
}

// newSlotFilter returns nil if all occupied slots are inside.
func newSlotFilter(slots, occupied *slot.Set) *slotFilter {
	sides := [2]slot.Set{*occupied, *occupied}
	sides[0].Subtract(slots)
	if sides[0].Empty() {
		return nil
	}
	sides[1].Subtract(&sides[0])
	f := &slotFilter{slots: slots}
	for end, found := sides[1].Next(0); found; end, found = sides[1-len(f.ends)%2].Next(int(end)) {
		f.ends = append(f.ends, int(end))
	}
	f.ends = append(f.ends, slot.Count)
	return f
}

func (f *slotFilter) apply(v *view) {
	all := *v
	if v.bySlot == nil || len(f.ends)*seekCost > len(v.docs) {
		v.live = slices.Clone(v.live)
		for doc := range all.live.all {
			if !f.slots.Has(v.docs[doc].slot) {
				v.exclude(doc)
			}
		}
		return
	}
	var sizes [2]int
	f.cuts = append(f.cuts[:0], 0)
	for run, end := range f.ends {
		f.cuts = append(f.cuts, sort.Search(len(v.bySlot), func(i int) bool { return int(v.docs[v.bySlot[i]].slot) >= end }))
		sizes[run%2] += f.cuts[run+1] - f.cuts[run]
	}
	run, move := 0, v.exclude
	if sizes[1] < sizes[0] {
		*v, run, move = view{segment: v.segment, live: make(bitset, len(v.live))}, 1, v.include
	} else if sizes[0] > 0 {
		v.live = slices.Clone(v.live)
	}
	for ; run < len(f.ends); run += 2 {
		for _, doc := range v.bySlot[f.cuts[run]:f.cuts[run+1]] {
			if all.live.has(int(doc)) {
				move(int(doc))
			}
		}
	}
}
