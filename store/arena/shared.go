//go:build !arenacheck && !race

package arena

import (
	"sync"
	"unsafe"
)

// Shared is a heap that any goroutine may use. It has one set of partly filled slabs where heaps per stripe would have one
// each, which matters for the large size classes. Blocks are identified by their address and requested size.
type Shared struct {
	shards [16]sharedShard // by size class
}

type sharedShard struct {
	mu   sync.Mutex
	heap Heap // guarded by mu
	_    [64]byte
}

// NewShared makes an empty shared heap.
func (a *Arena) NewShared() *Shared {
	s := new(Shared)
	for i := range s.shards {
		s.shards[i].heap = Heap{a: a, exact: true} // the size alone must determine the shard and the kind of slab
	}
	return s
}

// lock locks the shard that serves blocks of n bytes and returns the low bits of their Refs.
func (s *Shared) lock(n int) (*sharedShard, Ref) {
	sh, kind := &s.shards[0], Ref(kindSpan)
	if n <= slabMax {
		class := classOf(n)
		sh, kind = &s.shards[1+class%(len(s.shards)-1)], Ref(slabKind[class])
	}
	sh.mu.Lock()
	return sh, kind
}

// Alloc returns n bytes of arbitrary content, aligned to 8.
func (s *Shared) Alloc(n int) unsafe.Pointer {
	sh, _ := s.lock(n)
	defer sh.mu.Unlock()
	return sh.heap.At(sh.heap.Alloc(n))
}

// Free frees a block that Alloc(n) returned.
func (s *Shared) Free(p unsafe.Pointer, n int) {
	sh, kind := s.lock(n)
	defer sh.mu.Unlock()
	sh.heap.Free(Ref(uintptr(p))|kind, n)
}

// Sparse reports whether reallocating the block would help to empty a slab: its size class has slabs to spare, and its slab
// is less than half full or no fuller than the average, and is not the one being filled.
func (s *Shared) Sparse(p unsafe.Pointer, n int) bool {
	if n > slabMax {
		return false
	}
	sh, kind := s.lock(n)
	defer sh.mu.Unlock()
	slab := slabOf(Ref(uintptr(p)) | kind)
	c := &sh.heap.class[slab.class]
	sparse := slab.bin == 0 || int64(slab.live-1)*int64(c.slabs) < int64(c.live)
	return c.excess(int(slab.class)) > 0 && sparse && slab.bin < bins && slab != c.fullest()
}

func (s *Shared) each(fn func(*Heap)) {
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		fn(&sh.heap)
		sh.mu.Unlock()
	}
}

// Recoverable is about how many bytes the reallocation of Sparse blocks can return to the arena.
func (s *Shared) Recoverable() (n int64) {
	s.each(func(h *Heap) { n += h.Recoverable() })
	return n
}

// Stats returns the heap's counts.
func (s *Shared) Stats() (sum Stats) {
	s.each(func(h *Heap) { sum.Add(h.stats) })
	return sum
}

// Trim returns cached empty slabs to the arena.
func (s *Shared) Trim() { s.each((*Heap).Trim) }
