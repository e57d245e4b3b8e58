// Package sorted owns the large form of sorted sets: members in the order of score and member. It finds a member by name in
// constant time, and by rank or bound in O(log n). Only package value uses it. It knows no key, command or encoding.
//
// # Parts
//
//   - The leaves (leaf.go) of a B+ tree (tree.go) hold the members and scores. A leaf stores the common prefix of its members
//     once, and only those bytes of each score that differ. Its block grows and shrinks with its content.
//   - The index (index.go) maps the hash of a member to its leaf, in about five bytes. It uses extendible hashing, so it grows
//     by one segment at a time.
//   - The node table (nodes.go) maps an ID to a block and its parent. Blocks refer to each other only by ID, so replacing a
//     block changes one entry.
//
// # Clones
//
// A clone copies only the index's directory and the node table's list of pages. Both sets copy a shared block or page
// before they change it.
package sorted

import (
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// Set is a sorted set. The zero value is not usable; see New. One goroutine at a time may use it, and others may use its clones.
// A member that is passed to a method must not alias the set's memory.
type Set struct {
	owner pool.Owner // of all blocks
	nodes nodeTable
	dir   []*segment // of the index; len is 1<<depth

	n      int
	root   uint32 // an inner node with at least two children, or a leaf; no other leaf is ever empty
	height uint8  // 0 if the root is a leaf
	depth  uint8
}

// New makes an empty set.
func New() *Set {
	s := new(Set)
	s.root = s.nodes.add(&s.newLeaf(leafHeaderBytes + wordPadding).block)
	s.dir = []*segment{s.newSegment(0, 0, nil)}
	return s
}

// Len is the number of members.
func (s *Set) Len() int { return s.n }

// Bytes is the memory held, as if nothing were shared.
func (s *Set) Bytes() int64 {
	return int64(unsafe.Sizeof(*s)) + s.owner.Bytes() + s.nodes.bytes() + int64(len(s.dir))*8
}

// Clone returns an independent copy that shares what neither changes.
func (s *Set) Clone() *Set {
	c := *s
	c.owner, c.nodes, c.dir = s.owner.Clone(), s.nodes.clone(), slices.Clone(s.dir)
	return &c
}

// Place is the result of Find. It is valid until a member is added, changed or removed.
type Place struct {
	hash  uint32
	leaf  uint32
	entry uint16 // the first entry of the hash in its segment, or where it belongs
	row   uint8  // in the leaf
	Found bool
}

// Find looks a member up, and returns its score if the set has it.
func (s *Set) Find(member []byte) (p Place, score float64) {
	p.hash = hash(member)
	g := s.segmentOf(p.hash)
	first := g.search(p.hash)
	p.entry = uint16(first)
	for i := first; i < int(g.n); i++ {
		e := g.entry(i)
		if e.hash() != p.hash {
			break
		}
		l := s.leaf(e.leaf())
		if row := s.findRow(l, p.hash, member); row >= 0 {
			p.leaf, p.row, p.Found = e.leaf(), uint8(row), true
			return p, l.score(row)
		}
	}
	return p, 0
}

// Rank is the number of members before a member. REQUIRES: p.Found.
func (s *Set) Rank(p Place) int { return s.rankOf(p.leaf) + int(p.row) }

// Put gives member a score, and reports whether the set had the member. REQUIRES: score is not NaN.
func (s *Set) Put(member []byte, score float64) (existed bool) {
	p, _ := s.Find(member)
	s.PutAt(p, member, score)
	return p.Found
}

// PutAt is Put for the result of Find(member).
func (s *Set) PutAt(p Place, member []byte, score float64) {
	it := item{member: member, score: score, hash: p.hash}
	if p.Found {
		s.rescore(p, &it)
		return
	}
	s.storeLong(&it)
	s.addEntry(int(p.entry), newEntry(p.hash, s.insert(&it)))
	s.n++
}

// rescore moves an existing member to the position of its new score.
func (s *Set) rescore(p Place, it *item) {
	l, row := s.leaf(p.leaf), int(p.row)
	if l.score(row) == it.score {
		return
	}
	if it.isLong() {
		it.long = longID(l.record(row))
	}
	l.prefetch(searchBytes)
	staysInLeaf := l.score(0) < it.score && it.score < l.score(int(l.n)-1) && l.canEncode(it.score)
	if staysInLeaf {
		to := s.position(l, it.score, it.member)
		if to > row {
			to--
		}
		l = s.ownLeaf(p.leaf)
		l.move(row, to, it)
		if row == 0 {
			s.setFirstScore(p.leaf, l.score(0))
		}
		return
	}
	s.removeRows(p.leaf, row, row+1)
	s.redirectEntry(int(p.entry), newEntry(p.hash, p.leaf), s.insert(it))
}

// RemoveAt removes a member. REQUIRES: p.Found.
func (s *Set) RemoveAt(p Place) {
	row := int(p.row)
	s.removeEntry(int(p.entry), newEntry(p.hash, p.leaf))
	s.freeLong(s.leaf(p.leaf), row, row+1)
	s.removeRows(p.leaf, row, row+1)
	s.n--
}

// RemoveRange removes the members of ranks from to to-1. REQUIRES: 0 <= from <= to <= Len.
func (s *Set) RemoveRange(from, to int) {
	for from < to {
		id, row := s.leafAt(from)
		l := s.leaf(id)
		n := min(to-from, int(l.n)-row)
		var room [leafMax]uint32
		for _, h := range s.hashRows(room[:0], l, row, row+n) {
			s.removeEntry(s.segmentOf(h).search(h), newEntry(h, id))
		}
		s.freeLong(l, row, row+n)
		s.removeRows(id, row, row+n)
		s.n -= n
		to -= n
	}
}

// cachedMembers is the size up to which a set stays in the processor's cache while several commands in a row use it.
const cachedMembers = 4 << 10

// Warm prefetches the memory that finding some members, at most 64, will need; see value.Warmer. With rescoring, it includes
// what a change of their scores will need. Each step prefetches for all members, so that their cache misses overlap.
func (s *Set) Warm(members [][]byte, rescoring bool) {
	if s.n <= cachedMembers {
		return
	}
	var hashRoom [64]uint32
	hashes := hashRoom[:len(members)]
	for i, m := range members {
		hashes[i] = hash(m)
	}
	s.prefetchEntries(hashes)
	entries := make([]entry, 0, len(hashRoom))
	for _, h := range hashes {
		g := s.segmentOf(h)
		if i := g.search(h); i < int(g.n) && g.entry(i).hash() == h {
			entries = append(entries, g.entry(i))
		}
	}
	s.prefetchRows(entries, rescoring)
}

// prefetchRows prefetches the members and scores of some entries, and optionally all other scores of their leaves.
func (s *Set) prefetchRows(entries []entry, allScores bool) {
	for _, e := range entries {
		s.leaf(e.leaf()).prefetch(lookupBytes)
	}
	for _, e := range entries {
		l := s.leaf(e.leaf())
		row := l.nextTagged(0, e.hash())
		end, size := l.recordEnd(row), recordSize(l.lengths()[row])
		prefetch(l.at(end-size), size)
		if scores := l.scores(); allScores {
			prefetch(scores.start, int(l.n)*scores.width)
		} else {
			prefetch(unsafe.Add(scores.start, row*scores.width), wordPadding)
		}
	}
}
