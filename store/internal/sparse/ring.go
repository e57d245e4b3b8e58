package sparse

// Push writes values at the cursor of a ring of the given size and returns the last index. It first resizes an array that is
// longer than the ring, or that is shorter and has wrapped around.
func (a *Array) Push(size uint64, values ...[]byte) (index uint64) {
	if wrapped := a.Cursor > 0 && a.Cursor < a.end; a.end > size || a.end < size && wrapped {
		a.resizeRing(size)
	}
	for _, value := range values {
		index = a.Cursor % size
		a.Set(index, value)
		a.Cursor = index + 1
	}
	return index
}

// resizeRing keeps the newest elements, up to size of them and up to the first gap, and renumbers them from 0, oldest first.
func (a *Array) resizeRing(size uint64) {
	newest := a.end - 1
	if a.Cursor > 0 {
		newest = (a.Cursor - 1) % a.end
	}
	kept := a.countBack(newest, min(size, newest+1))
	var wrapped uint64 // the elements at the end of the array, which are older
	if kept == newest+1 {
		wrapped = a.countBack(a.end-1, min(size, a.end)-kept)
	}

	old := Array{packed: a.packed, pages: a.pages, end: a.end}
	a.packed, a.pages, a.chunks, a.refSlots, a.count, a.end = nil, nil, 0, 0, 0, 0
	appendValue := func(_ uint64, value []byte) bool { return a.Set(a.end, value) }
	if wrapped > 0 {
		old.Scan(old.end-wrapped, old.end-1, appendValue)
	}
	if kept > 0 {
		old.Scan(newest+1-kept, newest, appendValue)
	}
	a.Cursor = a.end
	for _, p := range old.pages {
		for _, ref := range p.refs {
			a.owner.Free(&ref.chunk.Block)
		}
	}
}

// countBack counts the consecutive elements that end at an index, up to limit.
func (a *Array) countBack(last, limit uint64) (n uint64) {
	a.Scan(last, 0, func(index uint64, _ []byte) bool {
		if n == limit || index != last-n {
			return false
		}
		n++
		return true
	})
	return n
}
