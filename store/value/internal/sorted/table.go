package sorted

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

const (
	segMin = 4   // fewest slots of a segment
	segMax = 512 // a segment is split rather than grown much beyond this many slots
	// maxDepth bounds the directory; beyond it segments grow. No honest hash gets there.
	maxDepth = 24

	slotBytes = 16
)

// seed makes the places of members unknown to those who choose them. Set once, before main.
var seed = maphash.MakeSeed()

// hash is a member's tag: the top bits choose its segment, the low ones its slot.
func hash(member []byte) uint32 { return uint32(maphash.Bytes(seed, member)) }

// segment is an open-addressing table of the members whose tags begin with the same bits.
// It lives in a block, where its slots follow it. At least a fifth of them are empty.
type segment struct {
	block pool.Block
	size  int // slots
	n     int
	depth uint8 // how many bits of the tag all its members share
}

func (g *segment) slots() []entry {
	return unsafe.Slice((*entry)(unsafe.Add(unsafe.Pointer(g), unsafe.Sizeof(*g))), g.size)
}

// home is the slot where the search for tag begins. The multiplication spreads the low bits, in which the tags differ.
func (g *segment) home(tag uint32) int { return int(uint64(tag*0x9e3779b1) * uint64(g.size) >> 32) }

// after is the slot that is probed after slot i.
func (g *segment) after(i int) int {
	if i++; i == g.size {
		return 0
	}
	return i
}

// distance is the number of probes from one slot to another.
func (g *segment) distance(from, to int) int {
	if to < from {
		to += g.size
	}
	return to - from
}

// entry is a slot of a segment; ref 0 means empty.
type entry struct {
	tag, ref uint32
	score    float64
}

// newSegment makes an empty segment that the given number of members fill to three fifths.
func (s *Set) newSegment(depth uint8, members int) *segment {
	head := pool.SizeOf[segment]()
	b := s.owner.Alloc(pool.Room(head + slotBytes*max(segMin, members*5/3)))
	clear(b.Bytes())
	g := pool.As[segment](b)
	g.depth, g.size = depth, (b.Len()-head)/slotBytes
	return g
}

// resize rebuilds g, the segment of tag, for a number of members.
func (s *Set) resize(g *segment, tag uint32, members int) *segment {
	to := s.newSegment(g.depth, members)
	g.each(to.put)
	s.enter(to, tag)
	s.dropSegment(g)
	return to
}

func (s *Set) dropSegment(g *segment) { s.owner.Free(&g.block) }

// place is where a tag's segment stands in the directory.
func (s *Set) place(tag uint32) uint32 { return uint32(uint64(tag) << s.depth >> 32) }

func (s *Set) segmentOf(tag uint32) *segment { return s.dir[s.place(tag)] }

// find is the slot of member, or -1.
func (s *Set) find(g *segment, tag uint32, member []byte) int {
	for i := g.home(tag); ; i = g.after(i) {
		e := &g.slots()[i]
		if e.ref == 0 {
			return -1
		}
		if e.tag == tag && bytes.Equal(s.member(e.ref), member) {
			return i
		}
	}
}

// Warm has the memory fetched that finding some members, at most 64, will need; see value.Warmer.
func (s *Set) Warm(members [][]byte) {
	var tags [64]uint32
	for i, m := range members {
		tags[i] = hash(m)
		arena.Prefetch(uintptr(unsafe.Pointer(&s.dir[s.place(tags[i])])))
	}
	for _, tag := range tags[:len(members)] {
		arena.Prefetch(uintptr(unsafe.Pointer(s.segmentOf(tag))))
	}
	for _, tag := range tags[:len(members)] {
		g := s.segmentOf(tag)
		at := uintptr(unsafe.Pointer(&g.slots()[g.home(tag)]))
		arena.Prefetch(at)
		arena.Prefetch(at + 64)
	}
	for _, tag := range tags[:len(members)] {
		g := s.segmentOf(tag)
		for i := g.home(tag); g.slots()[i].ref != 0; i = g.after(i) {
			if e := &g.slots()[i]; e.tag == tag {
				arena.Prefetch(uintptr(unsafe.Pointer(&s.chunks[e.ref>>unitBits].data[e.ref&(1<<unitBits-1)*unit])))
				break
			}
		}
	}
}

// findRef is find for a member that is known by its ref.
func (s *Set) findRef(g *segment, tag, ref uint32) int {
	for i := g.home(tag); ; i = g.after(i) {
		switch g.slots()[i].ref {
		case 0:
			return -1
		case ref:
			return i
		}
	}
}

// ownSegment is segmentOf for changing it. Slots keep their places.
func (s *Set) ownSegment(tag uint32) *segment {
	g := s.segmentOf(tag)
	if s.owner.Shared(&g.block) {
		g = pool.As[segment](s.owner.Move(&g.block))
		s.enter(g, tag)
	}
	return g
}

// enter puts g into all its places, which are those of tag.
func (s *Set) enter(g *segment, tag uint32) {
	span := uint32(1) << (s.depth - g.depth)
	first := s.place(tag) &^ (span - 1)
	for i := range span {
		s.dir[first+i] = g
	}
}

