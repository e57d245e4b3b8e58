package store

import (
	"math/bits"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/slot"
)

// A table holds the keys of one slot of one space in the order of their hashes. It is an
// extendible hash: a directory, indexed by the hash's first bits, of segments, each a
// packed array of at most Store.segMax words sorted by hash. A table of one segment has no directory. So
//
//   - memory is 8 bytes a key and a few per cent of slack, at any size;
//   - the work of one insertion or deletion is bounded by one segment (a giant slot grows
//     by splitting segments; only its directory doubles, 8 bytes per hundred keys);
//   - "all keys whose hash is at least x" means the same before and after growth and
//     shrinking, which SCAN's cursors and the snapshot's walk rest on.
//
// A word is a tag, the 16 bits of the hash after the segment's first depth bits, above the
// 48-bit ref of the entry. Tags find a word without touching entries: the tag says about
// where in the array it must be. Only a split, which uses up a bit, hashes keys again.
//
// The table is guarded by its stripe's lock.
type table struct {
	// root is rootUsed, rootDirectory and the slot, above the ref of the only segment or an index of stripe.directories.
	root uint64
	// bound is a lower bound of the expiry times in the table.
	bound int64
}

const (
	rootUsed      = 1 << 63
	rootDirectory = 1 << 62
)

func (tab *table) used() bool      { return tab.root != 0 }
func (tab *table) slot() slot.Slot { return slot.Slot(tab.root>>arena.RefBits) & (slot.Count - 1) }

// bitsOf is the number of hash bits that select a place of tab.
func (st *stripe) bitsOf(tab *table) uint8 {
	if d := st.directoryOf(tab); d != nil {
		return d.bits
	}
	return 0
}

// keysOf is the number of keys in tab.
func (st *stripe) keysOf(tab *table) int {
	if d := st.directoryOf(tab); d != nil {
		return d.keys
	}
	return int(st.seg(arena.Ref(tab.root & refMask)).n)
}

// refAt returns the segment at a place of tab.
func (st *stripe) refAt(tab *table, at int) arena.Ref {
	if d := st.directoryOf(tab); d != nil {
		return d.refs[at]
	}
	return arena.Ref(tab.root & refMask)
}

// segmentOf returns the place of a hash in tab, and the segment there.
func (st *stripe) segmentOf(tab *table, hash uint64) (at int, r arena.Ref) {
	if tab.root&rootDirectory == 0 {
		return 0, arena.Ref(tab.root & refMask)
	}
	d := &st.directories[tab.root&refMask]
	at = int(hash >> (64 - d.bits))
	return at, d.refs[at]
}

// eachSegment calls fn for the segments of tab from place from on, until it returns false. fn may free its segment.
func (st *stripe) eachSegment(tab *table, from int, fn func(r arena.Ref, g *segment) bool) bool {
	for bits := st.bitsOf(tab); from < 1<<bits; {
		r := st.refAt(tab, from)
		g := st.seg(r)
		from += 1 << (bits - g.depth)
		if !fn(r, g) {
			return false
		}
	}
	return true
}

const (
	segHeader = 16
	// segMax is Store.segMax with slots. Without them a stripe splits its first segment at a few hundred keys, and segments of
	// up to smallSegMax keys keep it from opening a large slab for each size.
	segMax      = 256
	smallSegMax = 96
	// maxDepth bounds the directory; segments at this depth grow beyond segMax, up to
	// segLimit keys, which takes 2^32 times as many keys or an attacker who knows the seed.
	maxDepth = 28
	segLimit = 1<<16 - 16

	refMask = 1<<arena.RefBits - 1
)

// segment is a block of the tables heap: the header and n words.
type segment struct {
	n        uint16
	cap      uint16 // words the block has room for
	volatile uint16 // of the n, keys with an expiry
	slot     uint16
	space    uint16
	depth    uint8
	_        uint8
	prefix   uint32 // the first depth bits of the hashes in it
}

func (st *stripe) seg(r arena.Ref) *segment { return (*segment)(st.tables.At(r)) }

// words is the first n words of g's array.
func (g *segment) words(n int) []uint64 {
	return unsafe.Slice((*uint64)(unsafe.Add(unsafe.Pointer(g), segHeader)), n)
}

