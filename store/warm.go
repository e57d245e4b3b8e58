package store

import (
	"math/bits"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/value"
)

// WarmMost is how many keys, and how many calls, a Warmer takes.
const WarmMost = value.WarmMost

// WarmAhead is how many commands of a primary's stream, or of an append only file, are warmed up for at a time.
const WarmAhead = 32

// warmCalls is from how many calls of one key in a row on its large value is warmed up for them: a few would gain nothing.
const warmCalls = 4

// Warmer brings the memory that lookups of some keys will need into the processor's cache,
// for all of them at a time. A lookup follows three addresses, each found at the one before; done one key
// after the other, every step waits for main memory. A Warmer takes the first step for all keys,
// then the second, then the third, and waits for none of them. For several calls of one key it goes on within the key's
// value, if that is a large one (value.Warmer).
//
// It changes nothing and its result is only a hint. It takes the stripes' locks for moments,
// one at a time but with Hold, and leaves keys alone whose stripe is locked. The zero value is ready; it is used by one
// goroutine that has no Txn open.
type Warmer struct {
	// Hold has the locks kept from the first step to the last, some microseconds: for who has the store nearly to himself.
	Hold bool
	// Borrowed says that the caller has exclusive use of the stripes of all its keys; see Txn.Borrow.
	Borrowed bool
	held     [MaxStripes / 64]uint64 // the stripes kept locked

	n     int
	items [WarmMost]warm
	last  []byte // the key of the last item
	calls [WarmMost]value.Foreseen
	added int // of calls

	lines arena.PrefetchQueue // of the current step
}

type warm struct {
	st *stripe
	Spot
	space    int
	from, to int  // of Warmer.calls
	hinted   bool // its segment was prefetched without the lock
}

// Add notes that a call will look up key of database db, and returns where that belongs. Beyond WarmMost calls it does nothing
// and reports false. REQUIRES: the bytes stay as they are until Run.
func (w *Warmer) Add(s *Store, db int, key []byte, call value.Foreseen) (spot Spot, ok bool) {
	if w.added == WarmMost {
		return Spot{}, false
	}
	w.calls[w.added] = call
	w.added++
	space := int(s.spaces[db].Load())
	if w.n > 0 && string(w.last) == string(key) && w.items[w.n-1].space == space {
		w.items[w.n-1].to++
		return w.items[w.n-1].Spot, true
	}
	spot = s.SpotOf(key)
	it := &w.items[w.n]
	it.st, it.Slot, it.Hash = &s.stripes[spot.Slot&s.stripeMask], spot.Slot, spot.Hash
	it.space, it.from, it.to = space, w.added-1, w.added
	w.lines.Add(uintptr(unsafe.Pointer(&s.hints[it.Slot&s.slotMask])))
	if p := it.st.parts[space].Load(); p != nil && !s.noSlots {
		if tables := p.slotted().direct.Load(); tables != 0 {
			w.lines.Add(tables + uintptr(tableBytes)*uintptr(spot.Slot>>s.stripeBits))
		}
	}
	w.last = key
	w.n++
	return spot, true
}

// Full reports whether Add would refuse another call.
func (w *Warmer) Full() bool { return w.added == WarmMost }

