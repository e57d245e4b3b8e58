package store

import (
	"sync/atomic"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
)

// tableHint records where a Warmer last found a slot's table, so that the next one can prefetch it without the stripe's lock.
// The addresses may be stale and are never dereferenced.
type tableHint struct {
	directory atomic.Uintptr
	// root has an address in its upper 56 bits. That is the only segment, followed by its size in units of hintUnit keys, or
	// directory.refs, followed by hintDirectory and directory.bits.
	root atomic.Uint64
}

const (
	hintUnit      = 4
	hintDirectory = 0x80
)

// update refreshes the hint. REQUIRES: the stripe's lock.
func (h *tableHint) update(st *stripe, tab *table) {
	var root uint64
	d := st.directoryOf(tab)
	if d != nil {
		root = uint64(uintptr(unsafe.Pointer(&d.refs[0])))<<8 | hintDirectory | uint64(d.bits)
	} else {
		g := st.seg(st.refAt(tab, 0))
		root = uint64(uintptr(unsafe.Pointer(g)))<<8 | uint64((g.n+hintUnit/2)/hintUnit)
	}
	if address := uintptr(unsafe.Pointer(d)); h.root.Load() != root || h.directory.Load() != address {
		h.root.Store(root)
		h.directory.Store(address)
	}
}

// prefetch requests the next step towards hash. It reports whether that step was the segment.
func (h *tableHint) prefetch(q *arena.PrefetchQueue, hash uint64) bool {
	root := h.root.Load()
	if root == 0 {
		return false
	}
	at, size := uintptr(root>>8), root&(hintDirectory-1)
	if root&hintDirectory != 0 {
		q.Add(h.directory.Load())
		q.Add(at + 8*uintptr(hash>>(64-size)))
		return false
	}
	prefetchSegment(q, at, tagOf(hash, 0), size*hintUnit)
	return true
}

// wideSegment is the number of keys above which a word is often more than a cache line from its likely position.
const wideSegment = 96

// prefetchSegment requests the header of a segment of about n keys, and the words around the likely position of tag.
func prefetchSegment(q *arena.PrefetchQueue, seg uintptr, tag, n uint64) {
	word := seg + segHeader + 8*uintptr(tag*n>>16)
	q.Add(seg)
	q.Add(word - 64)
	q.Add(word)
	q.Add(word + 64)
	if n > wideSegment {
		q.Add(word - 128)
		q.Add(word + 128)
	}
}
