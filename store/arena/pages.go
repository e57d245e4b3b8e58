package arena

import (
	"fmt"
	"math/bits"
	"os"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	chunkSize  = 4 << 20
	chunkPages = chunkSize / pageSize
	words      = chunkPages / 64
)

// Arena is the central page allocator. Its methods may be called from any goroutine.
type Arena struct {
	// Immutable after NewArena.
	systemPage int                       // the kernel's page size, a multiple of pageSize
	discard    func(addr uintptr, n int) // returns whole system pages to the kernel
	collapse   func(addr uintptr) bool   // moves a chunk to huge pages

	collapsing sync.Mutex // held by Collapse and Close; taken before mu

	mapped atomic.Int64 // bytes mapped from the system
	free   atomic.Int64 // bytes of free pages, resident or not
	dirty  atomic.Int64 // bytes of free pages that may be resident
	slack  atomic.Int64 // see Slack

	spans   atomic.Int64 // see Spans
	reserve atomic.Int64 // see SetReserve

	mu     sync.Mutex
	chunks []*chunk           // guarded by mu; in the order they were mapped
	byAddr map[uintptr]*chunk // guarded by mu; by address / chunkSize
	first  int                // guarded by mu; no chunk before it has a free page
	huge   map[uintptr]int    // guarded by mu; mappings of their own: address -> bytes
	spares []mapping          // guarded by mu; freed mappings, oldest first, which count as free and dirty
	grown  int64              // guarded by mu; bytes that offsetGrowth has yet to act on
}

// chunk is chunkSize bytes of mapped memory, aligned to chunkSize. Guarded by Arena.mu.
type chunk struct {
	addr  uintptr
	free  [words]uint64 // bit = page is free
	dirty [words]uint64 // bit = page is free and may be resident; subset of free
	nfree int           // number of bits in free
	run   int           // no run of free pages is longer; may be too large
	none  [3]bool       // no aligned run for a slab of this kind is free
	index int           // its place in Arena.chunks

	collapse collapseState
}

// NewArena makes an empty arena; nothing is mapped until it is needed.
func NewArena() *Arena {
	return &Arena{systemPage: os.Getpagesize(), discard: discard, collapse: collapse, byAddr: map[uintptr]*chunk{}, huge: map[uintptr]int{}}
}

// Mapped is how many bytes are mapped from the system; Free how many of them are free pages.
func (a *Arena) Mapped() int64 { return a.mapped.Load() }
func (a *Arena) Free() int64   { return a.free.Load() }

// Dirty is how many bytes of free pages may still be resident.
func (a *Arena) Dirty() int64 { return a.dirty.Load() }

// Slack estimates the free space that Defrag leaves in slabs: half a slab for each size class that each heap uses. Unlike the
// actual free space, it does not rise when blocks are freed.
func (a *Arena) Slack() int64 { return a.slack.Load() }

// Spans is the number of spans that have been allocated so far.
func (a *Arena) Spans() int64 { return a.spans.Load() }

// SetReserve lets the given number of dirty bytes stay resident while the arena grows. Release ignores it.
func (a *Arena) SetReserve(bytes int64) { a.reserve.Store(bytes) }

// Close unmaps everything. REQUIRES: no block is used any more.
func (a *Arena) Close() {
	a.collapsing.Lock()
	defer a.collapsing.Unlock()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.chunks {
		unmap(c.addr, chunkSize)
	}
	for addr, n := range a.huge {
		unmap(addr, n)
	}
	a.releaseSpares(0)
	a.chunks, a.byAddr, a.huge, a.first = nil, map[uintptr]*chunk{}, map[uintptr]int{}, 0
	a.mapped.Store(0)
	a.free.Store(0)
	a.dirty.Store(0)
}

// allocSlab returns the pages of a slab of the kind, aligned to its size.
func (a *Arena) allocSlab(kind uint8) uintptr {
	n := slabSizes[kind] >> pageBits
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := a.first; i < len(a.chunks); i++ {
		c := a.chunks[i]
		if c.nfree < n || c.none[kind] {
			continue
		}
		if at, dirty, ok := c.take(n, n); ok {
			return a.taken(c, at, n, dirty)
		}
		c.none[kind] = true
	}
	c := a.newChunk()
	at, _, _ := c.take(n, n)
	return a.taken(c, at, n, 0)
}

