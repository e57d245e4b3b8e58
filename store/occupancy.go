package store

import (
	"math/bits"
	"sync/atomic"

	"github.com/sextantdb/sextant/store/slot"
)

// maxOccupancies bounds the memory of the occupancy bitmaps. With more spaces, those that are congruent modulo it share one.
const maxOccupancies = 32

// occupancy has a bit for each slot that may have keys, which lets a walk skip the other slots without locking their stripes.
// A bit is written under the lock of its slot's stripe. Creating a table sets it, and a walk that finds the slot empty clears it.
// Deleting a key leaves it set, so a transaction that deletes and recreates a key cannot hide the key from a concurrent walk.
type occupancy [slot.Count / 64]atomic.Uint64

func (s *Store) occupancyOf(space int) *occupancy { return &s.occupancies[space%maxOccupancies] }

func (o *occupancy) add(sl slot.Slot) {
	if word, bit := &o[sl>>6], uint64(1)<<(sl&63); word.Load()&bit == 0 {
		word.Or(bit)
	}
}

// addTo adds the slots that may have keys to set.
func (o *occupancy) addTo(set *slot.Set) {
	for i := range o {
		set[i] |= o[i].Load()
	}
}

// nextOccupied returns the first slot from sl on that may have keys in a space and is in only, or slot.Count. A nil only means
// all slots.
func (s *Store) nextOccupied(space, sl int, only *slot.Set) int {
	o, mask := s.occupancyOf(space), ^uint64(0)<<(sl&63)
	words := o[:s.slotMask>>6+1]
	for i := sl >> 6; i < len(words); i, mask = i+1, ^uint64(0) {
		for i%8 == 0 && i+8 < len(words) && allZero((*[8]atomic.Uint64)(words[i:i+8])) {
			i, mask = i+8, ^uint64(0)
		}
		word := words[i].Load() & mask
		if word != 0 && only != nil {
			word &= only[i]
		}
		if word != 0 {
			return i<<6 + bits.TrailingZeros64(word)
		}
	}
	return slot.Count
}

func allZero(w *[8]atomic.Uint64) bool {
	return w[0].Load()|w[1].Load()|w[2].Load()|w[3].Load()|w[4].Load()|w[5].Load()|w[6].Load()|w[7].Load() == 0
}

// visit returns the table of sl in the current database for a walk, or nil if the slot is empty or hidden. It clears the bit of
// an empty slot. REQUIRES: the slot's stripe is held.
func (t *Txn) visit(sl slot.Slot) (*table, *stripe) {
	tab, st := t.visitIn(t.space, sl)
	if t.s.Hidden(sl) {
		return nil, st
	}
	return tab, st
}

// visitIn is visit for any space, and includes hidden slots. It clears no bit while a KeyList is detached, which must reach every slot
// that had keys.
func (t *Txn) visitIn(space int, sl slot.Slot) (*table, *stripe) {
	if invariants {
		t.requireHeld(sl)
	}
	st := &t.s.stripes[sl&t.s.stripeMask]
	tab := t.s.table(st.parts[space].Load(), sl)
	if tab == nil && t.dirty == 0 && len(t.s.keyLists.all()) == 0 && !t.s.occupied(st, space, sl) {
		t.s.occupancyOf(space)[sl>>6].And(^(uint64(1) << (sl & 63)))
	}
	return tab, st
}

// occupied reports whether any space that shares the bitmap of space has keys in sl.
func (s *Store) occupied(st *stripe, space int, sl slot.Slot) bool {
	for i := space % maxOccupancies; i < len(st.parts); i += maxOccupancies {
		if s.table(st.parts[i].Load(), sl) != nil {
			return true
		}
	}
	return false
}
