package store

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/store/slot"
)

// heldSlots has one bit for each slot.
type heldSlots [slot.Count / 64]atomic.Uint64

// SetHeld marks or unmarks a slot whose keys ActiveExpire must leave alone. To mark it, the caller must hold its stripe.
func (s *Store) SetHeld(sl slot.Slot, held bool) {
	if word, bit := &s.held[sl/64], uint64(1)<<(sl%64); held {
		word.Or(bit)
	} else {
		word.And(^bit)
	}
}

// SetFrozen replaces a second set of held slots, which has another owner. To add a slot, the caller must hold its stripe.
func (s *Store) SetFrozen(slots slot.Set) {
	for i, word := range slots {
		s.frozen[i].Store(word)
	}
}

// Held reports whether SetHeld or SetFrozen has marked sl.
func (s *Store) Held(sl slot.Slot) bool {
	return (s.held[sl/64].Load()|s.frozen[sl/64].Load())&(1<<(sl%64)) != 0
}
