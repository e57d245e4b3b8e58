package suggest

import (
	"bytes"
	"slices"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// A node above these limits is split, and two neighbors that together reach at most half of them are merged.
const (
	maxChildren    = 16
	maxLeafEntries = 32
	maxLeafBytes   = 4 << 10 // a single entry can be larger
)

// node is a subtree, with either children or a block. All blocks are at the same depth, and only the root can be empty. The rank of an
// entry is the number of entries that sort before it, by key and then by text.
type node struct {
	head  uint64 // of the first key
	start uint32 // the rank of the first entry within the parent
	count uint32
	summary
	// shared is set if a clone may read children. It then applies to all nodes below, whatever their own field says.
	shared   bool
	block    *pool.Block
	children []node
}

func (n *node) isLeaf() bool { return len(n.children) == 0 }

// childAt returns the index of the child that has a rank, or of the last one.
func (n *node) childAt(rank uint32) int {
	low, high := 0, len(n.children)
	for high-low > 1 {
		if middle := (low + high) / 2; n.children[middle].start <= rank {
			low = middle
		} else {
			high = middle
		}
	}
	return low
}

// locate returns the leaf that has a rank, and the index there. It reads no block.
func (n *node) locate(rank uint32) (*node, int) {
	for !n.isLeaf() {
		n = &n.children[n.childAt(rank)]
		rank -= n.start
	}
	return n, int(rank)
}

// seek returns the first entry that does not sort before a key and a text, as its rank and its place. If there is none, the rank is
// n.count and i is len(l.slots).
func (n *node) seek(key, text []byte) (rank uint32, l leaf, i int) {
	at, head := n, headOf(key)
	for !at.isLeaf() {
		// A linear scan lets the processor fetch the children in parallel. Only those with an equal head need their keys.
		low := 0
		for low+1 < len(at.children) && at.children[low+1].head < head {
			low++
		}
		high := low + 1
		for high < len(at.children) && at.children[high].head == head {
			high++
		}
		for high-low > 1 {
			if middle := (low + high) / 2; at.children[middle].startsBefore(key, text) {
				low = middle
			} else {
				high = middle
			}
		}
		at = &at.children[low]
		rank += at.start
	}
	l = at.leaf()
	l.prefetch()
	for high := len(l.slots); i < high; {
		if middle := (i + high) / 2; l.precedes(middle, key, text) {
			i = middle + 1
		} else {
			high = middle
		}
	}
	rank += uint32(i)
	if i == len(l.slots) && rank < n.count {
		at, i = n.locate(rank)
		l = at.leaf()
	}
	return rank, l, i
}

func (n *node) startsBefore(key, text []byte) bool {
	for !n.isLeaf() {
		n = &n.children[0]
	}
	l := n.leaf()
	return l.precedes(0, key, text)
}

// find returns the rank that text has or would have.
func (n *node) find(key, text []byte) (rank uint32, e Entry, found bool) {
	rank, l, i := n.seek(key, text)
	if rank == n.count {
		return rank, e, false
	}
	e = l.entry(i)
	return rank, e, bytes.Equal(e.Text, text)
}

// unshare must precede a write to n.children.
func (n *node) unshare() {
	if !n.shared {
		return
	}
	n.children, n.shared = slices.Clone(n.children), false
	for i := range n.children {
		n.children[i].shared = true
	}
}

// writableLeaf is locate for a caller that changes the leaf's node.
func (n *node) writableLeaf(rank uint32) *node {
	for !n.isLeaf() {
		n.unshare()
		n = &n.children[n.childAt(rank)]
		rank -= n.start
	}
	return n
}

// splice inserts entries at a rank, in place of the entry there if replaces is set.
func (d *Dictionary) splice(rank uint32, replaces bool, added leaf) {
	d.spliceBelow(&d.root, rank, replaces, added)
	if d.root.oversized() {
		child := d.root
		d.root = node{}
		d.replaceChildren(&d.root, 0, 0, child)
		d.rebalance(&d.root, 0)
	}
	for len(d.root.children) == 1 {
		d.root.unshare()
		d.root = d.root.children[0]
		d.nodes--
	}
}

// spliceBelow may leave n itself empty or oversized.
func (d *Dictionary) spliceBelow(n *node, rank uint32, replaces bool, added leaf) {
	if !n.isLeaf() {
		n.unshare()
		i := n.childAt(rank)
		d.spliceBelow(&n.children[i], rank-n.children[i].start, replaces, added)
		d.rebalance(n, i)
		return
	}
	old, l, kept := n.block, n.leaf(), int(rank)
	if replaces {
		kept++
	}
	*n = d.newLeaf(l.before(int(rank)), added, l.from(kept))
	if old != nil {
		d.owner.Free(old)
	}
}

// rebalance restores the invariants of n after a change to child i.
func (d *Dictionary) rebalance(n *node, i int) {
	end := i + 1 // of the children that take its place
	if n.children[i].count == 0 {
		d.replaceChildren(n, i, end)
		end = i
	}
	for j := i; j < end; {
		if !n.children[j].oversized() {
			j++
			continue
		}
		left, right := d.split(&n.children[j])
		d.replaceChildren(n, j, j+1, left, right)
		end++
	}
	for j := min(end, len(n.children)-1); j >= max(i, 1); j-- {
		if left, right := &n.children[j-1], &n.children[j]; mergeable(left, right) {
			d.replaceChildren(n, j-1, j+1, d.merge(left, right))
		}
	}
	*n = parentOf(n.children)
}

func (d *Dictionary) replaceChildren(n *node, from, to int, with ...node) {
	n.children = slices.Concat(n.children[:from], with, n.children[to:])
	d.nodes += len(with) - (to - from)
}

// parentOf returns the node that has these children, and numbers them. REQUIRES: no clone reads the slice.
func parentOf(children []node) (n node) {
	if len(children) == 0 {
		return n
	}
	n.children, n.head, n.summary = children, children[0].head, children[0].summary
	for i := range children {
		child := &children[i]
		child.start = n.count
		n.count += child.count
		n.include(&child.summary)
	}
	return n
}

func (n *node) oversized() bool {
	if n.isLeaf() {
		return n.count > maxLeafEntries || n.count > 1 && n.block.Len() > maxLeafBytes
	}
	return len(n.children) > maxChildren
}

func mergeable(left, right *node) bool {
	if left.isLeaf() {
		return left.count+right.count <= maxLeafEntries/2 && left.block.Len()+right.block.Len() <= maxLeafBytes/2
	}
	return len(left.children)+len(right.children) <= maxChildren/2
}

// split consumes n.
func (d *Dictionary) split(n *node) (left, right node) {
	if !n.isLeaf() {
		n.unshare()
		middle := len(n.children) / 2
		return parentOf(slices.Clone(n.children[:middle])), parentOf(slices.Clone(n.children[middle:]))
	}
	l := n.leaf()
	middle := l.middle()
	left, right = d.newLeaf(l.before(middle)), d.newLeaf(l.from(middle))
	d.owner.Free(n.block)
	return left, right
}

// merge consumes left and right.
func (d *Dictionary) merge(left, right *node) node {
	if !left.isLeaf() {
		left.unshare()
		right.unshare()
		return parentOf(slices.Concat(left.children, right.children))
	}
	n := d.newLeaf(left.leaf(), right.leaf())
	d.owner.Free(left.block)
	d.owner.Free(right.block)
	return n
}
