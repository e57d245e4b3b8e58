package store

import (
	"sync/atomic"
	"unsafe"

	"github.com/sextantdb/sextant/store/slot"
)

// part is what a stripe holds of one space (database). The stripe's lock guards it. The atomics are written under the lock and
// may be read without it.
type part struct {
	// tables is a hash table with linear probing, keyed by slot >> stripeBits. Its length is a power of two that grows with the
	// number of tables. At the largest length each slot of the stripe has its own position, so a lookup never probes.
	tables []*table
	// direct is the address of tables once it has the largest length, and 0 before. It is used only for prefetching.
	direct atomic.Uintptr
	// sumExpire is the sum of all expiry times in ms, modulo 2^64: differences come out right.
	keys, volatile, sumExpire atomic.Int64
	// The share of keys and volatile that is in the slots of stripe.hidden.
	hiddenKeys, hiddenVolatile atomic.Int64

	next  []int64 // lower bound of the expiry times in the table at each position; nil while no key has an expiry
	count int     // entries of tables that are not nil
}

const partHeaderBytes = int64(unsafe.Sizeof(part{}))

// bytes is the size of p on the Go heap, without its tables.
func (p *part) bytes() int64 { return partHeaderBytes + 8*int64(len(p.tables)+len(p.next)) }

// table returns the table of sl, or nil if the slot has no key.
func (p *part) table(sl slot.Slot, stripeBits uint) *table {
	for n := range p.tables {
		if tab := p.tables[(int(sl>>stripeBits)+n)&(len(p.tables)-1)]; tab == nil || tab.slot == sl {
			return tab
		}
	}
	return nil
}

// position returns the index of sl's table, or the free index where it belongs. REQUIRES: one of the two exists.
func (p *part) position(sl slot.Slot, stripeBits uint) int {
	mask := len(p.tables) - 1
	i := int(sl>>stripeBits) & mask
	for p.tables[i] != nil && p.tables[i].slot != sl {
		i = (i + 1) & mask
	}
	return i
}

// linkTable adds a new table to its part, which it creates if necessary, and returns the part.
func (s *Store) linkTable(st *stripe, tab *table) *part {
	p := st.parts[tab.space].Load()
	if p == nil {
		p = &part{tables: make([]*table, 1)}
		st.parts[tab.space].Store(p)
		st.fixedBytes += p.bytes()
	}
	if n := len(p.tables); p.count >= n-n/4 && n < slot.Count>>s.stripeBits {
		s.growPart(st, p)
	}
	p.tables[p.position(tab.slot, s.stripeBits)] = tab
	p.count++
	s.occupancyOf(int(tab.space)).add(tab.slot)
	return p
}

// growPart doubles the length of p.tables.
func (s *Store) growPart(st *stripe, p *part) {
	st.fixedBytes += 8 * int64(len(p.tables)+len(p.next))
	tables, next := p.tables, p.next
	p.tables = make([]*table, 2*len(tables))
	if next != nil {
		p.resetBounds()
	}
	for from, tab := range tables {
		if tab == nil {
			continue
		}
		to := p.position(tab.slot, s.stripeBits)
		p.tables[to] = tab
		if next != nil {
			p.next[to] = next[from]
		}
	}
	if len(p.tables) == slot.Count>>s.stripeBits {
		p.direct.Store(uintptr(unsafe.Pointer(&p.tables[0])))
	}
}

// resetBounds allocates p.next with no expiry at any position.
func (p *part) resetBounds() {
	p.next = make([]int64, len(p.tables))
	for i := range p.next {
		p.next[i] = never
	}
}

// unlinkTable removes tab from its part. Later tables of the probe sequence move up to close the gap, so a caller that iterates
// over p.tables must examine the current position again.
func (s *Store) unlinkTable(st *stripe, p *part, tab *table) {
	gap, mask := p.position(tab.slot, s.stripeBits), len(p.tables)-1
	p.tables[gap] = nil
	p.count--
	probes := len(p.tables) < slot.Count>>s.stripeBits
	for i := (gap + 1) & mask; probes && p.tables[i] != nil; i = (i + 1) & mask {
		if home := int(p.tables[i].slot >> s.stripeBits); (i-home)&mask < (i-gap)&mask {
			continue // the gap precedes its first position
		}
		p.tables[gap], p.tables[i] = p.tables[i], nil
		if p.next != nil {
			p.next[gap] = p.next[i]
		}
		gap = i
	}
	if p.next != nil {
		p.next[gap] = never
	}
	if s.countedPartBytes(st) > 0 && p.keys.Load() == 0 {
		st.dropPart(int(tab.space))
	}
}

// dropPart removes the part of a space. REQUIRES: the stripe's lock, and the part's tables are gone or detached.
func (st *stripe) dropPart(space int) { st.fixedBytes -= st.parts[space].Swap(nil).bytes() }
