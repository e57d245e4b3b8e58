package store

import (
	"slices"

	"github.com/sextantdb/sextant/store/value"
)

// The headers of objects are on the Go heap, which never moves them. After many objects are deleted, the remaining headers
// keep sparse spans resident, and the highest handle keeps the handle table large. Repacking walks a stripe's keys,
// reallocates the headers next to each other and gives the objects low handles.

// repacking is a stripe's progress. Guarded by the stripe's lock.
type repacking struct {
	limit        int // handles from here on are being vacated; 0 while no walk runs
	space, table int
	pos          uint64
}

// worthRepacking reports whether enough handles are unused to justify a walk over a stripe's keys.
func worthRepacking(unused, handles int, keys int64) bool {
	return unused > max(8, handles/10, int(keys/32))
}

func (st *stripe) repackDue() bool {
	return st.pool != nil && worthRepacking(len(st.objects)-st.liveObjects, len(st.objects), st.entries.Stats().Blocks)
}

// repack continues st's walk for about budget keys and reports whether more remain. REQUIRES: no detached tables.
func (s *Store) repack(st *stripe, budget int) (more bool) {
	r := &st.repacking
	if r.limit == 0 {
		if !st.repackDue() {
			return false
		}
		r.limit = st.liveObjects + st.liveObjects/32 + 1
		st.listFreeHandles(r.limit)
	}
	for ; r.space < len(st.parts); r.space, r.table, r.pos = r.space+1, 0, 0 {
		for p := st.parts[r.space].Load(); p != nil && r.table < len(s.tablesOf(p)); {
			if budget <= 0 {
				return true
			}
			seen, next := 0, uint64(0)
			if tab := &s.tablesOf(p)[r.table]; tab.used() {
				seen, next = st.scanStep(tab, r.pos, budget, st.repackEntry)
			}
			budget, r.pos = budget-seen, next
			if next == 0 {
				r.table++
			}
		}
	}
	n := len(st.objects)
	for n > 0 && st.objects[n-1] == nil {
		n--
	}
	st.objects, st.objectSizes = slices.Concat(st.objects[:n]), slices.Concat(st.objectSizes[:n])
	st.listFreeHandles(n)
	*r = repacking{}
	return false
}

// listFreeHandles makes the unused handles below limit available, lowest first.
func (st *stripe) listFreeHandles(limit int) {
	st.freeObjects = nil
	for h := limit - 1; h >= 0; h-- {
		if st.objects[h] == nil {
			st.freeObjects = append(st.freeObjects, uint32(h))
		}
	}
}

func (st *stripe) repackEntry(b block) {
	if entryFlags(b)&flagObject != 0 {
		off, _ := inlineAt(b)
		put32(b, off, st.putObject(value.Repack(st.takeObject(get32(b, off)))))
	}
}
