package store

import "github.com/sextantdb/sextant/store/slot"

// Hide replaces the set of hidden slots. Their keys are left out of Scan, Keys, RandomKey and VisibleKeys, and are neither evicted
// nor actively expired. Lookups, writes and snapshots still see them. It may be called from any goroutine.
func (s *Store) Hide(slots slot.Set) {
	if s.hiddenSlots.Load() == nil {
		s.keysAtHide.Store(s.totals.keys.Load())
	}
	if slots.Empty() {
		s.hiddenSlots.Store(nil)
	} else {
		s.hiddenSlots.Store(&slots)
	}
}

// Hidden reports whether sl is hidden.
func (s *Store) Hidden(sl slot.Slot) bool { return hides(s.hiddenSlots.Load(), sl) }

func hides(hidden *slot.Set, sl slot.Slot) bool { return hidden != nil && hidden.Has(sl) }

// VisibleKeys is DBSize of the current database without the hidden slots. REQUIRES: BeginAll, unless CountedKeys is available.
func (t *Txn) VisibleKeys() int64 {
	if t.HoldsAll() {
		return t.keysOutside(t.s.hiddenSlots.Load())
	}
	if n := t.s.totals.keys.Load(); t.s.hiddenSlots.Load() == nil {
		return n
	}
	return t.s.keysAtHide.Load() // Hide ran after the caller's CountedKeys
}

func (t *Txn) keysOutside(hidden *slot.Set) int64 {
	n := t.s.DBSize(t.db)
	if hidden != nil {
		for sl := range hidden.All {
			n -= int64(t.CountInSlot(sl))
		}
	}
	return n
}

// Generation changes whenever a whole database is flushed or swapped.
func (s *Store) Generation() uint64 { return s.generation.Load() }
