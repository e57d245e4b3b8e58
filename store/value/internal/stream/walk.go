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
