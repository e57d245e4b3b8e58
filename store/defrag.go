package store

import "github.com/sextantdb/sextant/store/arena"

// Defrag moves up to budget blocks of each stripe held out of sparse slabs, and gives
// emptied slabs back. more: there is more worth moving. While a stripe has detached tables,
// whose blocks no lookup finds, it waits for Reclaim.
func (t *Txn) Defrag(budget int) (moved int, more bool) {
	t.rearranging()
	t.settle()
	t.eachStripe(func(st *stripe) {
		if st.garbage != nil {
			return
		}
		st.defragDue.Store(false)
		n, m := st.entries.Defrag(budget, func(r arena.Ref) bool { return t.s.moveEntry(st, r) })
		moved, more = moved+n, more || m
		n, m = t.s.compactPooled(st, budget)
		moved, more = moved+n, more || m
		n, m = st.tables.Defrag(budget, func(r arena.Ref) bool { return t.s.moveSegment(st, r) })
		moved, more = moved+n, more || m
		more = st.retired.n.Load() == 0 && t.s.repack(st, budget) || more // it would miss retired objects
		// A request made during a walk needs another walk. A snapshot keeps some blocks from moving.
		if more || st.compaction.requested && st.liveObjects > 0 || t.s.snap != nil {
			st.markDefragDue()
		}
		st.values.trim()
		t.s.resizeGhosts(st, false)
		if st.entries.Stats().Blocks == 0 {
			st.entries.Trim()
			st.tables.Trim()
		}
	})
	return moved, more
}

func (s *Store) moveEntry(st *stripe, r arena.Ref) bool {
	b := st.entries.At(r)
	var p place
	if !s.findRef(&p, st, entryKey(b), r) {
		return false
	}
	size := entrySize(b)
	to := st.entries.Alloc(size)
	copy(span(st.entries.At(to), 0, size), span(b, 0, size))
	p.move(to, size)
	return true
}

func (s *Store) moveSegment(st *stripe, r arena.Ref) bool {
	g := st.seg(r)
	tab := s.table(st.parts[g.space].Load(), g.slot)
	if tab == nil {
		return false
	}
	first, linked := st.segmentOf(tab, g.firstHash())
	if linked != r {
		return false
	}
	st.resizeSegment(tab, first, int(g.n))
	return true
}

// LargeAllocations counts the allocations above 32 KB so far. It needs no Txn.
func (s *Store) LargeAllocations() int64 { return s.arena.Spans() }

// SetFreeReserve sets how much free memory may stay resident while the data grows. It needs no Txn.
func (s *Store) SetFreeReserve(bytes int64) { s.arena.SetReserve(bytes) }

// ReleaseFree gives up to maxBytes of free memory back to the system (MADV_DONTNEED) and
// returns how much it gave. It needs no Txn.
func (s *Store) ReleaseFree(maxBytes int64) int64 {
	s.pool.Trim()
	return s.arena.Release(maxBytes)
}
