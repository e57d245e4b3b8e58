package store

import (
	"math"

	"github.com/sextantdb/sextant/store/arena"
)

// FlushDB empties database db and returns how many keys there were. It detaches tables in
// O(slots); Reclaim frees them. REQUIRES: BeginAll.
func (t *Txn) FlushDB(db int) (n int64) {
	t.requireAll()
	t.rearranging()
	if o := t.reportKeys(); o != nil {
		o.Flushed(db)
	}
	t.s.generation.Add(1)
	space := int(t.s.spaces[db].Load())
	for _, l := range t.s.keyLists.all() {
		if l.space == space {
			l.flushed.Store(true)
		}
	}
	t.eachStripe(func(st *stripe) {
		t.touchWatchedOf(st, db, space)
		p := st.parts[space].Load()
		if p == nil {
			return
		}
		t.flushed = true
		t.s.totals.flushing.Store(true)
		n += p.keys()
		for _, tab := range t.s.tablesOf(p) {
			if tab.used() {
				t.detach(st, space, tab)
			}
		}
		t.s.dropPart(st, space)
	})
	t.dirty += n
	t.noteDatabase(db)
	return n
}

// FlushAll is FlushDB for every database.
func (t *Txn) FlushAll() (n int64) {
	for db := range t.s.databases {
		n += t.FlushDB(db)
	}
	t.s.content.Store(0)
	return n
}

// detached is a table that no space has any more.
type detached struct {
	table
	space  int
	keys   int       // not freed yet
	heldBy *Snapshot // the snapshot that was running, which may still need its entries
	walked bool      // it has walked the table
	reaped int       // Reclaim has freed the segments before this place
}

// detach hands an unlinked table to Reclaim, which retires the entries that a running snapshot still needs.
func (t *Txn) detach(st *stripe, space int, tab table) {
	gone := &detached{table: tab, space: space, keys: st.keysOf(&tab)}
	if sn := t.s.snap; sn != nil && sn.db[space] != unsaved {
		gone.heldBy = sn
	}
	st.garbage = append(st.garbage, gone)
	st.garbageKeys.Add(int64(gone.keys))
}

// SwapDB exchanges two databases, O(watches). REQUIRES: BeginAll.
func (t *Txn) SwapDB(a, b int) {
	if a == b {
		return
	}
	t.requireAll()
	if o := t.reportKeys(); o != nil {
		o.Swapped(a, b)
	}
	t.s.generation.Add(1)
	sa, sb := t.s.spaces[a].Load(), t.s.spaces[b].Load()
	t.eachStripe(func(st *stripe) {
		t.touchWatchedOf(st, a, int(sa), int(sb))
		t.touchWatchedOf(st, b, int(sa), int(sb))
	})
	t.s.spaces[a].Store(sb)
	t.s.spaces[b].Store(sa)
	t.SelectDB(t.db)
	t.dirty++
	t.noteDatabase(a)
	t.noteDatabase(b)
}

// Reclaim frees detached tables and large deleted objects of the stripes held, up to budget keys and blocks or a few more, and
// returns how many keys are left there to be freed (housekeeping calls it in steps).
// What a running snapshot still needs is retired instead, and does not count.
func (t *Txn) Reclaim(budget int) (left int64) { return t.reclaim(budget, true) }

// ReclaimNow frees all that Reclaim would, for a synchronous flush. It does not add to Stats.LazyFreed.
func (t *Txn) ReclaimNow() {
	for t.reclaim(math.MaxInt32, false) > 0 {
	}
}

// ReclaimSync is Reclaim for one step of a synchronous flush. It does not add to Stats.LazyFreed.
func (t *Txn) ReclaimSync(budget int) (left int64) { return t.reclaim(budget, false) }

func (t *Txn) reclaim(budget int, background bool) (left int64) {
	t.rearranging()
	t.eachStripe(func(st *stripe) {
		kept := st.garbage[:0]
		for _, tab := range st.garbage {
			switch {
			case budget > 0 && t.reap(st, tab, &budget, background):
			default:
				left += int64(tab.keys)
				kept = append(kept, tab)
			}
		}
		for ; budget > 0 && st.retired.n.Load() > 0 && t.s.snap.Aborted(); budget-- {
			st.freeRetired()
		}
		budget = st.freeDying(budget, background)
		left += int64(len(st.dying))
		clear(st.garbage[len(kept):])
		if st.garbage = kept; len(kept) == 0 {
			st.garbage = nil
		}
	})
	return left
}

// reap frees entries and segments of a detached table, and reports whether all are freed.
func (t *Txn) reap(st *stripe, tab *detached, budget *int, background bool) bool {
	for bits := st.bitsOf(&tab.table); tab.reaped < 1<<bits; {
		if *budget <= 0 {
			return false
		}
		r := st.refAt(&tab.table, tab.reaped)
		g := st.seg(r)
		words, n := g.all(), 0
		for ; n < len(words) && *budget > 0; n++ { // only large values use up the budget within a segment
			if g.volatile > 0 && entryFlags(st.entryAt(words[n]))&flagExpire != 0 {
				g.volatile--
			}
			*budget -= t.reapEntry(st, tab, arena.Ref(words[n]&refMask), *budget)
		}
		tab.keys -= n
		st.garbageKeys.Add(int64(-n))
		if background {
			st.lazyFreed.Add(int64(n))
		}
		if *budget -= n + 1; n < len(words) {
			g.n = uint16(copy(words, words[n:]))
			if d := st.directoryOf(&tab.table); d != nil {
				d.keys -= n
			}
			return false
		}
		tab.reaped += 1 << (bits - g.depth)
		st.freeSegment(r)
	}
	st.dropDirectory(&tab.table)
	return true
}

// reapUnitBytes is how much of a large string counts as one key in the budget of Reclaim. Unmapping takes time in proportion to size.
const reapUnitBytes = 8 << 10

// reapEntry frees or retires an entry of a detached table, and returns the budget that its value has used.
func (t *Txn) reapEntry(st *stripe, tab *detached, ref arena.Ref, budget int) (used int) {
	b := st.entries.At(ref)
	if sn := t.s.snap; sn == tab.heldBy && sn.needs(b, tab.space) {
		sn.retire(st, ref, tab.space)
		return 0
	}
	if entryFlags(b)&flagOutline != 0 {
		used = len(st.payload(b)) / reapUnitBytes
	}
	if st.freeValue(b) != nil {
		dying := len(st.dying)
		if used = st.freeDropped(budget); len(st.dying) > dying {
			st.dying[dying].flushed = true
		}
	}
	st.entries.Free(ref, entrySize(b))
	return used
}
