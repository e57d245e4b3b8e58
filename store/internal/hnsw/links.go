package hnsw

import (
	"slices"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// A block of links starts with one offset for each layer and one for the end. The links of a layer are the words between its
// offset and the next, in ascending order. The first offset therefore also gives the level.

// maxLinks bounds the links of an element in one layer. Redis does not load more.
const maxLinks = 4 * MaxM

func (s *Set) newLinks(level, room int) *pool.Block {
	b := s.allocWords(level + 2 + room)
	for i := range level + 2 {
		words(b)[i] = uint32(level + 2)
	}
	return b
}

// Level is the highest layer that contains an element.
func (s *Set) Level(id ID) int { return int(words(s.node(id).links)[0]) - 2 }

// Links returns the neighbors of an element in ascending order. They are valid until the set changes.
func (s *Set) Links(id ID, layer int) []ID {
	w := words(s.node(id).links)
	return w[w[layer]:w[layer+1]]
}

func (s *Set) linked(a, b ID, layer int) bool {
	_, found := slices.BinarySearch(s.Links(a, layer), b)
	return found
}

// editLinks returns the offsets and all words of an element's links for writing, and the index at which other belongs.
func (s *Set) editLinks(id ID, layer int, other ID) (offsets, w []uint32, at int) {
	at, _ = slices.BinarySearch(s.Links(id, layer), other)
	b := s.node(id).links
	w = words(b)
	if to := s.writable(b, int(w[w[0]-1])); to != b {
		s.editNode(id).links, w = to, words(to)
	}
	return w[:w[0]], w, at + int(w[layer])
}

func (s *Set) addLink(id, to ID, layer int) {
	offsets, w, at := s.editLinks(id, layer, to)
	copy(w[at+1:], w[at:offsets[len(offsets)-1]])
	w[at] = to
	for i := layer + 1; i < len(offsets); i++ {
		offsets[i]++
	}
}

func (s *Set) removeLink(id, to ID, layer int) {
	offsets, w, at := s.editLinks(id, layer, to)
	copy(w[at:], w[at+1:offsets[len(offsets)-1]])
	for i := layer + 1; i < len(offsets); i++ {
		offsets[i]--
	}
}

func (s *Set) link(a, b ID, layer int) {
	s.addLink(a, b, layer)
	s.addLink(b, a, layer)
}

func (s *Set) unlink(a, b ID, layer int) {
	s.removeLink(a, b, layer)
	s.removeLink(b, a, layer)
}

// renumberLinks redirects the links that lead to an element.
func (s *Set) renumberLinks(from, to ID) {
	for layer := range s.Level(from) + 1 {
		for _, neighbor := range s.Links(from, layer) {
			s.removeLink(neighbor, from, layer)
			s.addLink(neighbor, to, layer)
		}
	}
}

// shareNeighbor reports whether a path of two links connects a and b.
func (s *Set) shareNeighbor(a, b ID, layer int) bool {
	for x, y := s.Links(a, layer), s.Links(b, layer); len(x) > 0 && len(y) > 0; {
		switch {
		case x[0] < y[0]:
			x = x[1:]
		case x[0] > y[0]:
			y = y[1:]
		default:
			return true
		}
	}
	return false
}

// Distance returns the cosine distance between two elements, from 0 to 2.
func (s *Set) Distance(a, b ID) float32 { return s.distance(s.record(a), s.record(b)) }

// Farthest returns the index and the distance of an element's farthest neighbor, or zeros if it has none.
func (s *Set) Farthest(id ID, layer int) (index int, distance float32) {
	for _, neighbor := range s.Links(id, layer) {
		s.prefetchRecord(neighbor)
	}
	for i, neighbor := range s.Links(id, layer) {
		if d := s.Distance(id, neighbor); d > distance {
			index, distance = i, d
		}
	}
	return index, distance
}
