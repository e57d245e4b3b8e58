package store

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/store/arena"
)

const (
	retiredChunk     = 512 // words
	retiredWordBytes = 8
	spaceBits        = 64 - arena.RefBits
)

// retiredEntries holds the entries of the cut that are in no table. Defrag cannot move them, so they leave in the order of
// their addresses, which empties one slab after another. Guarded by the stripe's lock.
type retiredEntries struct {
	chunks []*[retiredChunk]uint64 // a binary max-heap of n words, each a ref above its space
	n      atomic.Int64            // also read without the lock
	bytes  int64                   // of the entries and their values

	holesAtCut int64 // see stripe.holes
	counted    int64 // this stripe's share of totals.retired
}

func (r *retiredEntries) word(i int64) *uint64 { return &r.chunks[i/retiredChunk][i%retiredChunk] }

// at returns element i of the heap. Element 0 is the one that pop removes.
func (r *retiredEntries) at(i int64) (ref arena.Ref, space int) {
	w := *r.word(i)
	return arena.Ref(w >> spaceBits), int(w & (1<<spaceBits - 1))
}

func (r *retiredEntries) push(ref arena.Ref, space int) {
	i := r.n.Add(1) - 1
	if i%retiredChunk == 0 {
		r.chunks = append(r.chunks, new([retiredChunk]uint64))
	}
	w := uint64(ref)<<spaceBits | uint64(space)
	for ; i > 0 && *r.word((i - 1) / 2) < w; i = (i - 1) / 2 {
		*r.word(i) = *r.word((i - 1) / 2)
	}
	*r.word(i) = w
}

func (r *retiredEntries) pop() {
	n := r.n.Add(-1)
	w, i := *r.word(n), int64(0)
	for child := int64(1); child < n; i, child = child, 2*child+1 {
		if child+1 < n && *r.word(child + 1) > *r.word(child) {
			child++
		}
		if *r.word(child) <= w {
			break
		}
		*r.word(i) = *r.word(child)
	}
	*r.word(i) = w
	if last := n / retiredChunk; n%retiredChunk == 0 {
		r.chunks[last], r.chunks = nil, r.chunks[:last]
	}
}

// entryBytes is what an entry and its value count in usedNow.
func (st *stripe) entryBytes(ref arena.Ref) int64 {
	b, n := st.entries.At(ref), int64(st.entries.Size(ref))
	off, _ := inlineAt(b)
	switch f := entryFlags(b); {
	case f&flagObject != 0:
		n += st.objectSizes[get32(b, off)].used()
	case f&flagOutline != 0:
		n += st.values.blocks[get64(b, off)].Size()
	}
	return n
}

// retire keeps an entry that has left its table for the walk.
func (sn *Snapshot) retire(st *stripe, ref arena.Ref, space int) {
	size := st.entryBytes(ref)
	st.retired.push(ref, space)
	st.retired.bytes += size
	sn.largest.Max(size)
}

// freeRetired frees the first retired entry.
func (st *stripe) freeRetired() {
	r := &st.retired
	ref, _ := r.at(0)
	r.bytes -= st.entryBytes(ref)
	b := st.entries.At(ref)
	st.freeValue(b)
	st.entries.Free(ref, entrySize(b))
	r.pop()
	if r.n.Load() == 0 {
		r.bytes = 0 // compaction may have changed the size of a retired object
	}
}

// holes is the unused memory in the slabs of the entries.
func (st *stripe) holes() int64 {
	stats := st.entries.Stats()
	return stats.Slab - stats.Block
}

// recountRetired returns the change in the memory of the retired entries since its last call. That includes the holes that
// have appeared since the cut, because the entries keep Defrag from closing them.
func (st *stripe) recountRetired() int64 {
	r := &st.retired
	var now int64
	if n := r.n.Load(); n > 0 {
		now = r.bytes + n*retiredWordBytes + max(st.holes()-r.holesAtCut, 0)
	}
	change := now - r.counted
	if change != 0 {
		r.counted = now
	}
	return change
}
