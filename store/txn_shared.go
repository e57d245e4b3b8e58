package store

import (
	"math/bits"

	"github.com/sextantdb/sextant/store/slot"
)

// Borrow makes t neither lock, unlock nor wait from now on. REQUIRES: whenever t is open, another transaction holds its
// stripes and no other goroutine uses them. The store's totals are updated when that transaction ends.
func (t *Txn) Borrow() { t.locker.borrowed = true }

// NotesTouched reports whether the transaction keeps Touched notes.
func (t *Txn) NotesTouched() bool { return t.touch }

// NotesTouched reports whether a transaction that begins now would keep Touched notes.
func (s *Store) NotesTouched() bool { return s.noting.Load() != 0 }

// HoldsAll reports whether every stripe is held.
func (t *Txn) HoldsAll() bool {
	n := 0
	for _, word := range t.held {
		n += bits.OnesCount64(word)
	}
	return n == len(t.s.stripes)
}

// tryExtend is Extend without waiting.
func (t *Txn) tryExtend(sl slot.Slot) bool {
	n := sl & t.s.stripeMask
	if t.HoldsStripe(int(n)) {
		return true
	}
	if !t.locker.try(&t.s.stripes[n], false) {
		return false
	}
	t.hold(n)
	t.only, t.touch = nil, t.touch || t.s.noting.Load() != 0
	return true
}
