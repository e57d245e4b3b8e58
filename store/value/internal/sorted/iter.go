package sorted

// shortRecord is the length up to which a record is copied without a call.
const shortRecord = 16

// memberBuffer is room for a member that has to be joined with the prefix of its leaf.
type memberBuffer [inlineMax + shortRecord]byte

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
	copy(it.member[:], l.prefix())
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
	rest, prefixLen := it.body[it.end-recordSize(length):], int(it.leaf.prefixLen)
	switch {
	case length == longMark:
		return it.set.longMember(rest)
	case prefixLen == 0:
		return rest[:length:length]
	case length <= shortRecord && len(rest) >= shortRecord:
		word := [shortRecord]byte(rest)
		*(*[shortRecord]byte)(it.member[prefixLen:]) = word
	default:
		copy(it.member[prefixLen:], rest[:length])
	}
	return it.member[:prefixLen+int(length)]
}

// Score returns the current member's score.
func (it *Iter) Score() float64 {
	return keyScore(it.leaf.base + it.scores.get(it.row)<<(it.leaf.shift&63))
}

// Step moves to the next or the previous member. If there is none, it reports false and the iterator becomes invalid.
func (it *Iter) Step(back bool) bool {
	it.row++
	if back {
		it.row -= 2
	}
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
