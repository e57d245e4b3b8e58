package store

import (
	"sync/atomic"
	"unsafe"

	"github.com/sextantdb/sextant/store/slot"
)

// part is what a stripe holds of one space (database). The stripe's lock guards it. The atomics are written under the lock and
// may be read without it.
//
// A small database has about one part per key, so a part is allocated only as large as it needs to be: alone, as the start of a
// timedPart, or as the start of a slottedPart.
type part struct {
	state atomic.Int64 // the number of keys times two, plus partTimed
	only  table        // with Options.NoSlots
}

// partTimed marks a part that is the start of a timedPart. It never changes.
const partTimed = 1

// timedPart is a part in which keys and fields may have expiry times, and keys may be blessed.
type timedPart struct {
	part
	expiring  atomic.Int64 // keys with an expiry time
	sumExpire atomic.Int64 // of their times in ms, modulo 2^64: differences come out right
	blessed   atomic.Int64 // see oneBlessed
}

// slottedPart is a part with a table for each slot. All parts are of this kind, except with Options.NoSlots.
type slottedPart struct {
	timedPart
	// tables is a hash table with linear probing, keyed by slot >> stripeBits. Its length is a power of two that grows with the
	// number of tables. At the largest length each slot of the stripe has its own position, so a lookup never probes.
	tables []table
	inUse  int // of tables
	// direct is the address of tables once it has the largest length, and 0 before. It is used only for prefetching.
	direct atomic.Uintptr
	// The share of the keys, and of those with an expiry time, that is in the slots of stripe.hidden.
	hiddenKeys, hiddenVolatile atomic.Int64
}

const (
	tableBytes       = int64(unsafe.Sizeof(table{}))
	partBytes        = int64(unsafe.Sizeof(part{}))
	timedPartBytes   = int64(unsafe.Sizeof(timedPart{}))
	slottedPartBytes = int64(unsafe.Sizeof(slottedPart{}))
)

func (p *part) keys() int64     { return p.state.Load() >> 1 }
func (p *part) addKeys(n int64) { p.state.Add(n << 1) }

// timed returns the timedPart that starts with p, or nil if there is none.
func (p *part) timed() *timedPart {
	if p.state.Load()&partTimed == 0 {
		return nil
	}
	return (*timedPart)(unsafe.Pointer(p))
}

// slotted returns the slottedPart that starts with p. REQUIRES: the store has slots.
func (p *part) slotted() *slottedPart { return (*slottedPart)(unsafe.Pointer(p)) }

// volatile is the number of keys that have an expiry time.
func (p *part) volatile() int64 {
	if t := p.timed(); t != nil {
		return t.expiring.Load()
	}
	return 0
}

// makeTimed returns the timedPart of p. If there is none, it replaces the part with one, which invalidates other places in the part.
func (p *place) makeTimed() *timedPart {
	t := p.part.timed()
	if t == nil {
		t = new(timedPart)
		t.only = p.part.only
		t.state.Store(p.part.state.Load() | partTimed)
		p.part, p.tab = &t.part, &t.only
		p.st.parts[p.space].Store(p.part)
		p.st.fixedBytes += timedPartBytes - partBytes
	}
	return t
}

// tablesOf returns all positions of p, unused ones included. Adding or removing a table moves the others.
func (s *Store) tablesOf(p *part) []table {
	if s.noSlots {
		return unsafe.Slice(&p.only, 1)
	}
	return p.slotted().tables
}

// bytesOf is the size of p on the Go heap.
func (s *Store) bytesOf(p *part) int64 {
	switch {
	case !s.noSlots:
		return slottedPartBytes + tableBytes*int64(len(p.slotted().tables))
	case p.timed() != nil:
		return timedPartBytes
	}
	return partBytes
}

// maxPartBytes is the largest result of bytesOf.
func (s *Store) maxPartBytes() int64 {
	if s.noSlots {
		return timedPartBytes
	}
	return slottedPartBytes + tableBytes*int64(s.maxPositions())
}

