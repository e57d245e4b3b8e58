package hnsw

import (
	"bytes"
	"iter"
	"slices"
	"sort"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// Set.names lists the IDs in the order of their names. Each block has a count and then 1 to leafSize IDs.
const leafSize = 512

func leafIDs(b *pool.Block) []ID {
	w := words(b)
	return w[1:][:w[0]]
}

// seek returns the position of name, or the position at which to insert it. REQUIRES: s.names is not empty.
func (s *Set) seek(name []byte) (leaf, at int, found bool) {
	leaf = sort.Search(len(s.names)-1, func(i int) bool { return bytes.Compare(s.Name(leafIDs(s.names[i+1])[0]), name) > 0 })
	at, found = slices.BinarySearchFunc(leafIDs(s.names[leaf]), name, func(id ID, name []byte) int { return bytes.Compare(s.Name(id), name) })
	return leaf, at, found
}

// Find returns the ID of an element.
func (s *Set) Find(name []byte) (id ID, found bool) {
	if len(s.names) == 0 {
		return 0, false
	}
	leaf, at, found := s.seek(name)
	if !found {
		return 0, false
	}
	return leafIDs(s.names[leaf])[at], true
}

// From yields the elements in the order of their names, starting at the first that is not less than name.
func (s *Set) From(name []byte) iter.Seq[ID] {
	return func(yield func(ID) bool) {
		if len(s.names) == 0 {
			return
		}
		for leaf, at, _ := s.seek(name); leaf < len(s.names); leaf, at = leaf+1, 0 {
			for _, id := range leafIDs(s.names[leaf])[at:] {
				if !yield(id) {
					return
				}
			}
		}
	}
}

func (s *Set) editLeaf(leaf int) []uint32 {
	s.names[leaf] = s.writable(s.names[leaf], 1+len(leafIDs(s.names[leaf])))
	return words(s.names[leaf])
}

func (s *Set) insertLeaf(leaf int, ids ...ID) {
	b := s.allocWords(1 + len(ids))
	words(b)[0] = uint32(copy(words(b)[1:], ids))
	s.names = slices.Insert(s.names, leaf, b)
}

func (s *Set) insertName(id ID) {
	if len(s.names) == 0 {
		s.insertLeaf(0, id)
		return
	}
	leaf, at, _ := s.seek(s.Name(id))
	w := s.editLeaf(leaf)
	copy(w[at+2:], w[at+1:w[0]+1])
	w[at+1] = id
	w[0]++
	if w[0] > leafSize {
		full := s.names[leaf]
		s.names = slices.Delete(s.names, leaf, leaf+1)
		s.insertLeaf(leaf, leafIDs(full)[leafSize/2:]...)
		s.insertLeaf(leaf, leafIDs(full)[:leafSize/2]...)
		s.owner.Free(full)
	}
}

func (s *Set) removeName(id ID) {
	leaf, at, _ := s.seek(s.Name(id))
	w := s.editLeaf(leaf)
	copy(w[at+1:], w[at+2:w[0]+1])
	w[0]--
	if w[0] == 0 {
		s.owner.Free(s.names[leaf])
		s.names = slices.Delete(s.names, leaf, leaf+1)
	}
}

func (s *Set) renumberName(from, to ID) {
	leaf, at, _ := s.seek(s.Name(from))
	s.editLeaf(leaf)[at+1] = to
}
