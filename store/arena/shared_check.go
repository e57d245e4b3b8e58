//go:build arenacheck || race

package arena

import (
	"sync"
	"unsafe"
)

// Shared is the checking variant: see the package doc.
type Shared struct {
	mu   sync.Mutex
	heap *Heap                  // guarded by mu
	refs map[unsafe.Pointer]Ref // guarded by mu
}

// NewShared makes an empty shared heap.
func (a *Arena) NewShared() *Shared {
	return &Shared{heap: a.NewHeap(), refs: map[unsafe.Pointer]Ref{}}
}

// Alloc returns n bytes of arbitrary content, aligned to 8.
func (s *Shared) Alloc(n int) unsafe.Pointer {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.heap.Alloc(n)
	s.refs[s.heap.At(r)] = r
	return s.heap.At(r)
}

// Free poisons a block that Alloc(n) returned.
func (s *Shared) Free(p unsafe.Pointer, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heap.Free(s.refs[p], n)
	delete(s.refs, p)
}

// Sparse selects every other block, so that compaction exposes stale pointers.
func (s *Shared) Sparse(p unsafe.Pointer, n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return n <= slabMax && s.refs[p]&8 == 0
}

// Recoverable is zero, because this variant has no slabs.
func (s *Shared) Recoverable() int64 { return 0 }

// Stats returns the heap's counts.
func (s *Shared) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heap.stats
}

// Trim does nothing in this variant.
func (s *Shared) Trim() {}
