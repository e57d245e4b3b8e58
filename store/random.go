package store

import "github.com/sextantdb/sextant/store/slot"

// RandSeed returns Options.RandSeed, which should seed the numbers passed to DrawStripe.
func (s *Store) RandSeed() uint64 { return s.randSeed }

// DrawStripe returns a slot of the stripe that holds a random key of database db. It takes no lock.
func (s *Store) DrawStripe(db int, random uint64) (sl slot.Slot, ok bool) {
	n, counted := s.CountedKeys(db)
	if !counted {
		n = s.DBSize(db)
	}
	if n <= 0 {
		return 0, false
	}
	n = int64(random % uint64(n))
	space := s.spaces[db].Load()
	for i := range s.stripes {
		if p := s.stripes[i].parts[space].Load(); p != nil {
			n -= p.keys()
			if n < 0 {
				return slot.Slot(i), true
			}
		}
	}
	return 0, false
}

// oneOfSeveral returns the stripe that t holds if the store has others that t does not hold, and otherwise nil.
func (t *Txn) oneOfSeveral() *stripe {
	if len(t.s.stripes) == 1 {
		return nil
	}
	return t.only
}

// CanDraw reports whether RandomKey may be called for database db: all stripes are held, or one that has keys, none of them expired
// or hidden.
func (t *Txn) CanDraw(db int) bool {
	st := t.oneOfSeveral()
	if st == nil {
		return t.HoldsAll()
	}
	p := st.parts[t.s.spaces[db].Load()].Load()
	return p != nil && p.keys() > 0 && st.nextExpire.Load() >= t.now && t.s.hiddenSlots.Load() == nil
}

// RandomKey returns a random key of the current database that has not expired, each with
// the same chance; false if there seems to be none. It draws from the stripes held. REQUIRES: CanDraw.
func (t *Txn) RandomKey() (Entry, bool) {
	if st := t.oneOfSeveral(); st != nil {
		p := st.parts[t.space].Load()
		e, _ := t.nthOfPart(st, p, st.random(int(p.keys())), nil)
		return e, true
	}
	t.requireAll()
	st := &t.s.stripes[0]
	hidden := t.s.hiddenSlots.Load()
	total := int(t.keysOutside(hidden))
	if total == 0 {
		return Entry{}, false
	}
	for range 100 { // Redis, too, gives up when a replica's keys all seem expired
		if e := t.nthKey(st.random(total), hidden); t.view == ViewStream || !t.expired(e.b) {
			return e, true
		}
	}
	return Entry{}, false
}

// maxDrawBits bounds the correction for shallow segments in drawWeight, and so the number of draws in nthOfPart.
const maxDrawBits = 3

// drawWeight is the weight of a segment that was drawn from d and has the given number of candidate keys. A shallow segment has
// several directory entries and is drawn more often, so the weight is its keys per entry, scaled by 1<<maxDrawBits.
func (d *directory) drawWeight(g *segment, keys int) int {
	return keys << (maxDrawBits - min(d.bits-g.depth, maxDrawBits))
}

// nthKey is the key number n of the current database. REQUIRES: 0 <= n < keysOutside(hidden).
func (t *Txn) nthKey(n int, hidden *slot.Set) Entry {
	for i := range t.s.stripes {
		st := &t.s.stripes[i]
		p := st.parts[t.space].Load()
		if p == nil {
			continue
		}
		if k := int(p.keys()); n >= k && hidden == nil {
			n -= k
			continue
		}
		var e Entry
		e, n = t.nthOfPart(st, p, n, hidden)
		if e.b != nil {
			return e
		}
	}
	panic("store: the key counts are wrong")
}

// nthOfPart returns a key of the table that holds key number n of p. If p has fewer keys, it returns n less their number.
func (t *Txn) nthOfPart(st *stripe, p *part, n int, hidden *slot.Set) (e Entry, rest int) {
	tables := t.s.tablesOf(p)
	for j := range tables {
		tab := &tables[j]
		if !tab.used() || hides(hidden, tab.slot()) {
			continue
		}
		if keys := st.keysOf(tab); n >= keys {
			n -= keys
			continue
		}
		d := st.directoryOf(tab)
		if d == nil {
			return Entry{st.entryAt(st.seg(st.refAt(tab, 0)).all()[n]), t, st}, 0
		}
		for {
			// Accepting a segment in proportion to its weight makes all keys equally likely.
			g := st.seg(d.refs[st.random(len(d.refs))])
			if k := st.random(max(t.s.segMax, int(g.n)) << maxDrawBits); k < d.drawWeight(g, int(g.n)) {
				return Entry{st.entryAt(g.all()[k%int(g.n)]), t, st}, 0
			}
		}
	}
	return Entry{}, n
}
