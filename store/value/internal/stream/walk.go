package stream

import "github.com/sextantdb/sextant/store/internal/pool"

// Owner implements pool.Collection.
func (s *Stream) Owner() *pool.Owner { return &s.owner }

// Walk implements pool.Collection. The upper half of the cursor numbers the indexes: 0 is that of the nodes, and each group
// then has one number for itself and one for each of its slots. The lower half is a page of that index.
func (s *Stream) Walk(cursor uint64, v *pool.Visitor) uint64 {
	if cursor>>32 == 0 {
		cursor = s.walkNodes(cursor, v)
		if cursor != 0 {
			return cursor
		}
		cursor = 1 << 32
	}
	number, k, first := int(cursor>>32), int(uint32(cursor)), 1
	for i := range s.groups {
		end := first + 1 + len(s.groups[i].slots)
		for ; number < end; number, k = number+1, 0 {
			if v.Spent() {
				return uint64(number)<<32 | uint64(k)
			}
			var done bool
			k, done = s.walkPending(i, number-first-1, k, v)
			if !done {
				return uint64(number)<<32 | uint64(k)
			}
			v.Budget-- // there may be many empty indexes
		}
		first = end
	}
	return 0
}

// walkPending visits the pages from k on of the consumer in a slot of group i, or those of the group itself if slot is -1.
func (s *Stream) walkPending(i, slot, k int, v *pool.Visitor) (next int, done bool) {
	g := s.groups[i]
	if slot < 0 {
		return walkPages(s, g.pel.pages, k, v, func() *index[Pending] { return &s.EditGroup([]byte(g.Name)).pel })
	}
	if g.slots[slot] == nil {
		return 0, true
	}
	return walkPages(s, g.slots[slot].pel.pages, k, v, func() *index[ID] {
		return &s.EditGroup([]byte(g.Name)).EditConsumer(Owner(slot)).pel
	})
}

// walkPages visits pages from k on. edit returns their index for changing it.
func walkPages[T item](s *Stream, pages []*page[T], k int, v *pool.Visitor, edit func() *index[T]) (next int, done bool) {
	for ; k < len(pages); k++ {
		if v.Spent() {
			return k, false
		}
		if moved := v.Visit(pages[k].block()); moved != nil {
			x := edit()
			x.ownRow(s.inBlocks())
			x.pages[k] = &page[T]{gen: s.gen, items: itemsIn[T](moved)[:len(pages[k].items)], pooled: true}
		}
	}
	return 0, true
}

func (s *Stream) walkNodes(cursor uint64, v *pool.Visitor) uint64 {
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
