// Package sparse stores an array of strings whose indexes may have gaps. Memory and time depend on the number of elements, not
// on their indexes. A small array is one byte string; a larger one is a two-level directory of pooled chunks, which clones
// share. The package knows nothing about commands or RDB.
package sparse

import (
	"encoding/binary"
	"math"
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// MaxIndex is the highest index of an element.
const MaxIndex uint64 = math.MaxUint64 - 1

// packedBytes bounds the run of a packed array, which every write copies.
const packedBytes = 1024

// Array is a sparse array. The zero value is empty. The lock of its key guards it, and a write invalidates the values that
// were read from it.
type Array struct {
	// Cursor is the index of the next insertion. MaxIndex+1 means that the indexes are used up.
	Cursor uint64

	count int
	end   uint64 // one more than the highest index

	packed []byte // the only run, if there are no pages

	owner    pool.Owner
	pages    []page
	chunks   int
	refSlots int // the total capacity of the pages
}

// View returns a read-only array that aliases the result of AppendPayload.
func View(payload []byte) Array {
	var fields [3]uint64
	for i := range fields {
		var n int
		fields[i], n = binary.Uvarint(payload)
		payload = payload[n:]
	}
	return Array{count: int(fields[0]), end: fields[1], Cursor: fields[2], packed: payload}
}

// Load replaces an array that no store holds with a writable copy of a payload, or with an empty array if payload is nil.
func (a *Array) Load(payload []byte) {
	buf := a.packed[:0]
	*a = (Array{})
	if payload != nil {
		*a = View(payload)
	}
	a.packed = append(buf, a.packed...)
}

// Packed reports whether the array has no chunks, so that it can be stored as a payload.
func (a *Array) Packed() bool { return len(a.pages) == 0 }

// AppendPayload appends the argument for View and Load. REQUIRES: a.Packed().
func (a *Array) AppendPayload(dst []byte) []byte {
	for _, field := range [...]uint64{uint64(a.count), a.end, a.Cursor} {
		dst = binary.AppendUvarint(dst, field)
	}
	return append(dst, a.packed...)
}

// Count returns the number of elements.
func (a *Array) Count() int { return a.count }

// End returns one more than the highest index, or 0 if the array is empty.
func (a *Array) End() uint64 { return a.end }

// MemBytes returns the memory of the array.
func (a *Array) MemBytes() int64 {
	return int64(unsafe.Sizeof(*a)) + int64(cap(a.packed)) + a.directoryBytes() + a.owner.Bytes()
}

// Clone returns a copy that shares all pages and chunks until either array changes them.
func (a *Array) Clone() Array {
	for i := range a.pages {
		a.pages[i].shared = true
	}
	c := *a
	c.owner, c.pages, c.packed = a.owner.Clone(), slices.Clone(a.pages), slices.Clone(a.packed)
	return c
}

// runOf returns the run that would hold an index.
func (a *Array) runOf(index uint64) []byte {
	if a.Packed() {
		return a.packed
	}
	return a.ref(a.find(index)).chunk.run()
}

// Get returns the element at an index.
func (a *Array) Get(index uint64) (value []byte, found bool) {
	if index >= a.end {
		return nil, false
	}
	run := a.runOf(index)
	if at, _ := (offset{}).seek(run, index); at.bytes < len(run) {
		if value, end := at.read(run); end.next-1 == index {
			return value, true
		}
	}
	return nil, false
}

// Scan visits the elements from index from through index to, backwards if from > to, until visit returns false.
func (a *Array) Scan(from, to uint64, visit func(index uint64, value []byte) bool) {
	if a.Packed() {
		scanRun(a.packed, from, to, visit)
		return
	}
	for p, ok := a.find(from), true; ok && scanRun(a.ref(p).chunk.run(), from, to, visit); {
		if from <= to {
			p, ok = a.after(p)
			ok = ok && a.ref(p).first <= to
		} else {
			ok = a.ref(p).first > to
			if ok {
				p, ok = a.before(p)
			}
		}
	}
}

// scanRun is Scan for one run. It reports whether to continue.
func scanRun(run []byte, from, to uint64, visit func(index uint64, value []byte) bool) bool {
	var pending [ChunkEntries]offset
	n := 0
	for at, _ := (offset{}).seek(run, min(from, to)); at.bytes < len(run); {
		value, end := at.read(run)
		if end.next-1 > max(from, to) {
			break
		}
		if from > to {
			pending[n], n = at, n+1
		} else if !visit(end.next-1, value) {
			return false
		}
		at = end
	}
	for n--; n >= 0; n-- {
		if value, end := pending[n].read(run); !visit(end.next-1, value) {
			return false
		}
	}
	return true
}

// Set stores a copy of value and reports whether the index was unset. REQUIRES: index <= MaxIndex; value is not part of a.
func (a *Array) Set(index uint64, value []byte) (added bool) {
	var e edit
	if a.Packed() {
		e = a.planSet(a.packed, index, value)
		switch {
		case a.count+e.added <= ChunkEntries && len(a.packed)+e.growth() <= packedBytes:
			a.editPacked(&e)
		case a.count == 0:
			a.insertChunk(position{}, a.newChunk(nil, 0, &e))
			a.packed = nil
		default:
			a.insertChunk(position{}, a.newChunk(a.packed, a.count, &edit{}))
			a.packed = nil
			return a.Set(index, value)
		}
	} else {
		e = a.setInChunk(index, value)
	}
	a.count, a.end = a.count+e.added, max(a.end, index+1)
	return e.added > 0
}

// planSet does not search when it appends. REQUIRES: run is a.runOf(index).
func (a *Array) planSet(run []byte, index uint64, value []byte) edit {
	at := offset{len(run), a.end}
	if index < a.end {
		at, _ = offset{}.seek(run, index)
	}
	return planSet(run, at, index, value)
}

func (a *Array) editPacked(e *edit) {
	run := slices.Grow(a.packed, max(e.growth(), 0))
	a.packed = run[:len(run)+e.growth()]
	e.applyTo(a.packed, run)
}

// setInChunk returns the edit that it applied.
func (a *Array) setInChunk(index uint64, value []byte) edit {
	for {
		p := a.find(index)
		ref := a.ref(p)
		e := a.planSet(ref.chunk.run(), index, value)
		if ref.chunk.fits(&e) {
			a.editChunk(p, &e)
			if e.growth() < 0 {
				a.mergeAround(index)
			}
			return e
		}
		if index >= ref.first && e.start < int(ref.chunk.used) {
			a.split(p)
			continue
		}
		// The index lies outside a full chunk. Leaving that chunk whole keeps sequential writes dense in both directions.
		if index >= ref.first {
			if next, ok := a.after(p); ok {
				c := a.ref(next).chunk
				e = planSet(c.run(), offset{}, index, value)
				if c.fits(&e) {
					a.editChunk(next, &e)
					return e
				}
			}
			p.slot++
		}
		e = planSet(nil, offset{}, index, value)
		a.insertChunk(p, a.newChunk(nil, 0, &e))
		return e
	}
}

// Delete removes the elements from index low through index high and returns their number. REQUIRES: low <= high <= MaxIndex.
func (a *Array) Delete(low, high uint64) (deleted int) {
	if a.Packed() {
		e := planDelete(a.packed, low, high)
		a.editPacked(&e)
		deleted = -e.added
	} else {
		deleted = a.deleteFromChunks(low, high)
	}
	a.count -= deleted
	if deleted > 0 && high >= a.end-1 {
		last, _ := offset{}.seek(a.runOf(MaxIndex), MaxIndex+1)
		a.end = last.next
	}
	return deleted
}

func (a *Array) deleteFromChunks(low, high uint64) (deleted int) {
	for from, more := low, true; more; {
		p := a.find(from)
		ref := a.ref(p)
		next, hasNext := a.after(p)
		more = hasNext && a.ref(next).first <= high
		if more {
			from = a.ref(next).first
		}
		e := edit{added: -int(ref.chunk.count)}
		if covered := more && ref.first >= low; !covered {
			e = planDelete(ref.chunk.run(), low, high)
		}
		deleted -= e.added
		if e.added == -int(ref.chunk.count) {
			a.removeChunk(p)
		} else if e.added != 0 {
			a.editChunk(p, &e)
		}
	}
	if deleted > 0 && !a.Packed() {
		a.mergeAround(low)
		a.mergeAround(high + 1)
	}
	return deleted
}

// Layout describes how an array is stored. A packed array counts as one chunk.
type Layout struct{ Chunks, DirectorySlots, Pages int }

// Layout takes constant time.
func (a *Array) Layout() Layout { return Layout{max(a.chunks, 1), max(a.refSlots, 1), len(a.pages)} }

// EachChunk reports the number of elements in each chunk, and whether their indexes are consecutive.
func (a *Array) EachChunk(visit func(count int, dense bool)) {
	describe := func(run []byte) {
		last, count := offset{}.seek(run, MaxIndex+1)
		visit(count, last.next-firstIndex(run) == uint64(count))
	}
	if len(a.packed) > 0 {
		describe(a.packed)
	}
	for _, p := range a.pages {
		for _, ref := range p.refs {
			describe(ref.chunk.run())
		}
	}
}