func (a *Arena) taken(c *chunk, at, n, dirty int) uintptr {
	a.dirty.Add(-int64(dirty) * pageSize)
	a.free.Add(-int64(n) * pageSize)
	for a.first < len(a.chunks) && a.chunks[a.first].nfree == 0 {
		a.first++
	}
	a.offsetGrowth(n - dirty)
	return c.addr + uintptr(at)<<pageBits
}

// offsetGrowth accounts for pages that are about to become resident. If many dirty pages lie unused, typically in gaps too
// small for the current allocations, it discards as many of those, so that the process does not grow. REQUIRES: mu held.
func (a *Arena) offsetGrowth(pages int) {
	const batchBytes, dirtyMinBytes, dirtyShare = 1 << 20, 2 << 20, 64
	if a.grown += int64(pages) * pageSize; a.grown < batchBytes {
		return
	}
	if a.Dirty() > max(dirtyMinBytes, a.reserve.Load(), (a.Mapped()-a.Free())/dirtyShare) {
		a.releaseLocked(a.grown)
	}
	a.grown = 0
}

// allocSpan returns n pages in a row. warm: they have been used before, and the system has most likely not taken them back.
func (a *Arena) allocSpan(n int) (addr uintptr, warm bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.spans.Add(1)
	if n > spanMax/pageSize {
		size := n * pageSize
		if addr, ok := a.takeSpare(size); ok {
			a.huge[addr] = size
			return addr, true
		}
		a.offsetGrowth(n)
		addr := mmap(size)
		a.huge[addr] = size
		a.mapped.Add(int64(size))
		return addr, false
	}
	for i := a.first; i < len(a.chunks); i++ {
		c := a.chunks[i]
		if c.run < n {
			continue
		}
		if at, dirty, ok := c.take(n, 1); ok {
			return a.taken(c, at, n, dirty), dirty == n
		}
	}
	c := a.newChunk()
	at, _, _ := c.take(n, 1)
	return a.taken(c, at, n, 0), false
}

// release gives back what allocSlab or allocSpan returned.
func (a *Arena) release(addr uintptr, n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n > spanMax/pageSize {
		size, ok := a.huge[addr]
		if !ok || size != n*pageSize {
			panic("arena: release of a mapping that is not one")
		}
		delete(a.huge, addr)
		a.keepSpare(mapping{addr, size})
		return
	}
	c := a.byAddr[addr/chunkSize]
	if c == nil {
		panic("arena: release of pages that are not the arena's")
	}
	at := int(addr-c.addr) >> pageBits
	for i := at; i < at+n; i++ {
		if c.free[i>>6]&(1<<(i&63)) != 0 {
			panic("arena: pages released twice")
		}
		c.free[i>>6] |= 1 << (i & 63)
		c.dirty[i>>6] |= 1 << (i & 63)
	}
	c.nfree += n
	a.dirty.Add(int64(n) * pageSize)
	c.run = chunkPages
	a.free.Add(int64(n) * pageSize)
	c.none = [3]bool{}
	a.first = min(a.first, c.index)
}

// take finds the lowest aligned run of n free pages and marks it used. dirty of them were dirty.
func (c *chunk) take(n, align int) (at, dirty int, ok bool) {
	for at+n <= chunkPages {
		if c.free[at>>6] == 0 {
			at = (at>>6 + 1) << 6
			continue
		}
		if c.free[at>>6]&(1<<(at&63)) == 0 {
			at++
			at = (at + align - 1) &^ (align - 1)
			continue
		}
		end := c.runEnd(at, at+n)
		if end-at >= n {
			for i := at; i < at+n; i++ {
				dirty += int(c.dirty[i>>6] >> (i & 63) & 1)
				c.free[i>>6] &^= 1 << (i & 63)
				c.dirty[i>>6] &^= 1 << (i & 63)
			}
			c.nfree -= n
			return at, dirty, true
		}
		at = (end + align) &^ (align - 1)
	}
	if align == 1 {
		c.run = n - 1 // the search skips the last n-1 pages, so it cannot tell more
	}
	return 0, 0, false
}

// runEnd is the end of the run of free pages that begins at from, at most limit.
func (c *chunk) runEnd(from, limit int) int {
	for from < limit {
		left := bits.TrailingZeros64(^(c.free[from>>6] >> (from & 63)))
		left = min(left, 64-from&63)
		if left == 0 {
			break
		}
		from += left
	}
	return min(from, limit)
}

