package sorted

import "sync"

// memberBuffer is room for a member that has to be joined with the prefix of its leaf.
type memberBuffer [inlineMax]byte

var memberBuffers = sync.Pool{New: func() any { return new(memberBuffer) }}

// Iter visits the members in order, in either direction. It is valid until the Set changes.
type Iter struct {
	set     *Set
	leaf    *leaf
	id      uint32 // of leaf
	row     int
	scores  column
	lengths []byte
	body    []byte
	// The record of row known ends at end. Member advances both, so that reading only scores does not touch the lengths.
	known, end int
	member     memberBuffer // begins with the prefix of leaf
}

// Seek puts the iterator at a rank of s. REQUIRES: 0 <= rank < Len.
func (it *Iter) Seek(s *Set, rank int) {
	id, row := s.leafAt(rank)
	it.set, it.row = s, row
	it.enter(id)
}

func (it *Iter) enter(id uint32) {
	l := it.set.leaf(id)
	it.leaf, it.id, it.scores, it.lengths, it.body = l, id, l.scores(), l.lengths(), l.body()
	it.known, it.end = 0, l.recordsEnd()
	copy(it.member[:], it.body[it.end:])
}

// Member returns the current member. It is valid until the next Step.
func (it *Iter) Member() []byte {
	length := it.lengths[it.row]
	switch it.row - it.known {
	case 0:
	case 1:
		it.end -= recordSize(it.lengths[it.known])
	case -1:
		it.end += recordSize(length)
	default:
		it.end = it.leaf.recordEnd(it.row)
	}
	it.known = it.row
	record := it.body[it.end-recordSize(length) : it.end : it.end]
	switch {
	case length == longMark:
		return it.set.longMember(record)
	case it.leaf.prefixLen == 0:
		return record
	}
	return append(it.member[:it.leaf.prefixLen], record...)
}

// Score returns the current member's score.
func (it *Iter) Score() float64 {
	return keyScore(it.leaf.base + it.scores.get(it.row)<<(it.leaf.shift&63))
}

// Step moves to the next or the previous member. If there is none, it reports false and the iterator becomes invalid.
func (it *Iter) Step(back bool) bool {
	it.row += 1 | mask(back)
	return uint(it.row) < uint(len(it.lengths)) || it.stepLeaf()
}

func (it *Iter) stepLeaf() bool {
	back := it.row < 0
	id, ok := it.set.neighbor(it.id, back)
	if ok {
		it.enter(id)
		it.row = (len(it.lengths) - 1) & mask(back)
	}
	return ok
}

// eachOfEntry visits the members that the entry at position i of g stands for, until fn returns false. If several entries
// are equal, the first stands for all their members.
func (s *Set) eachOfEntry(g *segment, i int, room *memberBuffer, fn func(member []byte, score float64) bool) bool {
	e := g.entry(i)
	for j := i - 1; j >= 0 && g.entry(j).hash() == e.hash(); j-- {
		if g.entry(j) == e {
			return true
		}
	}
	l := s.leaf(e.leaf())
	first := l.nextTagged(0, e.hash())
	for row, next := first, 0; row >= 0; row = next {
		next = l.nextTagged(row+1, e.hash())
		member := l.record(row)
		if l.isLong(row) {
			member = s.longMember(member)
		} else if l.prefixLen > 0 {
			member = append(append(room[:0], l.prefix()...), member...)
		}
		matches := row == first && next < 0 || hash(member) == e.hash()
		if matches && !fn(member, l.score(row)) {
			return false
		}
	}
	return true
}

// Scan visits at least count members, if there are as many, in the order of their hashes. It starts at a cursor and returns the
// next one, or 0 at the end. A member that is in the set from the first call (cursor 0) to the last is visited exactly once.
func (s *Set) Scan(cursor uint64, count int, fn func(member []byte, score float64)) uint64 {
	room := memberBuffers.Get().(*memberBuffer)
	defer memberBuffers.Put(room)
	visit := func(member []byte, score float64) bool {
		fn(member, score)
		return true
	}
	for cursor < 1<<32 {
		g := s.segmentOf(uint32(cursor))
		first := g.search(uint32(cursor))
		for i := first; i < int(g.n); i++ {
			h := uint64(g.entry(i).hash())
			if count <= 0 && h > cursor {
				return h
			}
			s.eachOfEntry(g, i, room, visit)
			cursor = h
			count--
		}
		cursor = g.end()
	}
	return 0
}

// EachCommon visits the members that other also has, in no particular order, until fn returns false. All sets use one hash
// function, so it reads a member only if the index of other has its hash.
func (s *Set) EachCommon(other *Set, fn func(member []byte) bool) {
	room := memberBuffers.Get().(*memberBuffer)
	defer memberBuffers.Put(room)
	var (
		theirs *segment
		at     int
		h      uint32
	)
	hasHash := func(i int) bool { return i < int(theirs.n) && theirs.entry(i).hash() == h }
	visit := func(member []byte, _ float64) bool {
		for i := at; hasHash(i); i++ {
			if other.findRow(other.leaf(theirs.entry(i).leaf()), h, member) >= 0 {
				return fn(member)
			}
		}
		return true
	}
	for next := uint64(0); next < 1<<32; {
		g := s.segmentOf(uint32(next))
		for i := range int(g.n) {
			h = g.entry(i).hash()
			if theirs == nil || uint64(h) >= theirs.end() || other.n > 4*s.n {
				theirs = other.segmentOf(h)
				at = theirs.search(h)
			}
			for at < int(theirs.n) && theirs.entry(at).hash() < h {
				at++
			}
			if hasHash(at) && !s.eachOfEntry(g, i, room, visit) {
				return
			}
		}
		next = g.end()
	}
}
