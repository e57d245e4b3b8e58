package sorted

import (
	"hash/maphash"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

const (
	// segmentMax is the number of entries at which a segment is split. It bounds what an edit has to move.
	segmentMax = 384
	// maxDepth bounds the directory. It suffices for as many members as the tree can count.
	maxDepth = 24

	segmentHeaderBytes = int(unsafe.Sizeof(segment{}) - unsafe.Sizeof(pool.Block{}))
)

// seed keeps clients from choosing members that collide. Immutable.
var seed = maphash.MakeSeed()

// hash is the hash of a member. Its high bits choose the segment, and its low byte is the tag in the leaf.
func hash(member []byte) uint32 { return uint32(maphash.Bytes(seed, member)) }

// entry says that a leaf has a member with some hash. The index has one for each member, so it may have equal entries.
type entry uint64

func newEntry(h, leaf uint32) entry { return entry(h)<<32 | entry(leaf) }

func (e entry) hash() uint32 { return uint32(e >> 32) }
func (e entry) leaf() uint32 { return uint32(e) }

// segment holds the entries whose hashes begin with the same bits, sorted by hash. They follow the header as a column without
// gaps. An entry omits the common bits, and has only as many bits for the leaf as the segment's largest ID needs. A set that
// doubles needs one bit less for the hash and one more for the leaf, so the width stays at about five bytes.
type segment struct {
	block pool.Block
	first uint32 // the lowest hash that belongs here
	n     uint16
	depth uint8 // the number of common bits
	width uint8
}

func (g *segment) column() column {
	return newColumn(unsafe.Add(unsafe.Pointer(g), unsafe.Sizeof(*g)), g.width)
}

func (g *segment) hashBits() uint8 { return (32 - g.depth) & 63 }
func (g *segment) leafBits() uint8 { return (8*g.width - g.hashBits()) & 63 }

// end is the first hash after those that belong here.
func (g *segment) end() uint64 { return uint64(g.first) + 1<<g.hashBits() }

func (g *segment) bytesFor(n int) int { return segmentHeaderBytes + n*int(g.width) + wordPadding }

func (g *segment) canEncode(leaf uint32) bool { return uint64(leaf)>>g.leafBits() == 0 }

func (g *segment) encode(e entry) uint64 {
	return uint64(e.hash()-g.first)<<g.leafBits() | uint64(e.leaf())
}

func (g *segment) entry(i int) entry {
	v, shift := g.column().get(i), g.leafBits()
	return newEntry(g.first+uint32(v>>shift), uint32(v&(1<<shift-1)))
}

func (g *segment) appendEntries(to []entry) []entry {
	c, shift := g.column(), g.leafBits()
	for i := range int(g.n) {
		v := c.get(i)
		to = append(to, newEntry(g.first+uint32(v>>shift), uint32(v&(1<<shift-1))))
	}
	return to
}

// estimate returns the likely position of a hash. Hashes are uniform, so it is off by about half the root of n.
func (g *segment) estimate(h uint32) int { return int(uint64(h-g.first) * uint64(g.n) >> g.hashBits()) }

// search returns the number of entries with a lower hash.
func (g *segment) search(h uint32) int {
	c, n, shift := g.column(), int(g.n), g.leafBits()
	i, offset := g.estimate(h), uint64(h-g.first)
	i += int((int64(offset) - int64(c.get(i)>>shift)) * int64(n) >> g.hashBits())
	i = max(0, min(i, n))
	for i < n && c.get(i) < offset<<shift {
		i++
	}
	for i > 0 && c.get(i-1) >= offset<<shift {
		i--
	}
	return i
}

// locate returns the position of an entry, which is not before from.
func (g *segment) locate(from int, e entry) int {
	c, v := g.column(), g.encode(e)
	for i := from; i < int(g.n); i++ {
		if c.get(i) == v {
			return i
		}
	}
	panic("sorted: a member is missing from the index")
}

// newSegment makes a segment of sorted entries.
func (s *Set) newSegment(first uint32, depth uint8, entries []entry) *segment {
	leaves := uint32(0)
	for _, e := range entries {
		leaves |= e.leaf()
	}
	header := segment{first: first, n: uint16(len(entries)), depth: depth}
	header.width = (header.hashBits() + uint8(bits.Len32(leaves)) + 7) / 8
	g := pool.As[segment](s.owner.Alloc(pool.Room(header.bytesFor(len(entries) + 1))))
	header.block = g.block
	*g = header
	c := g.column()
	for i, e := range entries {
		c.setLast(i, g.encode(e))
	}
	return g
}

func (s *Set) segmentOf(h uint32) *segment { return s.dir[uint64(h)<<(s.depth&63)>>32] }

// install makes the directory refer to g for all its hashes.
func (s *Set) install(g *segment) *segment {
	for i := uint64(g.first) << s.depth >> 32; i < g.end()<<s.depth>>32; i++ {
		s.dir[i] = g
	}
	return g
}

// resizeSegment moves g to a block of at least size bytes.
func (s *Set) resizeSegment(g *segment, size int) *segment {
	to := s.owner.Alloc(pool.Room(size))
	copy(to.Bytes(), g.block.Bytes()[:g.bytesFor(int(g.n))])
	s.owner.Free(&g.block)
	return s.install(pool.As[segment](to))
}

// ownSegment returns the segment of e for writing, wide enough for e. Its entries keep their positions.
func (s *Set) ownSegment(e entry) *segment {
	g := s.segmentOf(e.hash())
	if !g.canEncode(e.leaf()) {
		return s.widen(g, e)
	}
	if s.owner.Shared(&g.block) {
		return s.resizeSegment(g, g.block.Len())
	}
	return g
}

func (s *Set) widen(g *segment, e entry) *segment {
	var room [segmentMax + 1]entry
	wider := s.newSegment(g.first, g.depth, append(g.appendEntries(room[:0]), e))
	wider.n-- // e only determines the width
	s.owner.Free(&g.block)
	return s.install(wider)
}

// addEntry inserts e at the position that search returned.
func (s *Set) addEntry(at int, e entry) {
	g := s.ownSegment(e)
	if needed := g.bytesFor(int(g.n) + 1); needed > g.block.Len() {
		g = s.resizeSegment(g, withSpare(needed)+cacheLine/2)
	}
	b, w := g.block.Bytes()[segmentHeaderBytes:], int(g.width)
	copy(b[(at+1)*w:], b[at*w:int(g.n)*w])
	g.column().set(at, g.encode(e))
	g.n++
	if g.n >= segmentMax && g.depth < maxDepth {
		s.splitSegment(g)
	}
}

// redirectEntry changes the leaf of e. from is the position that search returned.
func (s *Set) redirectEntry(from int, e entry, leaf uint32) {
	if leaf != e.leaf() {
		to := newEntry(e.hash(), leaf)
		g := s.ownSegment(to)
		g.column().set(g.locate(from, e), g.encode(to))
	}
}

// removeEntry removes e. from is the position that search returned.
func (s *Set) removeEntry(from int, e entry) {
	g := s.ownSegment(e)
	b, w, at := g.block.Bytes()[segmentHeaderBytes:], int(g.width), g.locate(from, e)
	copy(b[at*w:], b[(at+1)*w:int(g.n)*w])
	g.n--
	if used := g.bytesFor(int(g.n)); oversized(&g.block, used) {
		g = s.resizeSegment(g, used)
	}
	if g.n < segmentMax/4 && g.depth > 0 {
		s.mergeSegment(g)
	}
}

func (s *Set) splitSegment(g *segment) {
	if g.depth == s.depth {
		s.resizeDirectory(s.depth + 1)
	}
	var room [segmentMax]entry
	entries, middle := g.appendEntries(room[:0]), g.first+1<<(g.hashBits()-1)
	cut := g.search(middle)
	s.install(s.newSegment(g.first, g.depth+1, entries[:cut]))
	s.install(s.newSegment(middle, g.depth+1, entries[cut:]))
	s.owner.Free(&g.block)
}

// mergeSegment undoes the split that made g, if both halves are small.
func (s *Set) mergeSegment(g *segment) {
	bit := uint32(1) << g.hashBits()
	low, high := s.segmentOf(g.first&^bit), s.segmentOf(g.first|bit)
	if low.depth != high.depth || low.n+high.n > segmentMax/2 {
		return
	}
	var room [segmentMax / 2]entry
	s.install(s.newSegment(low.first, low.depth-1, high.appendEntries(low.appendEntries(room[:0]))))
	s.owner.Free(&low.block)
	s.owner.Free(&high.block)
	// The directory shrinks late, so that few merges have to search it.
	mostlyUnused := len(s.dir) > s.n/16
	if mostlyUnused && !slices.ContainsFunc(s.dir, func(g *segment) bool { return g.depth == s.depth }) {
		s.resizeDirectory(s.depth - 1)
	}
}

func (s *Set) resizeDirectory(depth uint8) {
	dir := make([]*segment, 1<<depth)
	for i := range dir {
		dir[i] = s.dir[i<<s.depth>>depth]
	}
	s.dir, s.depth = dir, depth
}

// prefetchEntries prefetches what searching for some hashes will read.
func (s *Set) prefetchEntries(hashes []uint32) {
	for _, h := range hashes {
		arena.Prefetch(uintptr(unsafe.Pointer(s.segmentOf(h))))
	}
	for _, h := range hashes {
		g := s.segmentOf(h)
		at := uintptr(g.column().start) + uintptr(g.estimate(h)*int(g.width))
		arena.Prefetch(at)
		arena.Prefetch(at - cacheLine)
		arena.Prefetch(at + cacheLine)
	}
}
