package sorted

// NewSized makes an empty set whose table takes n members without growing.
func NewSized(n int) *Set {
	s := &Set{gen: 1, bytes: setBytes, chunks: make([]chunk, 1, 2)}
	for n>>s.depth > segMax*3/5 && s.depth < maxDepth {
		s.depth++
	}
	s.dir = make([]*segment, 1<<s.depth)
	for i := range s.dir {
		// Segments end up about 70 % full, the average of those that grow one member at a time.
		s.dir[i] = s.newSegment(s.depth, n>>s.depth*7/8)
	}
	return s
}

// Append is a faster Put. REQUIRES: member is not in the set, and sorts after all that are.
func (s *Set) Append(member []byte, score float64) {
	ref := s.append(member)
	s.insertSlot(hash(member), ref, score)
	if !s.appendToLeaf(&s.root, score, ref) {
		s.treeInsert(score, ref, member)
	}
	s.n++
}

// appendToLeaf adds a member to the last leaf under k. It reports false if there is no leaf with room.
func (s *Set) appendToLeaf(k *kid, score float64, ref uint32) bool {
	s.own(k)
	switch in, l := k.inner, k.leaf; {
	case in != nil:
		if !s.appendToLeaf(&in.kids[in.n-1], score, ref) {
			return false
		}
	case l == nil || l.n == l.room:
		return false
	default:
		l.scores()[l.n], l.refs()[l.n] = score, ref
		l.n++
	}
	k.n++
	return true
}
