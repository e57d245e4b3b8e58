package arena

import "slices"

// maxSpareBytes bounds the freed mappings that wait for reuse until the next release. Faulting in a new mapping costs several
// times as much as filling it.
const maxSpareBytes = 16 << 20

type mapping struct {
	addr uintptr
	size int
}

// keepSpare takes a mapping that was freed. REQUIRES: mu held.
func (a *Arena) keepSpare(m mapping) {
	if m.size > maxSpareBytes {
		unmap(m.addr, m.size)
		a.mapped.Add(-int64(m.size))
		return
	}
	a.releaseSpares(maxSpareBytes - m.size)
	a.spares = append(a.spares, m)
	a.countSpare(m.size)
}

// takeSpare returns the smallest spare that holds size bytes, cut to that size. REQUIRES: mu held.
func (a *Arena) takeSpare(size int) (addr uintptr, ok bool) {
	best := -1
	for i, m := range a.spares {
		if m.size >= size && (best < 0 || m.size <= a.spares[best].size) {
			best = i
		}
	}
	if best < 0 {
		return 0, false
	}
	m := a.spares[best]
	a.spares = slices.Delete(a.spares, best, best+1)
	if end := (size + a.systemPage - 1) &^ (a.systemPage - 1); end < m.size {
		unmap(m.addr+uintptr(end), m.size-end)
	}
	a.countSpare(-m.size)
	a.mapped.Add(int64(size - m.size))
	return m.addr, true
}

// releaseSpares unmaps the oldest spares until at most keep bytes are left, and returns their size. REQUIRES: mu held.
func (a *Arena) releaseSpares(keep int) (given int64) {
	for i, m := range slices.Backward(a.spares) {
		keep -= m.size
		if keep < 0 {
			unmap(m.addr, m.size)
			a.countSpare(-m.size)
			given += int64(m.size)
			a.spares = slices.Delete(a.spares, i, i+1)
		}
	}
	a.mapped.Add(-given)
	return given
}

func (a *Arena) countSpare(bytes int) {
	a.free.Add(int64(bytes))
	a.dirty.Add(int64(bytes))
}
