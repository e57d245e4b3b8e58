package suggest

import (
	"bytes"
	"math"
	"unicode/utf8"
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// MaxPrefixBytes is the limit of Query.Prefix.
const MaxPrefixBytes = 200

const (
	// A unit of work is scoring an entry or a node. stepWork takes less than 0.1 ms.
	stepWork = 4096
	seekWork = 32
	sortWork = 16 // for each match

	// maxKeptItems bounds the heaps of a Search that is kept for reuse.
	maxKeptItems = 1024
	noRank       = math.MaxUint32
)

// Query selects the best entries that start with a prefix, in any case.
type Query struct {
	Prefix []byte
	// Fuzzy also accepts a start that differs by one inserted, deleted or replaced character.
	Fuzzy bool
	// Max is the most matches to return. It must be positive.
	Max int
}

// Search finds the matches of a Query in steps. The matches form ranges of ranks, and it searches one range at a time, always in the node
// with the highest bound. It belongs to one goroutine at a time.
type Search struct {
	dictionary *Dictionary
	detached   bool // dictionary is a clone
	root       node

	prefix []byte // folded
	max    int
	exact  uint32    // the rank of the entry that has exactWeight, or noRank
	plain  rankRange // the entries that start with prefix
	fuzzy  position  // the next entry to test for a match with an edit

	current  rankRange
	scorer   scorer // of current
	frontier heap[subtree]

	// best has the complement of each order, so that the worst match comes first. Popping all items sorts them within matches.
	best, matches heap[struct{}]
	threshold     order // a match must be lower to enter best

	work   int    // so far
	target []byte // scratch memory
}

type rankRange struct{ from, to uint32 }

// position is an entry with its key, or the end of the dictionary.
type position struct {
	rank uint32
	key  []byte
}

type subtree struct {
	*node
	base uint32 // the rank of its first entry
}

var searches pool.Scratch[Search]

// Search starts a search, which keeps no reference to q. The dictionary must not change until Detach or Close.
func (d *Dictionary) Search(q Query) *Search {
	s := searches.Get()
	prefix := untilZero(q.Prefix)
	s.dictionary, s.root, s.max, s.threshold, s.exact = d, d.root, q.Max, math.MaxUint64, noRank
	s.scorer, s.fuzzy = scorer{prefixBytes: len(prefix)}, position{rank: d.root.count}
	s.prefix, _ = appendFolded(s.prefix, prefix)
	if q.Fuzzy && len(prefix) > 0 {
		s.fuzzy = s.positionAt(0)
	}

	first := s.seek(s.prefix)
	s.plain = rankRange{first.rank, first.rank}
	if !bytes.HasPrefix(first.key, s.prefix) {
		return s
	}
	if len(first.key) == len(s.prefix) {
		s.offerExact()
	}
	s.plain.to = s.seekPast(s.prefix, nil).rank
	s.enter(s.plain)
	return s
}

func (s *Search) offerExact() {
	if rank, _, found := s.root.find(s.prefix, s.prefix); found {
		s.exact = rank
		s.offer(orderOf(s.scorer.score(exactWeight, uint8(utf8.RuneCount(s.prefix))), rank))
	}
}

// Step continues the search for a short time, and reports whether it has finished.
func (s *Search) Step() (done bool) {
	for end := s.work + stepWork; s.work < end; {
		switch {
		case len(s.frontier) > 0 && s.frontier[0].order < s.threshold:
			s.expand(s.frontier.pop().value)
		case s.editsMayImprove():
			s.advanceFuzzy()
		case len(s.best) > 0:
			s.threshold = 0 // ends the other cases
			s.best.pop()
			s.work += sortWork
		default:
			return true
		}
	}
	return false
}

// enter makes r the current range. It skips the nodes above the lowest one that contains r.
func (s *Search) enter(r rankRange) {
	s.current, s.frontier = r, s.frontier[:0]
	t := subtree{node: &s.root}
	for !t.isLeaf() {
		child := &t.children[t.childAt(r.from-t.base)]
		if r.to > t.base+child.start+child.count {
			break
		}
		t = subtree{child, t.base + child.start}
	}
	s.expand(t)
}

// expand scores the entries or the children of t that are in the current range.
func (s *Search) expand(t subtree) {
	from, to := max(s.current.from, t.base)-t.base, min(s.current.to-t.base, t.count)
	if t.isLeaf() {
		rank := t.base + from
		for _, entry := range t.leaf().slots[from:to] {
			if o := orderOf(s.scorer.score(entry.weight, entry.chars()), rank); o < s.threshold && rank != s.exact {
				s.offer(o)
			}
			rank++
		}
		s.work += int(to - from)
		return
	}
	for i := t.childAt(from); i < len(t.children) && t.children[i].start < to; i++ {
		child := &t.children[i]
		if o := orderOf(s.scorer.bound(&child.summary), t.base+child.start); o < s.threshold {
			s.frontier.push(heapItem[subtree]{subtree{child, t.base + child.start}, o})
		}
		s.work++
	}
}

// offer adds a match, in place of the worst one if there are enough. REQUIRES: o < s.threshold.
func (s *Search) offer(o order) {
	if len(s.best) < s.max {
		s.best.push(heapItem[struct{}]{order: ^o})
		s.matches = s.best
	} else {
		s.best.replaceFirst(heapItem[struct{}]{order: ^o})
	}
	if len(s.best) == s.max {
		s.threshold = ^s.best[0].order
	}
}

func (s *Search) positionAt(rank uint32) position {
	if rank == s.root.count {
		return position{rank: rank}
	}
	n, i := s.root.locate(rank)
	l := n.leaf()
	return position{rank, l.key(i)}
}

// seek returns the first entry whose key is not below key.
func (s *Search) seek(key []byte) position {
	s.work += seekWork
	rank, l, i := s.root.seek(key, nil)
	if rank == s.root.count {
		return position{rank: rank}
	}
	return position{rank, l.key(i)}
}

// seekPast returns the first entry after those whose keys start with head and then tail.
func (s *Search) seekPast(head, tail []byte) position {
	s.target = append(append(append(s.target[:0], head...), tail...), 0xff) // UTF-8 has no such byte
	return s.seek(s.target)
}

// Len returns the number of matches of a finished search.
func (s *Search) Len() int { return len(s.matches) }

// Match returns a match of a finished search, counted from the best one.
func (s *Search) Match(i int) (e Entry, score float32) {
	o := ^s.matches[i].order
	n, at := s.root.locate(o.rank())
	l := n.leaf()
	return l.entry(at), o.score()
}

// Detach continues the search in a clone, and reports whether it could. REQUIRES: exclusive access to the dictionary.
func (s *Search) Detach() bool {
	s.detached = pool.Renew(s.dictionary)
	if s.detached {
		s.dictionary = s.dictionary.Clone()
	}
	return s.detached
}

// Bytes returns the memory of the search, without what it shares with the dictionary.
func (s *Search) Bytes() int64 {
	return int64(cap(s.frontier))*int64(unsafe.Sizeof(heapItem[subtree]{})) + int64(cap(s.matches))*int64(unsafe.Sizeof(order(0)))
}

// Close releases the search and its matches.
func (s *Search) Close() {
	if s.detached {
		s.dictionary.owner.Release()
	}
	if cap(s.frontier) > maxKeptItems || cap(s.best) > maxKeptItems {
		return
	}
	clear(s.frontier[:cap(s.frontier)])
	*s = Search{prefix: s.prefix[:0], frontier: s.frontier[:0], best: s.best[:0], target: s.target}
	searches.Put(s)
}