func (g *segment) all() []uint64 { return g.words(int(g.n)) }

// firstHash is the lowest hash that belongs in g.
func (g *segment) firstHash() uint64 { return uint64(g.prefix) << (64 - g.depth) }

// tagOf is the tag of hash h in a segment of the given depth.
func tagOf(h uint64, depth uint8) uint64 { return h << depth >> 48 }

// search returns the first place in w whose tag is not below tag.
func search(w []uint64, tag uint64) int {
	// Tags are uniform, so the place is known within a few words.
	i := int(tag * uint64(len(w)) >> 16)
	for i < len(w) && w[i]>>48 < tag {
		i++
	}
	for i > 0 && w[i-1]>>48 >= tag {
		i--
	}
	return i
}

// place is where a key is, or would be, in its table.
type place struct {
	st    *stripe
	part  *part
	tab   *table // nil when the slot has no key; valid until the part gains or loses a table
	seg   *segment
	b     block // the entry, nil when absent
	ref   arena.Ref
	hash  uint64
	dir   int // place of seg in tab
	i     int // index in the segment's words
	slot  slot.Slot
	space int

	wasCompressed bool // the value that a write has replaced or expanded since the last search
}

// find fills in where key, which belongs at spot, is in space. REQUIRES: the stripe of its slot is held.
func (s *Store) find(p *place, space int, spot Spot, key []byte) {
	p.slot, p.hash = spot.Slot, spot.Hash
	p.st = &s.stripes[p.slot&s.stripeMask]
	p.space = space
	s.refind(p, key)
}

// findKey is find for a key whose spot is not at hand.
func (s *Store) findKey(p *place, space int, key []byte) { s.find(p, space, s.SpotOf(key), key) }

// refind is find for a place whose slot and hash are known.
func (s *Store) refind(p *place, key []byte) {
	p.wasCompressed = false
	st := p.st
	part := st.parts[p.space].Load()
	tab := s.table(part, p.slot&s.slotMask)
	if tab == nil {
		p.b, p.part, p.tab = nil, part, nil
		return
	}
	dir, r := st.segmentOf(tab, p.hash)
	g := st.seg(r)
	p.b, p.part, p.tab, p.seg = nil, part, tab, g
	tag, w := tagOf(p.hash, g.depth), g.all()
	p.dir, p.i = dir, search(w, tag)
	for i := p.i; uint(i) < uint(len(w)) && w[i]>>48 == tag; i++ {
		ref := arena.Ref(w[i] & refMask)
		if b := st.entries.At(ref); string(entryKey(b)) == string(key) {
			p.b, p.ref, p.i = b, ref, i
			return
		}
	}
}

// seek finds the segment of p.hash in p.tab.
func (p *place) seek() {
	var r arena.Ref
	p.dir, r = p.st.segmentOf(p.tab, p.hash)
	p.seg = p.st.seg(r)
}

// findRef finds the place of the entry ref, whose key is known to be key; false if no
// space's table holds it (it has been detached).
func (s *Store) findRef(p *place, st *stripe, key []byte, ref arena.Ref) bool {
	p.slot = s.Slot(key)
	p.hash = s.hash(key)
	if p.st = &s.stripes[p.slot&s.stripeMask]; p.st != st { // it was detached before the key groups changed
		return false
	}
	for space := range p.st.parts {
		p.space = space
		if s.refind(p, key); p.b != nil && p.ref == ref {
			return true
		}
	}
	return false
}

// insert puts the entry ref at p, where find found nothing. at is its expiry time.
func (s *Store) insert(p *place, ref arena.Ref, at int64) {
	st := p.st
	if p.tab == nil {
		home := p.slot & s.slotMask
		r := st.newSegment(1, segment{slot: home, space: uint16(p.space)})
		p.part, p.tab = s.linkTable(st, p.space, table{root: rootUsed | uint64(home)<<arena.RefBits | uint64(r), bound: never})
		p.dir, p.seg, p.i = 0, st.seg(r), 0
	}
	tab := p.tab
	for int(p.seg.n) >= s.segMax && p.seg.depth < maxDepth {
		s.split(st, tab, p.dir)
		p.seek()
		p.i = search(p.seg.all(), tagOf(p.hash, p.seg.depth))
	}
	n := int(p.seg.n)
	if n+1 >= segLimit {
		panic("store: a segment overflows: the hash has failed")
	}
	if n == int(p.seg.cap) {
		p.seg = st.resizeSegment(tab, p.dir, n+1)
	}
	p.seg.n++
	w := p.seg.all()
	copy(w[p.i+1:], w[p.i:n])
	w[p.i] = tagOf(p.hash, p.seg.depth)<<48 | uint64(ref)
	p.ref, p.b = ref, st.entries.At(ref)
	p.count(1)
	if at != NoExpire {
		p.noteExpire(NoExpire, at)
	}
}

