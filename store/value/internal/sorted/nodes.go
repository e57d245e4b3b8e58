package sorted

import (
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/pool"
)

const pageNodes = 256

// node is a leaf, an inner node or a long member.
type node struct {
	block  *pool.Block // nil if the ID is free
	parent uint32      // the ID of the inner node above; for a free ID, the next value of page.free
	slot   uint32      // the position among the parent's children
}

// nodeTable assigns IDs to blocks. It is divided into pages, so that neither growth nor a clone copies all of it.
type nodeTable struct {
	pages    []page
	open     []uint32 // the pages that are not full
	capacity int      // the sum of cap(page.nodes)
	gen      uint64   // pages of another generation may be shared with a clone
}

type page struct {
	nodes []node
	gen   uint64
	live  uint32
	free  uint32 // 1 + the position of the first free node, or 0
}

func (t *nodeTable) bytes() int64 {
	return int64(t.capacity*int(unsafe.Sizeof(node{})) + cap(t.pages)*int(unsafe.Sizeof(page{})) + cap(t.open)*4)
}

func (t *nodeTable) clone() nodeTable {
	t.gen++
	c := *t
	c.pages, c.open = slices.Clone(t.pages), slices.Clone(t.open)
	return c
}

// get returns a node for reading.
func (t *nodeTable) get(id uint32) *node { return &t.pages[id/pageNodes].nodes[id%pageNodes] }

// edit returns a node for writing.
func (t *nodeTable) edit(id uint32) *node { return &t.ownPage(id / pageNodes).nodes[id%pageNodes] }

func (t *nodeTable) ownPage(number uint32) *page {
	p := &t.pages[number]
	if p.gen != t.gen {
		t.reallocate(p, cap(p.nodes))
	}
	return p
}

func (t *nodeTable) reallocate(p *page, capacity int) {
	t.capacity += capacity - cap(p.nodes)
	p.nodes, p.gen = append(make([]node, 0, capacity), p.nodes...), t.gen
}

func (t *nodeTable) add(b *pool.Block) (id uint32) {
	if len(t.open) == 0 {
		t.open = append(t.open, uint32(len(t.pages)))
		t.pages = append(t.pages, page{gen: t.gen})
	}
	number := t.open[len(t.open)-1]
	p := t.ownPage(number)
	if p.free == 0 {
		if len(p.nodes) == cap(p.nodes) {
			t.reallocate(p, max(1, 2*len(p.nodes)))
		}
		p.nodes = append(p.nodes, node{})
		p.free = uint32(len(p.nodes))
	}
	i := p.free - 1
	p.free, p.nodes[i] = p.nodes[i].parent, node{block: b}
	p.live++
	if p.live == pageNodes {
		t.open = t.open[:len(t.open)-1]
	}
	return number*pageNodes + i
}

func (t *nodeTable) remove(id uint32) {
	p := t.ownPage(id / pageNodes)
	if p.live == pageNodes {
		t.open = append(t.open, id/pageNodes)
	}
	p.nodes[id%pageNodes], p.free = node{parent: p.free}, id%pageNodes+1
	p.live--
	if p.live == 0 {
		t.capacity -= cap(p.nodes)
		*p = page{gen: t.gen}
	}
}

func (s *Set) leaf(id uint32) *leaf   { return pool.As[leaf](s.nodes.get(id).block) }
func (s *Set) inner(id uint32) *inner { return pool.As[inner](s.nodes.get(id).block) }

func (s *Set) ownLeaf(id uint32) *leaf   { return pool.As[leaf](s.own(id)) }
func (s *Set) ownInner(id uint32) *inner { return pool.As[inner](s.own(id)) }

// own returns the block of a node for writing.
func (s *Set) own(id uint32) *pool.Block {
	b := s.nodes.get(id).block
	if s.owner.Shared(b) {
		b = s.owner.Move(b)
		s.nodes.edit(id).block = b
	}
	return b
}

// replace frees the block of a node and gives it another.
func (s *Set) replace(id uint32, b *pool.Block) {
	n := s.nodes.edit(id)
	s.owner.Free(n.block)
	n.block = b
}

// free frees the block and the ID of a node.
func (s *Set) free(id uint32) {
	s.owner.Free(s.nodes.get(id).block)
	s.nodes.remove(id)
}
