package sorted

import (
	"sort"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// innerMax is the number of children at which an inner node is split.
const innerMax = 32

// inner is a node above the leaves. Leaves are at level 0, and the root is at level Set.height.
type inner struct {
	block    pool.Block
	n        int
	children [innerMax]child
}

// child describes a subtree to its parent.
type child struct {
	score float64 // of its first member
	count uint32  // of its members
	id    uint32
}

func countMembers(children []child) (n int) {
	for i := range children {
		n += int(children[i].count)
	}
	return n
}

// edgeLeaf returns the first or the last leaf below a node.
func (s *Set) edgeLeaf(id uint32, level uint8, last bool) uint32 {
	for ; level > 0; level-- {
		in := s.inner(id)
		id = in.children[(in.n-1)&mask(last)].id
	}
	return id
}

// childFor returns the slot of the subtree in which a score and member belong.
func (s *Set) childFor(in *inner, level uint8, score float64, member []byte) int {
	lo := 1 // becomes the first child that starts after the member
	for n := in.n - 1; n > 0; n >>= 1 {
		lo += (n - n>>1) & mask(in.children[(lo+(n-1)>>1)&(innerMax-1)].score < score)
	}
	if lo == in.n || in.children[lo].score != score || len(member) == 0 {
		return lo - 1
	}
	for hi := in.n; lo < hi; {
		middle := (lo + hi) >> 1
		if c := &in.children[middle]; c.score == score && s.compare(s.leaf(s.edgeLeaf(c.id, level-1, false)), 0, member) < 0 {
			lo = middle + 1
		} else {
			hi = middle
		}
	}
	return lo - 1
}

// CountBelow returns the number of members with a lower score.
func (s *Set) CountBelow(score float64) (rank int) {
	id := s.root
	for level := s.height; level > 0; level-- {
		in := s.inner(id)
		slot := s.childFor(in, level, score, nil)
		id, rank = in.children[slot].id, rank+countMembers(in.children[:slot])
	}
	l := s.leaf(id)
	l.prefetch(searchBytes)
	return rank + s.position(l, score, nil)
}

// CountBefore returns the number of members that are less than member, or also equal to it. It ignores the scores, so the
// result is meaningful only if the members are in lexicographical order.
func (s *Set) CountBefore(member []byte, orEqual bool) (rank int) {
	beyond := func(l *leaf, row int) bool {
		c := s.compare(l, row, member)
		return c > 0 || c == 0 && !orEqual
	}
	id := s.root
	for level := s.height; level > 0; level-- {
		in := s.inner(id)
		slot := sort.Search(in.n-1, func(i int) bool { return beyond(s.leaf(s.edgeLeaf(in.children[i+1].id, level-1, false)), 0) })
		id, rank = in.children[slot].id, rank+countMembers(in.children[:slot])
	}
	l := s.leaf(id)
	return rank + sort.Search(int(l.n), func(row int) bool { return beyond(l, row) })
}

// rankOf returns the number of members before a node.
func (s *Set) rankOf(id uint32) (rank int) {
	for id != s.root {
		n := s.nodes.get(id)
		id, rank = n.parent, rank+countMembers(s.inner(n.parent).children[:n.slot])
	}
	return rank
}

// leafAt returns the leaf and the row of a rank. REQUIRES: 0 <= rank < Len.
func (s *Set) leafAt(rank int) (id uint32, row int) {
	id = s.root
	for range s.height {
		in, slot := s.inner(id), 0
		for ; rank >= int(in.children[slot].count); slot++ {
			rank -= int(in.children[slot].count)
		}
		id = in.children[slot].id
	}
	return id, rank
}

// neighbor returns the next or the previous leaf, if there is one.
func (s *Set) neighbor(id uint32, previous bool) (uint32, bool) {
	for level := uint8(0); id != s.root; level++ {
		n := s.nodes.get(id)
		in, slot := s.inner(n.parent), int(n.slot)+(1|mask(previous))
		if slot >= 0 && slot < in.n {
			return s.edgeLeaf(in.children[slot].id, level, previous), true
		}
		id = n.parent
	}
	return 0, false
}

// addCount tells the ancestors of a node that it has delta more members.
func (s *Set) addCount(id uint32, delta int) {
	for id != s.root {
		n := s.nodes.get(id)
		s.ownInner(n.parent).children[n.slot].count += uint32(delta)
		id = n.parent
	}
}

// setFirstScore tells the ancestors of a node the score of its first member.
func (s *Set) setFirstScore(id uint32, score float64) {
	for slot := uint32(0); slot == 0 && id != s.root; {
		n := s.nodes.get(id)
		id, slot = n.parent, n.slot
		s.ownInner(id).children[slot].score = score
	}
}

// insert adds an item to the tree and returns its leaf. The caller maintains the item's entry in the index.
func (s *Set) insert(it *item) (id uint32) {
	id = s.root
	for level := s.height; level > 0; level-- {
		in := s.ownInner(id)
		c := &in.children[s.childFor(in, level, it.score, it.member)]
		c.count++
		id = c.id
	}
	l := s.leaf(id)
	l.prefetch(searchBytes)
	row := s.position(l, it.score, it.member)
	if l.n < leafMax && l.textBytes() < leafTextMax {
		s.insertRow(id, row, it)
	} else {
		id = s.splitLeaf(id, row, it)
	}
	if row == 0 {
		s.setFirstScore(id, it.score)
	}
	return id
}

// withAmpleSpare is withSpare for a leaf that grows at one end, where more members are likely to follow soon.
func withAmpleSpare(used int) int { return used + used/3 }

func (s *Set) insertRow(id uint32, row int, it *item) {
	l, size := s.leaf(id), withSpare
	if row == 0 || row == int(l.n) {
		size = withAmpleSpare
	}
	if !l.accepts(it) {
		d := newDraft()
		d.addLeaf(l)
		d.insert(row, it)
		s.replace(id, &s.encodeLeaf(d, d.rows, size).block)
		d.release()
		return
	}
	needed := l.usedBytes() + 2 + int(l.width) + longRecordBytes
	if !it.isLong() {
		needed += len(it.member) - int(l.prefixLen) - longRecordBytes
	}
	if needed > l.block.Len() {
		l = s.resizeLeaf(id, size(needed))
	} else if s.owner.Shared(&l.block) {
		l = s.ownLeaf(id)
	}
	l.insert(row, it)
}

// splitLeaf is insertRow for a full leaf. It returns the item's leaf.
func (s *Set) splitLeaf(id uint32, row int, it *item) uint32 {
	d := newDraft()
	defer d.release()
	l := s.leaf(id)
	n := int(l.n)
	if row == 0 || row == n && id == s.edgeLeaf(s.root, s.height, true) {
		// The item is the first or the last of the set. Members that arrive in order fill their leaves and never move.
		d.add(it)
		added := s.nodes.add(&s.encodeLeaf(d, d.rows, withAmpleSpare).block)
		if pool.Room(l.usedBytes()) < l.block.Len() {
			s.resizeLeaf(id, l.usedBytes())
		}
		s.link(added, id, row == n, 0)
		return added
	}
	d.addLeaf(l)
	d.insert(row, it)
	half := n / 2 // of the old rows
	cut := half
	if row <= half {
		cut++
	}
	right := s.nodes.add(&s.encodeLeaf(d, d.rows[cut:], withSpare).block)
	s.redirectRows(id, half, right)
	s.replace(id, &s.encodeLeaf(d, d.rows[:cut], withSpare).block)
	s.link(right, id, true, 0)
	if row < cut {
		return id
	}
	return right
}

// redirectRows points the index entries of a leaf's rows, starting at from, to another leaf.
func (s *Set) redirectRows(id uint32, from int, to uint32) {
	var room [leafMax]uint32
	l := s.leaf(id)
	for _, h := range s.hashRows(room[:0], l, from, int(l.n)) {
		s.redirectEntry(s.segmentOf(h).search(h), newEntry(h, id), to)
	}
}

func (s *Set) describe(id uint32, level uint8) child {
	if level == 0 {
		l := s.leaf(id)
		return child{l.score(0), uint32(l.n), id}
	}
	in := s.inner(id)
	return child{in.children[0].score, uint32(countMembers(in.children[:in.n])), id}
}

func (s *Set) newInner(children []child) (id uint32) {
	in := pool.As[inner](s.owner.Alloc(pool.SizeOf[inner]()))
	id = s.nodes.add(&in.block)
	in.n = copy(in.children[:], children)
	s.adopt(id, 0)
	return id
}

// adopt records in the node table where the children of a node are, starting at a slot.
func (s *Set) adopt(id uint32, from int) {
	in := s.inner(id)
	for slot := from; slot < in.n; slot++ {
		n := s.nodes.edit(in.children[slot].id)
		n.parent, n.slot = id, uint32(slot)
	}
}

// link adds a new node to the tree, before or after its sibling. REQUIRES: the sibling's ancestors count the members of both.
func (s *Set) link(id, sibling uint32, after bool, level uint8) {
	if sibling == s.root {
		s.root = s.newInner([]child{{id: sibling}})
		s.height++
	}
	at := *s.nodes.get(sibling)
	in, slot := s.ownInner(at.parent), int(at.slot)
	in.children[slot] = s.describe(sibling, level)
	if after {
		slot++
	}
	copy(in.children[slot+1:], in.children[slot:in.n])
	in.children[slot] = s.describe(id, level)
	in.n++
	s.adopt(at.parent, slot)
	if in.n == innerMax {
		in.n /= 2
		s.link(s.newInner(in.children[in.n:]), at.parent, true, level+1)
	}
}

// removeRows removes the rows from to to-1 of a leaf. The caller maintains their index entries and their long members.
func (s *Set) removeRows(id uint32, from, to int) {
	s.addCount(id, from-to)
	if to-from == int(s.leaf(id).n) && id != s.root {
		s.unlink(id)
		return
	}
	l := s.ownLeaf(id)
	l.remove(from, to)
	if from == 0 {
		s.setFirstScore(id, l.score(0))
	}
	if oversized(&l.block, l.usedBytes()) {
		l = s.resizeLeaf(id, l.usedBytes())
	}
	if l.n < leafMax/4 && l.textBytes() < leafTextMax/4 {
		s.mergeWithSibling(id, s.mergeLeaves)
	}
}

// mergeWithSibling tries to merge a small node with the sibling before it, and then with the one after it.
func (s *Set) mergeWithSibling(id uint32, merge func(left, right child) (survivor uint32, ok bool)) {
	if id == s.root {
		return
	}
	at := *s.nodes.get(id)
	in := s.ownInner(at.parent)
	for slot := max(int(at.slot), 1); slot <= int(at.slot)+1 && slot < in.n; slot++ {
		left, right := in.children[slot-1], in.children[slot]
		survivor, ok := merge(left, right)
		if !ok {
			continue
		}
		in.children[s.nodes.get(survivor).slot] = child{left.score, left.count + right.count, survivor}
		if survivor == left.id {
			s.unlink(right.id)
		} else {
			s.unlink(left.id)
		}
		return
	}
}

// mergeLeaves copies the rows of the smaller leaf to the larger one, unless the result would soon be split again.
func (s *Set) mergeLeaves(left, right child) (survivor uint32, ok bool) {
	if left.count+right.count > leafMax*3/4 || s.leaf(left.id).textBytes()+s.leaf(right.id).textBytes() > leafTextMax*3/4 {
		return 0, false
	}
	d := newDraft()
	defer d.release()
	d.addLeaf(s.leaf(left.id))
	d.addLeaf(s.leaf(right.id))
	survivor, other := left.id, right.id
	if left.count < right.count {
		survivor, other = other, survivor
	}
	s.redirectRows(other, 0, survivor)
	s.replace(survivor, &s.encodeLeaf(d, d.rows, exactly).block)
	return survivor, true
}

func exactly(used int) int { return used }

// mergeInner copies the children of the right node to the left one, unless the result would soon be split again.
func (s *Set) mergeInner(left, right child) (survivor uint32, ok bool) {
	n, from := s.inner(left.id).n, s.inner(right.id)
	if n+from.n > innerMax*3/4 {
		return 0, false
	}
	to := s.ownInner(left.id)
	to.n += copy(to.children[n:], from.children[:from.n])
	s.adopt(left.id, n)
	return left.id, true
}

// unlink removes a node from the tree and frees it. REQUIRES: it is not the root, and no ancestor counts members for it.
func (s *Set) unlink(id uint32) {
	at := *s.nodes.get(id)
	s.free(id)
	if s.inner(at.parent).n == 1 {
		s.unlink(at.parent)
		return
	}
	in := s.ownInner(at.parent)
	copy(in.children[at.slot:], in.children[at.slot+1:in.n])
	in.n--
	s.adopt(at.parent, int(at.slot))
	if at.slot == 0 {
		s.setFirstScore(at.parent, in.children[0].score)
	}
	if in.n < innerMax/4 {
		s.mergeWithSibling(at.parent, s.mergeInner)
	}
	for s.height > 0 && s.inner(s.root).n == 1 {
		old := s.root
		s.root = s.inner(old).children[0].id
		s.height--
		s.free(old)
	}
}
