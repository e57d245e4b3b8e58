package hnsw

import (
	"math"
	"slices"
	"sync"
)

// Match is an element and its distance from a vector. Matches are ordered by distance and then by ID.
type Match uint64

func newMatch(id ID, distance float32) Match {
	b := math.Float32bits(distance)
	return Match(b^(uint32(int32(b)>>31)|1<<31))<<32 | Match(id) // also orders negative distances
}

// ID is the element.
func (m Match) ID() ID { return ID(m) }

// Distance is in the set's metric. A cosine distance is from 0 to 2.
func (m Match) Distance() float32 {
	b := uint32(m >> 32)
	return math.Float32frombits(b ^ (uint32(int32(^b)>>31) | 1<<31))
}

// Query describes a search for the nearest elements.
type Query struct {
	Vector []float32 // of Dim components
	Count  int       // the most matches to return; positive
	// Effort is the number of matches that the search keeps while it explores the graph. It is raised to Count.
	Effort int
	// Exact compares the vector with every element.
	Exact bool
	// Filter, if set, selects elements by their attributes. It rejects those without any. FilterEffort then bounds the number of
	// elements whose links are followed. An error ends the search.
	Filter       func(attributes []byte) (bool, error)
	FilterEffort int
	// FilterBytes is the length of the filter's expression. A long one makes the steps of a Cursor cover fewer elements.
	FilterBytes int
}

// search holds the scratch memory of one operation.
type search struct {
	*Set
	encoded     record // the vector to search for
	filter      func(attributes []byte) (bool, error)
	err         error // of filter
	filterBytes int
	work        int // of the running step; see stepWork

	best     heap     // the nearest matches so far; sorted once a search returns
	frontier heap     // the complements of the matches to expand, so that the nearest is on top
	visited  []uint64 // a bit for each ID; all zero between searches
	touched  []ID     // the bits that are set in visited
	records  []record
	ranked   []Match
	skipped  []Match
}

var searches = sync.Pool{New: func() any { return new(search) }}

func (s *Set) newSearch() *search {
	w := searches.Get().(*search)
	w.Set = s
	return w
}

func (w *search) release() {
	clear(w.records[:cap(w.records)])
	w.Set, w.filter, w.err = nil, nil, nil
	searches.Put(w)
}

// prefetchBytes is how much of a record is requested ahead. The processor detects the sequential reads of the rest.
const prefetchBytes = 512

func (s *Set) prefetchRecord(id ID) record {
	r := s.record(id)
	prefetch(r[:min(len(r), prefetchBytes)])
	return r
}

// rank appends the matches of some elements with a vector.
func (w *search) rank(dst []Match, v record, ids []ID) []Match {
	w.records = w.records[:0]
	for _, id := range ids {
		w.records = append(w.records, w.prefetchRecord(id))
	}
	for i, r := range w.records {
		dst = append(dst, newMatch(ids[i], w.distance(v, r)))
	}
	return dst
}

// offer keeps m among the best if it passes the filter. REQUIRES: w.improves(m, limit).
func (w *search) offer(m Match, limit int) {
	if w.filter != nil {
		var passed bool
		if attributes := w.Attributes(m.ID()); len(attributes) > 0 && w.err == nil {
			passed, w.err = w.filter(attributes)
			w.work += filterWork + attributeWork*(w.filterBytes+len(attributes))
		}
		if !passed {
			return
		}
	}
	if len(w.best) < limit {
		w.best.push(m)
	} else {
		w.best.replaceTop(m)
	}
}

// improves ignores IDs, so that a search among equal vectors ends early.
func (w *search) improves(m Match, limit int) bool {
	return len(w.best) < limit || m>>32 < w.best[0]>>32
}

// descend walks greedily through the layers above the given one, and returns where to start in that layer.
func (w *search) descend(layer int) Match {
	nearest := newMatch(w.entry, w.distance(w.encoded, w.record(w.entry)))
	for above := w.TopLevel(); above > layer; {
		w.ranked = w.rank(append(w.ranked[:0], nearest), w.encoded, w.Links(nearest.ID(), above))
		if next := slices.Min(w.ranked); next>>32 < nearest>>32 {
			nearest = next
		} else {
			above--
		}
	}
	return nearest
}

// explore leaves in w.best up to limit near elements of a layer.
func (w *search) explore(start Match, layer, limit int) {
	w.enter(start, limit)
	for more := true; more; {
		more = w.expand(layer, limit)
	}
	w.clearVisited()
	slices.Sort(w.best)
}

// enter begins the exploration of a layer.
func (w *search) enter(start Match, limit int) {
	if n := w.count/64 + 1; len(w.visited) < n {
		w.visited = make([]uint64, n+n/4)
	}
	w.best, w.frontier, w.touched = w.best[:0], append(w.frontier[:0], ^start), append(w.touched[:0], start.ID())
	w.visited[start.ID()/64] |= 1 << (start.ID() % 64)
	w.offer(start, limit)
}

// expand follows the links of the nearest element of the frontier. It reports false when the exploration is complete.
func (w *search) expand(layer, limit int) bool {
	if len(w.frontier) == 0 || w.err != nil {
		return false
	}
	next := ^w.frontier.pop()
	if len(w.best) == limit && next > w.best[0] {
		return false
	}
	w.ranked = w.rank(w.ranked[:0], w.encoded, w.visit(w.Links(next.ID(), layer)))
	for _, m := range w.ranked {
		if w.improves(m, limit) {
			prefetchBlock(w.node(m.ID()).links)
			w.frontier.push(^m)
			w.offer(m, limit)
		}
	}
	return true
}

func (w *search) clearVisited() {
	for _, id := range w.touched {
		w.visited[id/64] = 0
	}
	w.touched = w.touched[:0]
}

// visit marks elements and returns those that were not marked before. It avoids a branch, which would be unpredictable.
func (w *search) visit(ids []ID) []ID {
	first := len(w.touched)
	touched, end := slices.Grow(w.touched, len(ids))[:first+len(ids)], first
	for _, id := range ids {
		word := &w.visited[id/64]
		touched[end] = id
		end += int(^*word >> (id % 64) & 1)
		*word |= 1 << (id % 64)
	}
	w.touched = touched[:end]
	return touched[first:end]
}

// heap is a binary heap with the greatest match on top.
type heap []Match

func (h *heap) push(m Match) {
	*h = append(*h, m)
	h.raise(len(*h)-1, m)
}

func (h *heap) raise(i int, m Match) {
	all := *h
	for ; i > 0 && all[(i-1)/2] < m; i = (i - 1) / 2 {
		all[i] = all[(i-1)/2]
	}
	all[i] = m
}

func (h *heap) pop() Match {
	top, last := (*h)[0], (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	if len(*h) > 0 {
		h.replaceTop(last)
	}
	return top
}

// replaceTop moves the gap down to a leaf and then raises m, which needs fewer comparisons than sinking m.
func (h *heap) replaceTop(m Match) {
	all, i := *h, 0
	for child := 1; child < len(all); child = 2*i + 1 {
		var right int
		if all[min(child+1, len(all)-1)] > all[child] {
			right = 1
		}
		all[i], i = all[child+right], child+right
	}
	h.raise(i, m)
}
