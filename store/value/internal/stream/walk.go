package stream

import "github.com/sextantdb/sextant/store/internal/pool"

// Owner implements pool.Collection.
func (s *Stream) Owner() *pool.Owner { return &s.owner }

// Walk implements pool.Collection. The cursor is a page number of the index.
func (s *Stream) Walk(cursor uint64, v *pool.Visitor) uint64 {
	for k := int(cursor); k < len(s.nodes.pages); k++ {
		if v.Spent() {
			return uint64(k)
		}
		for i, nd := range s.nodes.pages[k].items {
			shared := s.shared(nd)
			if pack := v.VisitBytes(nd.pack); pack != nil && shared {
				s.replace(place{k, i}, pack)
			} else if pack != nil {
				nd.pack = pack
			}
		}
	}
	return 0
}

// Repack returns a replacement for old whose parts on the Go heap are newly allocated. REQUIRES: its Owner is movable.
func Repack(old *Stream) *Stream {
	s := *old
	s.gen++ // everything counts as shared, so making it writable copies it
	s.nodes.shared, s.groupsShared = true, true
	for k, p := range s.nodes.pages {
		for i, nd := range p.items {
			s.replace(place{k, i}, nd.pack)
		}
	}
	for _, g := range old.groups {
		g = s.EditGroup([]byte(g.Name))
		g.pel.ownAll(s.gen, &s.mem)
		for _, o := range g.Consumers() {
			g.EditConsumer(o).pel.ownAll(s.gen, &s.mem)
		}
	}
	if s.dedup != nil {
		s.EditDedup(s.dedup.window)
	}
	return &s
}

func (x *index[T]) ownAll(gen uint64, mem *int64) {
	for k := range x.pages {
		x.own(gen, k, mem)
	}
}
