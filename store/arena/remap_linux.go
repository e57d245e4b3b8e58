//go:build !arenacheck && !race

package arena

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Remaps reports whether Shared.Remap can succeed in this build.
const Remaps = true

// Remap grows a block that Alloc(old) returned to n bytes without copying it, and returns its new address. It returns nil and
// changes nothing if the block is too small to have its own mapping, or if the kernel refuses.
func (s *Shared) Remap(p unsafe.Pointer, old, n int) unsafe.Pointer {
	from, to := ClassSize(old)+spanHeader, ClassSize(n)+spanHeader
	if from <= spanMax {
		return nil
	}
	sh, _ := s.lock(n)
	defer sh.mu.Unlock()
	base := sh.heap.a.remap(unsafe.Add(p, -spanHeader), from, to)
	if base == nil {
		return nil
	}
	*(*int)(base) = to >> pageBits
	sh.heap.stats.Add(Stats{Asked: int64(n - old), Block: int64(to - from), Slab: int64(to - from)})
	return unsafe.Add(base, spanHeader)
}

func (a *Arena) remap(base unsafe.Pointer, from, to int) unsafe.Pointer {
	a.mu.Lock()
	defer a.mu.Unlock()
	moved, err := unix.MremapPtr(base, uintptr(from), nil, uintptr(to), unix.MREMAP_MAYMOVE)
	if err != nil {
		return nil
	}
	delete(a.huge, uintptr(base))
	a.huge[uintptr(moved)] = to
	a.mapped.Add(int64(to - from))
	a.offsetGrowth((to - from) >> pageBits)
	return moved
}