// count adds n to the key counts of p's table and part, when the entry at p is inserted or removed.
func (p *place) count(n int) {
	if r := p.st.regrouping; r != nil {
		r.note(p.space, entryKey(p.b), n > 0)
	}
	for _, l := range p.st.keyLists.all() {
		l.toggle(p, n < 0)
	}
	if d := p.st.directoryOf(p.tab); d != nil {
		d.keys += n
	}
	p.part.addKeys(int64(n))
	p.countEvictable(int64(n), false)
	if hides(p.st.hidden, p.slot) {
		p.part.slotted().hiddenKeys.Add(int64(n))
	}
}

// segmentBytes is the size of a segment for n words. Capacities come in four steps per doubling, because each size in use
// costs every stripe a partly filled slab. One or two words, the usual case in a small database, fit exactly.
func segmentBytes(n int) int {
	step := max(4, 1<<bits.Len(uint(n))>>3)
	if n <= 2 {
		step = 1
	}
	return arena.ClassSize(segHeader + 8*((n+step-1)&^(step-1)))
}

// newSegment allocates an empty segment like g, with room for n words or a few more.
func (st *stripe) newSegment(n int, g segment) arena.Ref {
	size := segmentBytes(n)
	r := st.tables.Alloc(size)
	g.n, g.volatile, g.cap = 0, 0, uint16(min((size-segHeader)/8, segLimit))
	*st.seg(r) = g
	return r
}

func (st *stripe) freeSegment(r arena.Ref) {
	st.tables.Free(r, st.tables.Size(r))
}

// resizeSegment moves the segment at a place of tab to a block with room for n words.
func (st *stripe) resizeSegment(tab *table, at, n int) *segment {
	old := st.refAt(tab, at)
	g := st.seg(old)
	r := st.newSegment(n, *g)
	h := st.seg(r)
	h.n, h.volatile = g.n, g.volatile
	copy(h.all(), g.all())
	st.point(tab, h, r)
	st.freeSegment(old)
	return h
}

// point makes g's places refer to r.
func (st *stripe) point(tab *table, g *segment, r arena.Ref) {
	d := st.directoryOf(tab)
	if d == nil {
		tab.root = tab.root&^refMask | uint64(r)
		return
	}
	first, n := d.places(g)
	for i := first; i < first+n; i++ {
		d.refs[i] = r
	}
}

// remove takes the word of p out of its segment; the entry's block is the caller's. at is
// the expiry time it had.
func (s *Store) remove(p *place, at int64) {
	st, tab, g := p.st, p.tab, p.seg
	if at != NoExpire {
		p.noteExpire(at, NoExpire)
	}
	w := g.all()
	copy(w[p.i:], w[p.i+1:])
	g.n--
	p.count(-1)
	n := int(g.n)
	if n == 0 && st.keysOf(tab) == 0 {
		s.dropTable(p)
		return
	}
	if g.depth > 0 && n < s.segMax/4 && s.merge(st, tab, p.dir) {
		return
	}
	if want := n + n>>4 + 1; want < int(g.cap)*3/4 && segmentBytes(want) < st.tables.Size(st.refAt(tab, p.dir)) {
		st.resizeSegment(tab, p.dir, want)
	}
}

// dropTable removes the table of p, which has no key left.
func (s *Store) dropTable(p *place) {
	p.st.eachSegment(p.tab, 0, func(r arena.Ref, _ *segment) bool {
		p.st.freeSegment(r)
		return true
	})
	p.st.dropDirectory(p.tab)
	s.unlinkTable(p.st, p.space, p.tab.slot())
	p.tab, p.b = nil, nil
}