// newChunk maps a chunk. REQUIRES: mu held.
func (a *Arena) newChunk() *chunk {
	// Map twice the size and cut off what is not aligned.
	raw := mmap(2 * chunkSize)
	addr := (raw + chunkSize - 1) &^ (chunkSize - 1)
	if addr > raw {
		unmap(raw, int(addr-raw))
	}
	if end := raw + 2*chunkSize; end > addr+chunkSize {
		unmap(addr+chunkSize, int(end-addr-chunkSize))
	}
	// Huge pages would make memory resident that no block is in; see Collapse.
	disableHugePages(addr, chunkSize)
	c := &chunk{addr: addr, nfree: chunkPages, run: chunkPages, index: len(a.chunks)}
	for i := range c.free {
		c.free[i] = ^uint64(0)
	}
	a.chunks = append(a.chunks, c)
	a.byAddr[addr/chunkSize] = c
	a.mapped.Add(chunkSize)
	a.free.Add(chunkSize)
	return c
}

// Release gives up to maxBytes of free pages that may be resident back to the system, and
// unmaps chunks that are wholly free but for one. It returns how many bytes it gave.
func (a *Arena) Release(maxBytes int64) (given int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.releaseLocked(maxBytes)
}

func (a *Arena) releaseLocked(maxBytes int64) (given int64) {
	unmapped := a.releaseSpares(0)
	maxBytes -= unmapped
	spare := false
	for i := len(a.chunks) - 1; i >= 0 && given < maxBytes; i-- {
		c := a.chunks[i]
		if c.collapse.running {
			continue
		}
		if c.nfree == chunkPages && spare {
			for _, w := range c.dirty {
				given += int64(bits.OnesCount64(w)) * pageSize
			}
			unmap(c.addr, chunkSize)
			delete(a.byAddr, c.addr/chunkSize)
			a.chunks = append(a.chunks[:i], a.chunks[i+1:]...)
			for j := i; j < len(a.chunks); j++ {
				a.chunks[j].index = j
			}
			a.first = 0
			a.mapped.Add(-chunkSize)
			a.free.Add(-chunkSize)
			continue
		}
		spare = spare || c.nfree == chunkPages
		given += a.discardDirty(c, maxBytes-given)
	}
	a.dirty.Add(-given)
	return given + unmapped
}

// discardDirty returns about maxBytes of c's dirty pages to the kernel. The kernel discards whole system pages, so a dirty
// page that shares one with a page in use stays dirty until that page is free too. REQUIRES: mu held.
func (a *Arena) discardDirty(c *chunk, maxBytes int64) (given int64) {
	step := a.systemPage / pageSize
	mask := uint64(1)<<step - 1
	for at := 0; at < chunkPages && given < maxBytes; {
		if c.dirty[at>>6]>>(at&63) == 0 {
			at = (at>>6 + 1) << 6
			continue
		}
		end := at
		for ; end < chunkPages; end += step {
			m := mask << (end & 63)
			if c.free[end>>6]&m != m || c.dirty[end>>6]&m == 0 {
				break
			}
			given += int64(bits.OnesCount64(c.dirty[end>>6]&m)) * pageSize
			c.dirty[end>>6] &^= m
		}
		if end > at {
			c.collapse.done = false
			a.discard(c.addr+uintptr(at)<<pageBits, (end-at)<<pageBits)
		}
		at = end + step
	}
	return given
}

// pointer makes an address of mapped memory a pointer. The memory is no Go memory, so the
// collector neither moves nor frees it.
func pointer(addr uintptr) unsafe.Pointer { return unsafe.Add(unsafe.Pointer(nil), addr) }

func mmap(n int) uintptr {
	p, err := unix.MmapPtr(-1, 0, nil, uintptr(n), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		panic(fmt.Sprintf("arena: out of memory: the system refuses %d more bytes: %v", n, err))
	}
	return uintptr(p)
}

func unmap(addr uintptr, n int) {
	if err := unix.MunmapPtr(pointer(addr), uintptr(n)); err != nil {
		panic(fmt.Sprintf("arena: unmap of %d bytes: %v", n, err))
	}
}
