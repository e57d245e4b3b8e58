package sorted

import (
	"slices"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// A cursor of Walk is one of these bases plus a chunk number, a tag or a rank.
const (
	walkLog = iota << 32
	walkTable
	walkTree
)

// Owner implements pool.Collection.
func (s *Set) Owner() *pool.Owner { return &s.owner }

// Walk implements pool.Collection.
func (s *Set) Walk(cursor uint64, v *pool.Visitor) uint64 {
	for ; cursor < walkLog+uint64(len(s.chunks)); cursor++ {
		if v.Spent() {
			return cursor
		}
		if c := &s.chunks[cursor]; c.data != nil {
			if data := v.VisitBytes(c.data); data != nil {
				c.data = data
			}
		}
	}
	for cursor = max(cursor, walkTable); cursor < walkTree; {
		if v.Spent() {
			return cursor
		}
		tag := uint32(cursor)
		g := s.segmentOf(tag)
		cursor = cursor | (1<<(32-g.depth) - 1) + 1
		if b := v.Visit(&g.block); b != nil {
			s.enter(pool.As[segment](b), tag)
		}
	}
	for rank := int(cursor - walkTree); rank < s.n; {
		if v.Spent() {
			return walkTree + uint64(rank)
		}
		k, end := s.leafAt(rank, false)
		if b := v.Visit(&k.leaf.block); b != nil {
			k, _ = s.leafAt(rank, true)
			k.leaf = pool.As[leaf](b)
		}
		rank = end
	}
	return 0
}

// leafAt finds the leaf that holds a rank, and the first rank after it, without reading any leaf. With own, the inner nodes
// on the path are made writable.
func (s *Set) leafAt(rank int, own bool) (k *kid, end int) {
	for k = &s.root; k.inner != nil; {
		if own {
			s.own(k)
		}
		i := 0
		for ; end+int(k.inner.kids[i].n) <= rank; i++ {
			end += int(k.inner.kids[i].n)
		}
		k = &k.inner.kids[i]
	}
	return k, end + int(k.n)
}

// Repack returns a replacement for s whose parts on the Go heap are newly allocated. REQUIRES: its Owner is movable.
func (s *Set) Repack() *Set {
	c := *s
	c.dir, c.chunks, c.free = slices.Clone(s.dir), slices.Clone(s.chunks), slices.Clone(s.free)
	if s.root.inner != nil {
		root := *s.root.inner
		c.root.inner = &root
	}
	return &c
}