// Run warms up for the keys added since the last Run.
func (w *Warmer) Run(s *Store) {
	items := w.items[:w.n]
	w.n, w.added, w.last = 0, 0, nil
	w.lines.Flush()
	large := false // many values lie outside their entries
	for i := range items {
		it := &items[i]
		it.hinted = s.hints[it.Slot&s.slotMask].prefetch(&w.lines, it.Hash)
	}
	w.lines.Flush()
	for i := range items {
		it := &items[i]
		if it.hinted {
			continue
		}
		tab := w.enter(s, it)
		if tab == nil {
			it.st = nil
			continue
		}
		at, r := it.st.segmentOf(tab, it.Hash)
		seg := uintptr(it.st.tables.At(r))
		if d := it.st.directoryOf(tab); d == nil {
			prefetchSegment(&w.lines, seg, 0, 0)
		} else {
			// The tag depends on the segment's depth, which is not in the cache yet. It is nearly always the directory's, or one less.
			depth := d.bits
			if r == d.refs[at^1] {
				depth--
			}
			prefetchSegment(&w.lines, seg, tagOf(it.Hash, depth), uint64(d.keys)>>depth)
		}
		w.leave(s, it)
		w.lines.Flush() // per key: some processors drop most of a burst of hundreds of prefetches
	}
	for i := range items {
		it := &items[i]
		tab := w.enter(s, it)
		if tab == nil {
			continue
		}
		s.hints[it.Slot&s.slotMask].update(it.st, tab)
		b := uintptr(it.entry(tab))
		large = large || it.st.values.stats.Blocks*largeShare > it.st.entries.Blocks()
		w.leave(s, it)
		if b != 0 {
			w.lines.Add(b)
			w.lines.Add(b + 64)
			w.lines.Add(b + 96) // half of the entries of a hundred bytes reach into a third line
			w.lines.Flush()
		}
	}
	if large {
		w.prefetchValues(s, items)
	}
	for i := range items {
		it := &items[i]
		if it.to-it.from < warmCalls {
			continue
		}
		if tab := w.enter(s, it); tab != nil {
			if b := it.entry(tab); b != nil {
				if o, ok := (Entry{b: b, st: it.st}).Object().(value.Warmer); ok {
					o.Warm(w.calls[it.from:it.to])
				}
			}
			w.leave(s, it)
		}
	}
	for i, bit := range w.held {
		for ; bit != 0; bit &= bit - 1 {
			stripeLocker{}.release(s, &s.stripes[i<<6+bits.TrailingZeros64(bit)])
		}
	}
	w.held = [MaxStripes / 64]uint64{}
}

// Large values are prefetched once more than one key in largeShare has one.
const largeShare = 8

// prefetchValues follows the entries to their large values in two passes: first the handles, then the blocks.
func (w *Warmer) prefetchValues(s *Store, items []warm) {
	for pass := range 2 {
		for i := range items {
			it := &items[i]
			tab := w.enter(s, it)
			if tab == nil {
				continue
			}
			if b := it.entry(tab); b != nil && entryFlags(b)&flagOutline != 0 {
				off, _ := inlineAt(b)
				if handle := &it.st.values.blocks[get64(b, off)]; pass == 0 {
					w.lines.Add(uintptr(unsafe.Pointer(handle)))
				} else {
					for line := range uintptr(4) {
						w.lines.Add(uintptr(unsafe.Pointer(*handle)) + 64*line)
					}
				}
			}
			w.leave(s, it)
		}
		w.lines.Flush()
	}
}

// entry is the first entry that may be the key's, or nil. REQUIRES: the stripe's lock.
func (it *warm) entry(tab *table) block {
	_, r := it.st.segmentOf(tab, it.Hash)
	g := it.st.seg(r)
	tag := tagOf(it.Hash, g.depth)
	words := g.all()
	if i := search(words, tag); i < len(words) && words[i]>>48 == tag {
		return it.st.entries.At(arena.Ref(words[i] & refMask))
	}
	return nil
}

// enter locks the stripe, unless that is held, and returns the key's table; nil, with nothing to leave, if there is none
// or somebody else is in the stripe.
func (w *Warmer) enter(s *Store, it *warm) *table {
	if it.st == nil {
		return nil
	}
	n := it.Slot & s.stripeMask
	held, bit := &w.held[n>>6], uint64(1)<<(n&63)
	if *held&bit == 0 && !w.Borrowed {
		if !it.st.mu.TryLock(false) {
			return nil
		}
		if w.Hold {
			*held |= bit
		}
	}
	if tab := s.table(it.st.parts[it.space].Load(), it.Slot&s.slotMask); tab != nil {
		return tab
	}
	w.leave(s, it)
	return nil
}

// leave ends enter.
func (w *Warmer) leave(s *Store, it *warm) {
	if !w.Hold && !w.Borrowed {
		stripeLocker{}.release(s, it.st)
	}
}