// maxPositions is the number of slots that have a table in one stripe.
func (s *Store) maxPositions() int { return int(s.slotMask>>s.stripeBits) + 1 }

// table returns the table of sl in p, or nil if the slot has no key or p is nil.
func (s *Store) table(p *part, sl slot.Slot) *table {
	if p == nil {
		return nil
	}
	tables := s.tablesOf(p)
	for n := range tables {
		tab := &tables[(int(sl>>s.stripeBits)+n)&(len(tables)-1)]
		if !tab.used() {
			break
		}
		if tab.slot() == sl {
			return tab
		}
	}
	return nil
}

// position returns the index of sl's table, or the free index where it belongs. REQUIRES: one of the two exists.
func (s *Store) position(tables []table, sl slot.Slot) int {
	mask := len(tables) - 1
	i := int(sl>>s.stripeBits) & mask
	for tables[i].used() && tables[i].slot() != sl {
		i = (i + 1) & mask
	}
	return i
}

// linkTable adds a new table to the part of a space, which it creates if necessary.
func (s *Store) linkTable(st *stripe, space int, tab table) (*part, *table) {
	p := st.parts[space].Load()
	if p == nil {
		if s.noSlots {
			p = new(part)
		} else {
			p = &(&slottedPart{tables: make([]table, 1)}).part
			p.state.Store(partTimed)
		}
		st.parts[space].Store(p)
		st.fixedBytes += s.bytesOf(p)
	}
	if !s.noSlots {
		sp := p.slotted()
		if n := len(sp.tables); sp.inUse >= n-n/4 && n < s.maxPositions() {
			s.growPart(st, sp)
		}
		sp.inUse++
	}
	tables := s.tablesOf(p)
	linked := &tables[s.position(tables, tab.slot())]
	*linked = tab
	s.occupancyOf(space).add(tab.slot())
	return p, linked
}

// growPart doubles the length of p.tables.
func (s *Store) growPart(st *stripe, p *slottedPart) {
	old := p.tables
	st.fixedBytes += tableBytes * int64(len(old))
	p.tables = make([]table, 2*len(old))
	for _, tab := range old {
		if tab.used() {
			p.tables[s.position(p.tables, tab.slot())] = tab
		}
	}
	if len(p.tables) == s.maxPositions() {
		p.direct.Store(uintptr(unsafe.Pointer(&p.tables[0])))
	}
}

// unlinkTable removes the table of sl from the part of a space. Later tables of the probe sequence move up to close the gap, so a
// caller that iterates over the tables must examine the current position again.
func (s *Store) unlinkTable(st *stripe, space int, sl slot.Slot) {
	p := st.parts[space].Load()
	tables := s.tablesOf(p)
	gap, mask := s.position(tables, sl), len(tables)-1
	tables[gap] = table{}
	if !s.noSlots {
		p.slotted().inUse--
	}
	probes := len(tables) < s.maxPositions()
	for i := (gap + 1) & mask; probes && tables[i].used(); i = (i + 1) & mask {
		if home := int(tables[i].slot() >> s.stripeBits); (i-home)&mask < (i-gap)&mask {
			continue // the gap precedes its first position
		}
		tables[gap], tables[i] = tables[i], table{}
		gap = i
	}
	if s.countedPartBytes(st) > 0 && p.keys() == 0 {
		s.dropPart(st, space)
	}
}

// dropPart removes the part of a space. REQUIRES: the stripe's lock, and the part's tables are gone or detached.
func (s *Store) dropPart(st *stripe, space int) {
	p := st.parts[space].Swap(nil)
	st.fixedBytes -= s.bytesOf(p)
	if n := p.blessedKeys(false); n > 0 {
		s.blessedKeys.Add(-n)
	}
	st.dropEvictables(space)
}
