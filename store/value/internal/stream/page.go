package stream

import (
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// account is where an index gets its memory and counts it.
type account struct {
	heap *int64 // follows what the index takes on the Go heap
	// blocks, if set, allocates the items, which then must not contain pointers. An index always gets one or never.
	blocks *pool.Owner
}

func (s *Stream) onHeap() account { return account{heap: &s.mem} }

// inBlocks is the account of pending entries. There can be many per stream entry, so they are kept off the Go heap.
func (s *Stream) inBlocks() account { return account{&s.mem, &s.owner} }

type page[T item] struct {
	gen    uint64
	items  []T
	pooled bool // items is the content of a block
}

// newPage returns a page with a copy of items and room for at least room.
func newPage[T item](gen uint64, items []T, room int, a account) *page[T] {
	p := &page[T]{gen: gen, pooled: a.blocks != nil}
	room = max(room, len(items))
	if p.pooled {
		b := a.blocks.Alloc(pool.Room(room * int(unsafe.Sizeof(items[0]))))
		a.blocks.Tag(b)
		p.items = itemsIn[T](b)
	} else {
		p.items = slices.Grow(p.items, room)
	}
	p.items = append(p.items, items...)
	*a.heap += p.bytes()
	return p
}

// itemsIn returns the content of b as an empty slice.
func itemsIn[T item](b *pool.Block) []T {
	var v T
	return unsafe.Slice((*T)(unsafe.Pointer(&b.Bytes()[0])), b.Len()/int(unsafe.Sizeof(v)))[:0]
}

// block holds the items. REQUIRES: p.pooled.
func (p *page[T]) block() *pool.Block {
	return pool.Of(unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(p.items))), 1))
}

// release gives up the page. It does not change p, which a clone may still read.
func (p *page[T]) release(a account) {
	*a.heap -= p.bytes()
	if p.pooled {
		a.blocks.Free(p.block())
	}
}

// reserve makes room for n more items. REQUIRES: p is not shared.
func (p *page[T]) reserve(n int, a account) {
	if need := len(p.items) + n; need > cap(p.items) {
		grown := newPage(p.gen, p.items, max(need, min(need+need/2, pageItems)), a)
		p.release(a)
		*p = *grown
	}
}

// bytes is what the page takes on the Go heap.
func (p *page[T]) bytes() int64 {
	if p.pooled {
		return int64(unsafe.Sizeof(*p))
	}
	var v T
	return int64(unsafe.Sizeof(*p)) + int64(cap(p.items))*int64(unsafe.Sizeof(v))
}
