package store

import (
	"slices"
	"sync/atomic"

	"github.com/sextantdb/sextant/store/slot"
)

// KeyList visits, in steps, the keys that Txn.Keys would have visited when the list was created. Writers record the keys that appear or
// disappear ahead of it, so it needs no lock between steps.
type KeyList struct {
	// Immutable.
	s      *Store
	space  int
	now    int64 // keys that expired earlier are left out
	hidden *slot.Set

	// Owned by the caller of Step.
	at      listPos
	drained int // stripes whose vanished keys have been visited

	stripes []listStripe // nil before Detach; each is guarded by its stripe
	flushed atomic.Bool
	bytes   atomic.Int64 // of the changes
}

// listPos is a position in the order of slots and hashes.
type listPos struct {
	slot int
	hash uint64
}

type listStripe struct {
	passed listPos
	// changes has the keys that appeared (false) or vanished (true) before the list reached them.
	changes map[string]bool
}

// changeBytes is the memory of an entry of listStripe.changes without its key.
const changeBytes = 48

// ListKeys begins a list of the current database. REQUIRES: BeginAll.
func (t *Txn) ListKeys() *KeyList {
	l := &KeyList{s: t.s, space: t.space, hidden: t.s.hiddenSlots.Load()}
	if t.view != ViewStream {
		l.now = t.now
	}
	return l
}

// Detach lets the list outlive its transaction, which must still be open. The caller must Close it.
func (l *KeyList) Detach() {
	l.stripes = slices.Repeat([]listStripe{{passed: l.at}}, len(l.s.stripes))
	l.s.keyLists.update(func(all []*KeyList) []*KeyList { return append(all, l) })
}

// Close ends the recording of changes. It needs no lock.
func (l *KeyList) Close() {
	if l.stripes != nil {
		l.s.keyLists.update(func(all []*KeyList) []*KeyList {
			return slices.DeleteFunc(all, func(other *KeyList) bool { return other == l })
		})
	}
}

// Bytes is the memory of the recorded changes. It needs no lock.
func (l *KeyList) Bytes() int64 { return l.bytes.Load() }

// Flushed reports whether keys have been removed or moved in bulk, which makes the list invalid.
func (l *KeyList) Flushed() bool { return l.flushed.Load() }

// Step visits about count keys in the stripes that t holds. Unless it is done, it returns the stripe that it needs next.
func (l *KeyList) Step(t *Txn, count int, fn func(key []byte)) (stripe int, done bool) {
	for l.at.slot < slot.Count {
		stripe = l.s.Stripe(slot.Slot(l.at.slot))
		if count <= 0 || !t.HoldsStripe(stripe) {
			return stripe, false
		}
		count -= 1 + l.scan(t, stripe, count, fn)
	}
	for ; l.drained < len(l.stripes); l.drained++ {
		if !t.HoldsStripe(l.drained) || !l.stripes[l.drained].drain(count, fn) {
			return l.drained, false
		}
	}
	return 0, true
}

// scan advances within one slot, and returns the number of entries that it has seen.
func (l *KeyList) scan(t *Txn, stripe, count int, fn func(key []byte)) (seen int) {
	state := &listStripe{}
	if l.stripes != nil {
		state = &l.stripes[stripe]
	}
	sl, from := slot.Slot(l.at.slot), l.at.hash
	l.at.hash = 0
	if tab, st := t.visitIn(l.space, sl); tab != nil && !hides(l.hidden, sl) {
		// If the table has shrunk, the tags of a segment may be too coarse to find the position.
		_, ref := st.segmentOf(tab, from)
		exact := from<<st.seg(ref).depth<<16 == 0
		seen, l.at.hash = st.scanStep(tab, from, count, func(b block) {
			key := entryKey(b)
			if _, appeared := state.changes[string(key)]; !appeared && l.shows(entryExpire(b)) && (exact || l.s.SpotOf(key).Hash >= from) {
				fn(key)
			}
		})
	}
	if l.at.hash == 0 {
		l.at.slot = l.s.nextOccupied(l.space, l.at.slot+1, nil)
	}
	state.passed = l.at
	return seen
}

// drain visits the vanished keys among up to count changes, and reports whether no change is left.
func (s *listStripe) drain(count int, fn func(key []byte)) bool {
	s.passed = listPos{slot: slot.Count}
	for key, vanished := range s.changes {
		count--
		if count < 0 {
			return false
		}
		delete(s.changes, key)
		if vanished {
			fn([]byte(key))
		}
	}
	return true
}

func (l *KeyList) shows(expireAt int64) bool { return expireAt == NoExpire || expireAt >= l.now }

// toggle records that the key at p has vanished or appeared. A second change undoes the first.
func (l *KeyList) toggle(p *place, vanished bool) {
	if p.space != l.space {
		return
	}
	key := entryKey(p.b)
	spot := l.s.SpotOf(key)
	s, sl := &l.stripes[l.s.Stripe(spot.Slot)], int(spot.Slot&l.s.slotMask)
	if sl < s.passed.slot || sl == s.passed.slot && spot.Hash < s.passed.hash || hides(l.hidden, spot.Slot) {
		return
	}
	if _, changed := s.changes[string(key)]; changed {
		delete(s.changes, string(key))
		l.bytes.Add(-int64(changeBytes + len(key)))
		return
	}
	if s.changes == nil {
		s.changes = map[string]bool{}
	}
	s.changes[string(key)] = vanished
	l.bytes.Add(int64(changeBytes + len(key)))
}

// keyLists holds the detached lists of a store. It is copied on write.
type keyLists struct{ lists atomic.Pointer[[]*KeyList] }

func (k *keyLists) all() []*KeyList {
	if p := k.lists.Load(); p != nil {
		return *p
	}
	return nil
}

func (k *keyLists) update(edit func([]*KeyList) []*KeyList) {
	for {
		old := k.lists.Load()
		if lists := edit(slices.Clone(k.all())); k.lists.CompareAndSwap(old, &lists) {
			return
		}
	}
}
