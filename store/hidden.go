package store

import (
	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/slot"
)

// Hide replaces the set of hidden slots. Their keys are left out of Scan, Keys, RandomKey, VisibleKeys and VisibleCounts, and are
// neither evicted nor actively expired. Lookups, writes and snapshots still see them. It may be called from any goroutine.
func (s *Store) Hide(slots slot.Set) {
	old := s.hiddenSlots.Load()
	if old == nil && slots.Empty() || old != nil && *old == slots {
		return
	}
	if s.noSlots {
		panic("store: Hide with Options.NoSlots")
	}
	if o := s.observer.Load(); o != nil {
		(*o).SlotsHidden(slots)
	}
	if old == nil {
		s.keysAtHide.Store(s.totals.keys.Load())
	}
	if slots.Empty() {
		s.hiddenSlots.Store(nil)
	} else {
		s.hiddenSlots.Store(&slots)
	}
	// End updates a stripe's hidden counts. The caller may hold stripes, so a busy one is left to its next End.
	var t Txn
	for i := range s.stripes {
		if t.TryBeginStripe(s, 0, i) {
			t.End()
		}
	}
}

// hiddenCountsStale reports whether Hide has left the hidden counts of a held stripe to End.
func (t *Txn) hiddenCountsStale() (stale bool) {
	now := t.s.hiddenSlots.Load()
	if t.only != nil {
		return t.only.hidden != now
	}
	t.eachStripe(func(st *stripe) { stale = stale || st.hidden != now })
	return stale
}

// recountHidden moves the counts of the slots that were hidden or revealed since its last call. REQUIRES: the stripe's lock.
func (s *Store) recountHidden(st *stripe) {
	was, now := st.hidden, s.hiddenSlots.Load()
	st.hidden = now
	for space := range st.parts {
		p := st.parts[space].Load()
		if p == nil {
			continue
		}
		tables := s.tablesOf(p)
		for i := range tables {
			switch tab := &tables[i]; {
			case !tab.used():
			case hides(now, tab.slot()) && !hides(was, tab.slot()):
				p.addHidden(st, tab, 1)
			case hides(was, tab.slot()) && !hides(now, tab.slot()):
				p.addHidden(st, tab, -1)
			}
		}
	}
}

// addHidden adds a table's keys to the hidden counts, or subtracts them if sign is -1.
func (p *part) addHidden(st *stripe, tab *table, sign int64) {
	p.slotted().hiddenKeys.Add(sign * int64(st.keysOf(tab)))
	if p.volatile() == 0 {
		return
	}
	st.eachSegment(tab, 0, func(_ arena.Ref, g *segment) bool {
		p.slotted().hiddenVolatile.Add(sign * int64(g.volatile))
		return true
	})
}

// VisibleCounts is DBSize and Expires without the hidden slots. It takes no lock, so concurrent writes make it approximate.
func (s *Store) VisibleCounts(db int) (keys, expires int64) {
	if s.noSlots {
		return s.DBSize(db), s.Expires(db)
	}
	s.eachPart(db, func(p *part) {
		keys += max(p.keys()-p.slotted().hiddenKeys.Load(), 0)
		expires += max(p.volatile()-p.slotted().hiddenVolatile.Load(), 0)
	})
	return keys, expires
}

// Hidden reports whether sl is hidden.
func (s *Store) Hidden(sl slot.Slot) bool { return hides(s.hiddenSlots.Load(), sl) }

// NextHidden returns the first hidden slot from sl on.
func (s *Store) NextHidden(sl slot.Slot) (slot.Slot, bool) {
	if hidden := s.hiddenSlots.Load(); hidden != nil {
		return hidden.Next(int(sl))
	}
	return 0, false
}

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

// Generation changes whenever a whole database is flushed or swapped, and with the key groups.
func (s *Store) Generation() uint64 { return s.generation.Load() }
