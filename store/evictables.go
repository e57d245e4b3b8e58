package store

import (
	"math/bits"

	"github.com/sextantdb/sextant/store/slot"
)

// Eviction samples neighbors in a table. If most keys are blessed, it would read many entries for each candidate. Such a part gets an
// index of its evictable keys instead, when eviction first samples it. Writes keep the index current, and samples add the older keys.

const (
	// A part gets an index if more than 1/indexFromShare of the keys that the policy covers are blessed, and loses it below
	// 1/indexUntilShare.
	indexFromShare, indexUntilShare = 2, 4
	// fillStepKeys is about how many keys one sample examines for an incomplete index.
	fillStepKeys = 256
	// minEvictableCells is the smallest table of an index.
	minEvictableCells = 4
	// drawTries bounds the cells that a sample reads for each key. At least an eighth of the cells are in use.
	drawTries = 16
)

// evictables is the index of one part. It is a hash set with linear probing. The stripe's lock guards it.
type evictables struct {
	volatile bool     // it has only keys with an expiry time; immutable
	cells    []uint64 // see cellOf; 0 is free. The length is a power of two.
	n        int      // cells in use
	fill     listPos  // the keys from here on may be missing
}

// cellOf packs the slot of a table and the high bits of a hash, which are enough to find the key.
func cellOf(home slot.Slot, hash uint64) uint64 {
	return hash&^(slot.Count-1) | slot.Count | uint64(home)
}

func (x *evictables) home(cell uint64) int {
	return int(cell * 0x9e3779b97f4a7c15 >> (65 - bits.Len(uint(len(x.cells)))))
}

// find returns the position of a cell, or the free one where it belongs.
func (x *evictables) find(cell uint64) int {
	i := x.home(cell)
	for x.cells[i] != 0 && x.cells[i] != cell {
		i = (i + 1) & (len(x.cells) - 1)
	}
	return i
}

func (x *evictables) resize(st *stripe, size int) {
	old := x.cells
	st.goBytes += 8 * int64(size-len(old))
	x.cells = make([]uint64, size)
	for _, cell := range old {
		if cell != 0 {
			x.cells[x.find(cell)] = cell
		}
	}
}

func (x *evictables) add(st *stripe, cell uint64) {
	i := x.find(cell)
	if x.cells[i] != 0 {
		return
	}
	x.cells[i] = cell
	x.n++
	if 4*x.n > 3*len(x.cells) {
		x.resize(st, 2*len(x.cells))
	}
}

func (x *evictables) remove(st *stripe, cell uint64) {
	gap, mask := x.find(cell), len(x.cells)-1
	if x.cells[gap] == 0 {
		return
	}
	x.cells[gap] = 0
	x.n--
	for i := (gap + 1) & mask; x.cells[i] != 0; i = (i + 1) & mask {
		if (i-x.home(x.cells[i]))&mask >= (i-gap)&mask {
			x.cells[gap], x.cells[i], gap = x.cells[i], 0, i
		}
	}
	if 8*x.n < len(x.cells) && len(x.cells) > minEvictableCells {
		x.resize(st, len(x.cells)/2)
	}
}

func (x *evictables) covers(b block) bool {
	return !blessed(b) && (!x.volatile || entryFlags(b)&flagExpire != 0)
}

// blessedShareExceeds reports whether more than 1/share of all keys are blessed, or of those with an expiry time.
func (p *part) blessedShareExceeds(share int64, volatile bool) bool {
	covered := p.keys()
	if volatile {
		covered = p.volatile()
	}
	return share*p.blessedKeys(volatile) > covered
}

// updateEvictables is countEvictable for a key that is not blessed.
func (p *place) updateEvictables(joined, volatile bool) {
	x := p.st.evictables[p.space]
	switch {
	case x == nil || x.volatile != volatile:
	case !p.part.blessedShareExceeds(indexUntilShare, volatile):
		p.st.dropEvictables(p.space)
	case joined:
		x.add(p.st, cellOf(p.tab.slot(), p.hash))
	default:
		x.remove(p.st, cellOf(p.tab.slot(), p.hash))
	}
}

func (st *stripe) dropEvictables(space int) {
	x := st.evictables[space]
	if x == nil {
		return
	}
	st.goBytes -= 8 * int64(len(x.cells))
	delete(st.evictables, space)
	if len(st.evictables) == 0 {
		st.evictables = nil
	}
}

// evictablesFor returns the index that a sample of a part uses, or nil if the part needs none.
func (st *stripe) evictablesFor(space int, p *part, volatile bool) *evictables {
	if x := st.evictables[space]; x != nil && x.volatile == volatile {
		return x
	}
	st.dropEvictables(space)
	if !p.blessedShareExceeds(indexFromShare, volatile) {
		return nil
	}
	x := &evictables{volatile: volatile}
	x.resize(st, minEvictableCells)
	if st.evictables == nil {
		st.evictables = map[int]*evictables{}
	}
	st.evictables[space] = x
	return x
}

// fillStep adds some of the keys that are older than the index, in the order of slots and hashes.
func (x *evictables) fillStep(s *Store, st *stripe, p *part) {
	for left := fillStepKeys; left > 0 && x.fill.slot < slot.Count; {
		var next *table
		tables := s.tablesOf(p)
		for i := range tables {
			tab := &tables[i]
			if tab.used() && int(tab.slot()) >= x.fill.slot && (next == nil || tab.slot() < next.slot()) {
				next = tab
			}
		}
		if next == nil {
			x.fill.slot = slot.Count
			return
		}
		if int(next.slot()) != x.fill.slot {
			x.fill = listPos{slot: int(next.slot())}
		}
		seen, pos := st.scanStep(next, x.fill.hash, left, func(b block) {
			if x.covers(b) {
				x.add(st, cellOf(next.slot(), s.hash(entryKey(b))))
			}
		})
		left, x.fill.hash = left-seen-1, pos
		if pos == 0 {
			x.fill.slot++
		}
	}
}

// sample appends up to n random entries, which may repeat. It may find none while the index is incomplete.
func (x *evictables) sample(s *Store, st *stripe, p *part, into []block, n int) []block {
	x.fillStep(s, st, p)
	hidden := s.hiddenSlots.Load()
	for tries := drawTries * n; tries > 0 && len(into) < n && x.n > 0; tries-- {
		cell := x.cells[st.random(len(x.cells))]
		home := slot.Slot(cell % slot.Count)
		if cell == 0 || hides(hidden, home) {
			continue
		}
		_, ref := st.segmentOf(s.table(p, home), cell)
		g := st.seg(ref)
		tag, words := tagOf(cell, g.depth), g.all()
		for i := search(words, tag); i < len(words) && words[i]>>48 == tag; i++ {
			if b := st.entryAt(words[i]); x.covers(b) {
				into = append(into, b)
			}
		}
	}
	return into
}
