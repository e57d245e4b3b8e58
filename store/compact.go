package store

import "github.com/sextantdb/sextant/store/arena"

// A pooled block does not know its owner, so the pool is compacted from the owners' side: each stripe walks
// its large values and objects and moves the blocks that lie in sparse slabs.

// compaction is a stripe's progress. Guarded by the stripe's lock.
type compaction struct {
	requested bool // an object has blocks on the Go heap
	running   bool
	handle    int // the object being walked, or -1 for the large values
	cursor    uint64
}

// recoverablePerBlock is how many bytes a walk must recover for each block that it visits.
const recoverablePerBlock = 32

// worthCompacting reports whether the recoverable bytes justify a walk over all pooled blocks.
func (s *Store) worthCompacting() bool {
	recoverable := s.pool.Recoverable()
	return arena.Checked || recoverable > 1<<20 && recoverable > min(s.UsedBytes()/48, s.pool.Stats().Blocks*recoverablePerBlock)
}

// Fragmented reports whether Defrag has fallen behind in the stripes held or in the pool, so that holes in slabs take a
// significant share of the used bytes.
func (t *Txn) Fragmented(used int64) (behind bool) {
	tolerated := max(4<<20, used/32)
	t.eachStripe(func(st *stripe) {
		share := max(tolerated>>t.s.stripeBits, st.entries.Stats().Block/32)
		behind = behind || st.repacking.limit > 0 || st.repackDue() || st.entries.Recoverable()+st.tables.Recoverable() > share
	})
	return behind || t.s.pool.Recoverable() > tolerated
}

// PoolStats counts the blocks of all large values and objects.
func (s *Store) PoolStats() arena.Stats { return s.pool.Stats() }

// compactPooled continues st's walk for about budget blocks. REQUIRES: st's lock.
func (s *Store) compactPooled(st *stripe, budget int) (moved int, more bool) {
	c, v := &st.compaction, &st.visitor
	if !c.running {
		if len(st.objects)+len(st.values.blocks) == 0 || !c.requested && !s.worthCompacting() {
			return 0, false
		}
		*c = compaction{running: true, handle: -1}
	}
	for v.Budget, v.Moved = budget, 0; c.handle < len(st.objects); v.Budget-- {
		if v.Spent() {
			return v.Moved, true
		}
		if c.handle < 0 {
			c.cursor = v.Compact(&st.values, c.cursor)
		} else if blocks := st.pooled(st.objects[c.handle]); blocks != nil {
			c.cursor = v.Compact(blocks, c.cursor)
			st.measure(uint32(c.handle))
		} else {
			c.cursor = 0
		}
		if c.cursor == 0 {
			c.handle++
		}
	}
	c.running = false
	return v.Moved, false
}
