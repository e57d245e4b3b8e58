package sorted

import (
	"slices"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// A cursor of Walk is the ID of a node, or walkIndex plus a hash.
const (
	walkIndex = 1 << 32
	walkEnd   = 2 << 32
)

// Owner implements pool.Collection.
func (s *Set) Owner() *pool.Owner { return &s.owner }

// Walk implements pool.Collection.
func (s *Set) Walk(cursor uint64, v *pool.Visitor) uint64 {
	for ; cursor/pageNodes < uint64(len(s.nodes.pages)); cursor = (cursor/pageNodes + 1) * pageNodes {
		nodes := s.nodes.pages[cursor/pageNodes].nodes
		for i := int(cursor % pageNodes); i < len(nodes); i++ {
			id := cursor/pageNodes*pageNodes + uint64(i)
			if v.Spent() {
				return id
			}
			if nodes[i].block == nil {
				continue
			}
			if b := v.Visit(nodes[i].block); b != nil {
				s.nodes.edit(uint32(id)).block = b
			}
		}
	}
	for cursor = max(cursor, walkIndex); cursor < walkEnd; {
		if v.Spent() {
			return cursor
		}
		g := s.segmentOf(uint32(cursor))
		cursor = walkIndex + g.end()
		if b := v.Visit(&g.block); b != nil {
			s.install(pool.As[segment](b))
		}
	}
	return 0
}

// Repack returns a replacement for s whose parts on the Go heap are newly allocated. REQUIRES: its Owner is movable.
func (s *Set) Repack() *Set {
	c := *s
	c.nodes, c.dir = s.nodes.clone(), slices.Clone(s.dir)
	for number := range c.nodes.pages {
		c.nodes.ownPage(uint32(number))
	}
	return &c
}
