package sorted

import "slices"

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

// loadBatch bounds the members that a Loader keeps out of the tree.
const loadBatch = 1 << 16

// Loader fills a Set. It enters the members into the tree in reverse batches, so that members in descending order are
// appended to full leaves without a search.
type Loader struct {
	set     *Set
	pending []entry // in the table and the log, but not in the tree
	last    entry   // the greatest member of the tree; its ref is 0 while the tree is empty
}

// NewLoader returns a Loader of about n members into an empty set. Until Flush, only Walk and Owner of the set may be used.
func NewLoader(s *Set, n int) *Loader {
	return &Loader{set: s, pending: make([]entry, 0, min(n, loadBatch))}
}

// Add adds a member, or reports false if the set has it. REQUIRES: score is not NaN.
func (l *Loader) Add(member []byte, score float64) bool {
	s, tag := l.set, hash(member)
	if s.find(s.segmentOf(tag), tag, member) >= 0 {
		return false
	}
	ref := s.append(member)
	s.insertSlot(tag, ref, score)
	l.pending = append(l.pending, entry{tag, ref, score})
	if len(l.pending) == loadBatch {
		l.Flush()
	}
	return true
}

// Flush completes the set.
func (l *Loader) Flush() {
	s := l.set
	for _, e := range slices.Backward(l.pending) {
		greatest := l.last.ref == 0 || e.score > l.last.score || e.score == l.last.score && s.behind(e.score, e.ref, e.score, s.member(l.last.ref))
		if greatest {
			l.last = e
		}
		if !greatest || !s.appendToLeaf(&s.root, e.score, e.ref) {
			s.treeInsert(e.score, e.ref, s.member(e.ref))
		}
		s.n++
	}
	l.pending = l.pending[:0]
}