func (s *Set) insertSlot(tag, ref uint32, score float64) {
	g := s.ownSegment(tag)
	for (g.n+1)*5 > g.size*4 {
		g = s.makeRoom(g, tag)
	}
	g.put(entry{tag, ref, score})
}

func (g *segment) put(e entry) {
	i := g.home(e.tag)
	for g.slots()[i].ref != 0 {
		i = g.after(i)
	}
	g.slots()[i] = e
	g.n++
}

// makeRoom grows a small segment and halves a large one. It returns that of tag.
func (s *Set) makeRoom(g *segment, tag uint32) *segment {
	if g.size < segMax*3/4 || g.depth == maxDepth {
		return s.resize(g, tag, g.n+segMin)
	}
	if g.depth == s.depth {
		s.doubleDirectory()
	}
	bit := uint32(1) << (31 - g.depth)
	upper := 0
	for _, e := range g.slots() {
		upper += int(e.tag >> (31 - g.depth) & 1) // the tag of an empty slot is 0
	}
	low, high := s.newSegment(g.depth+1, g.n-upper), s.newSegment(g.depth+1, upper)
	g.each(func(e entry) {
		if e.tag&bit == 0 {
			low.put(e)
		} else {
			high.put(e)
		}
	})
	s.enter(low, tag&^bit)
	s.enter(high, tag|bit)
	s.dropSegment(g)
	if tag&bit == 0 {
		return low
	}
	return high
}

func (s *Set) doubleDirectory() {
	dir := make([]*segment, 2*len(s.dir))
	for i, g := range s.dir {
		dir[2*i], dir[2*i+1] = g, g
	}
	s.dir = dir
	s.depth++
}

func (g *segment) each(fn func(entry)) {
	for _, e := range g.slots() {
		if e.ref != 0 {
			fn(e)
		}
	}
}

// removeSlot empties slot i of tag's segment.
func (s *Set) removeSlot(tag uint32, i int) {
	g := s.ownSegment(tag)
	hole := i
	for j := g.after(hole); g.slots()[j].ref != 0; j = g.after(j) {
		// An entry may move to the hole if that is not before where its search begins.
		if home := g.home(g.slots()[j].tag); g.distance(home, j) >= g.distance(hole, j) {
			g.slots()[hole] = g.slots()[j]
			hole = j
		}
	}
	g.slots()[hole] = entry{}
	g.n--
	if g.n < g.size/4 {
		s.shrink(g, tag)
	}
}

// shrink joins a sparse segment with its other half, or else makes it smaller.
func (s *Set) shrink(g *segment, tag uint32) {
	other := s.segmentOf(tag ^ uint32(1)<<(32-g.depth))
	if other == g || other.depth != g.depth || g.n+other.n > segMax/2 {
		if g.size > 4*segMin {
			s.resize(g, tag, g.n)
		}
		return
	}
	both := s.newSegment(g.depth-1, g.n+other.n)
	g.each(both.put)
	other.each(both.put)
	s.enter(both, tag)
	s.dropSegment(g)
	s.dropSegment(other)
}

// Scan visits at least count members, if there are as many, in the order of their tags,
// beginning at cursor, and returns the cursor to go on with, 0 at the end. A member that is
// in the set from the first call (cursor 0) to the last is visited exactly once, whatever
// else changes in between.
func (s *Set) Scan(cursor uint64, count int, fn func(member []byte, score float64)) uint64 {
	var room [64]entry
	for cursor < 1<<32 {
		g := s.segmentOf(uint32(cursor))
		span := uint64(1) << (32 - g.depth)
		end := (cursor + span) &^ (span - 1)
		if count < g.n {
			// Tags are uniform, so this range probably holds a page, and only that much has to be sorted.
			end = min(end, cursor+1+span*uint64(max(count, 0)*3/2+2)/uint64(g.n+1))
		}
		page := room[:0]
		for _, e := range g.slots() {
			if uint64(e.tag)-cursor < end-cursor && e.ref != 0 {
				page = append(page, e)
			}
		}
		slices.SortFunc(page, func(a, b entry) int { return cmp.Compare(a.tag, b.tag) })
		for i, e := range page {
			if count <= 0 && e.tag != page[max(i-1, 0)].tag {
				return uint64(e.tag)
			}
			fn(s.member(e.ref), e.score)
			count--
		}
		if cursor = end; count <= 0 && cursor < 1<<32 {
			return cursor
		}
	}
	return 0
}

// EachCommon visits the members that other also has, in no particular order, until fn returns false. All sets use one hash
// function, so it hashes nothing and reads a member only when other has its tag.
func (s *Set) EachCommon(other *Set, fn func(member []byte) bool) {
	for place := 0; place < len(s.dir); place += 1 << (s.depth - s.dir[place].depth) {
		for _, e := range s.dir[place].slots() {
			if e.ref == 0 {
				continue
			}
			g := other.segmentOf(e.tag)
			for i, slots := g.home(e.tag), g.slots(); slots[i].ref != 0; i = g.after(i) {
				if slots[i].tag != e.tag {
					continue
				}
				if member := s.member(e.ref); bytes.Equal(member, other.member(slots[i].ref)) {
					if !fn(member) {
						return
					}
					break
				}
			}
		}
	}
}
