package store

import (
	"math/bits"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
)

// directory indexes the segments of a table that has more than one. Guarded by the stripe's lock.
type directory struct {
	// refs[i] is the segment of the hashes that begin with i in bits bits. A segment of less depth has several places in a row.
	refs []arena.Ref
	bits uint8 // len(refs) == 1<<bits
	deep int32 // segments whose depth is bits; 0 means that refs can be halved
	keys int
	// next is a tournament tree: next[len(refs)+i] is a lower bound of the expiry times in the segment whose first place is i
	// (never elsewhere), and next[j] is the lesser of next[2j] and next[2j+1].
	next []int64
}

const (
	directoryBytes = int64(unsafe.Sizeof(directory{}))
	placeBytes     = 8 + 16 // of refs and next
)

// directoryOf returns the directory of tab, or nil if it has one segment. The pointer is valid until the next addDirectory.
func (st *stripe) directoryOf(tab *table) *directory {
	if tab.root&rootDirectory == 0 {
		return nil
	}
	return &st.directories[tab.root&refMask]
}

// addDirectory gives a table of one segment a directory of one place.
func (st *stripe) addDirectory(tab *table) *directory {
	handle := len(st.directories)
	if n := len(st.freeDirectories); n > 0 {
		handle, st.freeDirectories = int(st.freeDirectories[n-1]), st.freeDirectories[:n-1]
	} else {
		st.directories = append(st.directories, directory{})
	}
	only := st.refAt(tab, 0)
	st.directories[handle] = directory{refs: []arena.Ref{only}, deep: 1, keys: int(st.seg(only).n), next: []int64{never, tab.bound}}
	st.goBytes += directoryBytes + placeBytes
	tab.root = tab.root&^refMask | rootDirectory | uint64(handle)
	return &st.directories[handle]
}

// dropDirectory frees the directory of tab, if it has one, and leaves the table with its first segment.
func (st *stripe) dropDirectory(tab *table) {
	d := st.directoryOf(tab)
	if d == nil {
		return
	}
	st.goBytes -= directoryBytes + placeBytes*int64(len(d.refs))
	st.freeDirectories = append(st.freeDirectories, uint32(tab.root&refMask))
	tab.root = tab.root&^(refMask|rootDirectory) | uint64(d.refs[0])
	*d = directory{}
	if len(st.freeDirectories) == len(st.directories) {
		st.directories, st.freeDirectories = nil, nil
	}
}

// places is where g stands in the directory.
func (d *directory) places(g *segment) (first, n int) {
	up := d.bits - g.depth
	return int(g.prefix) << up, 1 << up
}

// resize replaces d.refs; bounds move from place i to place to(i).
func (st *stripe) resize(d *directory, refs []arena.Ref, to func(i int) int) {
	st.goBytes += placeBytes * int64(len(refs)-len(d.refs))
	next := make([]int64, 2*len(refs))
	for i := range next {
		next[i] = never
	}
	for i, at := range d.next[len(d.refs):] {
		j := len(refs) + to(i)
		next[j] = min(next[j], at)
	}
	for i := len(refs) - 1; i > 0; i-- {
		next[i] = min(next[2*i], next[2*i+1])
	}
	d.refs, d.next, d.bits = refs, next, uint8(bits.Len(uint(len(refs)))-1)
}

// split divides the segment at place at in two of one depth more.
func (s *Store) split(st *stripe, tab *table, at int) {
	old := st.refAt(tab, at)
	g := st.seg(old)
	d := st.directoryOf(tab)
	if d == nil {
		d = st.addDirectory(tab)
	}
	if g.depth == d.bits {
		st.double(d)
	}
	depth := g.depth + 1
	w := g.all()
	for _, word := range w {
		arena.Prefetch(uintptr(st.entryAt(word)))
	}
	half := search(w, 1<<15) // the tag's first bit is the one that becomes prefix
	lower := st.bound(tab, g)
	for side, words := range [2][]uint64{w[:half], w[half:]} {
		r := st.newSegment(len(words)+len(words)>>4+1, segment{slot: g.slot, space: g.space, depth: depth, prefix: g.prefix<<1 | uint32(side)})
		h := st.seg(r)
		h.n = uint16(len(words))
		fields := false // some hash has fields that expire
		to := h.all()
		for i, word := range words {
			b := st.entryAt(word)
			if entryFlags(b)&flagExpire != 0 {
				h.volatile++
			}
			fields = fields || st.fieldExpiry(b) != never
			word = tagOf(s.hash(entryKey(b)), depth)<<48 | word&refMask
			// The tag has lost its first bit and got a new last one, which can reorder equal tags.
			j := i
			for ; j > 0 && to[j-1]>>48 > word>>48; j-- {
				to[j] = to[j-1]
			}
			to[j] = word
		}
		st.point(tab, h, r)
		if h.volatile == 0 && !fields {
			st.setBound(tab, h, never)
		} else {
			st.setBound(tab, h, lower)
		}
	}
	if depth == d.bits {
		d.deep += 2
	}
	st.freeSegment(old)
}

// double doubles the number of places.
func (st *stripe) double(d *directory) {
	refs := make([]arena.Ref, 2*len(d.refs))
	for i, r := range d.refs {
		refs[2*i], refs[2*i+1] = r, r
	}
	st.resize(d, refs, func(i int) int { return 2 * i })
	d.deep = 0
}

// merge joins the segment at place at with its sibling if both are small, then halves the directory while it can.
func (s *Store) merge(st *stripe, tab *table, at int) bool {
	d := st.directoryOf(tab)
	first, n := d.places(st.seg(d.refs[at]))
	leftRef, rightRef := d.refs[first&^n], d.refs[first|n]
	left, right := st.seg(leftRef), st.seg(rightRef)
	total := int(left.n) + int(right.n)
	if left.depth != right.depth || total > s.segMax/2 {
		return false
	}
	lower := min(st.bound(tab, left), st.bound(tab, right))
	r := st.newSegment(total+total>>4+1, segment{slot: left.slot, space: left.space, depth: left.depth - 1, prefix: left.prefix >> 1})
	m := st.seg(r)
	m.n, m.volatile = uint16(total), left.volatile+right.volatile
	w := m.all()
	for i, word := range left.all() {
		w[i] = word>>49<<48 | word&refMask
	}
	for i, word := range right.all() {
		w[int(left.n)+i] = 1<<63 | word>>49<<48 | word&refMask
	}
	st.setBound(tab, right, never)
	st.setBound(tab, left, lower)
	if left.depth == d.bits {
		d.deep -= 2
	}
	st.point(tab, m, r)
	st.freeSegment(leftRef)
	st.freeSegment(rightRef)
	for d.deep == 0 && d.bits > 0 {
		refs := make([]arena.Ref, len(d.refs)/2)
		for i := range refs {
			refs[i] = d.refs[2*i]
		}
		st.resize(d, refs, func(i int) int { return i / 2 })
		for _, r := range refs {
			if st.seg(r).depth == d.bits {
				d.deep++
			}
		}
	}
	if d.bits == 0 {
		st.dropDirectory(tab)
	}
	return true
}
