package stream

import "strings"

// Repack returns a replacement for old whose parts on the Go heap are newly allocated. Even a short name must move, because
// one remaining object keeps its whole span resident. REQUIRES: its Owner is movable.
func Repack(old *Stream) *Stream {
	s := *old
	s.gen++ // everything counts as shared, so making it writable copies it
	s.nodes.shared, s.groupsShared = true, true
	if s.nodes.n == 1 {
		s.setOnlyNode(*s.tail())
	} else {
		for k, p := range s.nodes.pages {
			for i, nd := range p.items {
				s.replace(place{k, i}, nd.pack)
			}
		}
	}
	for _, g := range old.groups {
		s.EditGroup([]byte(g.Name)).repack()
	}
	if s.dedup != nil {
		s.EditDedup(s.dedup.window).repack()
	}
	return &s
}

func (g *Group) repack() {
	g.Name = strings.Clone(g.Name)
	g.pel.reallocate(g.s.gen, g.s.inBlocks())
	for _, o := range g.Consumers() {
		c := g.EditConsumer(o)
		c.Name = strings.Clone(c.Name)
		c.pel.reallocate(g.s.gen, g.s.inBlocks())
	}
	if r := g.redelivery; r != nil {
		r.queue.reallocate(g.s.gen, g.s.onHeap())
		r.position.reallocate(g.s.gen, g.s.onHeap())
	}
}

func (d *Dedup) repack() {
	d.producers.replaceAll(d.s, func(p producer) producer {
		p.name = strings.Clone(p.name)
		return p
	})
	d.byAge.replaceAll(d.s, func(old *record) *record {
		r := *old
		r.message = strings.Clone(r.message)
		return &r
	})
	moved := func(old *record) *record {
		r, _ := d.byAge.get(ID{old.entry.Ms, old.serial})
		return r
	}
	d.byProducer.replaceAll(d.s, moved)
	d.byMessage.replaceAll(d.s, moved)
}

func (x *index[T]) reallocate(gen uint64, mem account) {
	x.ownRow(mem)
	for k, p := range x.pages {
		if p.pooled {
			x.pages[k] = new(*p) // it keeps its old generation, so its block is copied before it is changed
		} else {
			x.own(gen, k, mem)
		}
	}
}

// replaceAll replaces each value v with f(v).
func (m *ordered[V]) replaceAll(s *Stream, f func(V) V) {
	m.reallocate(s.gen, s.onHeap())
	for _, p := range m.pages {
		for i := range p.items {
			p.items[i].v = f(p.items[i].v)
		}
	}
}
