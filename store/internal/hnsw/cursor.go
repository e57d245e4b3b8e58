package hnsw

import (
	"math"
	"slices"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// The work of a search is counted in bytes of vectors compared.
const (
	stepWork       = 512 << 10
	comparisonWork = 256 // in addition to the vector
	filterWork     = 1024
	attributeWork  = 32   // per byte of the filter and of the attributes that it reads
	stepMatches    = 1024 // that one step sorts
)

// Cursor is a search that runs in steps. The set must not change between them, except after Detach.
type Cursor struct {
	w        *search
	count    int
	effort   int
	budget   int // elements whose links may still be followed
	exact    bool
	scanned  ID
	found    bool // w.best is complete
	unsorted heap // the start of w.best
	detached bool
}

// Start begins a search. The caller must Close it. REQUIRES: the set is not empty.
func (s *Set) Start(q Query) Cursor {
	w := s.newSearch()
	w.encoded, w.filter, w.best = s.Encode(w.encoded, q.Vector), q.Filter, w.best[:0]
	c := Cursor{w: w, count: q.Count, effort: max(q.Effort, q.Count), budget: math.MaxInt}
	if q.Filter != nil {
		c.budget, w.filterBytes = q.FilterEffort, q.FilterBytes
	}
	c.exact = q.Exact || min(c.effort, c.budget) >= s.count
	if !c.exact {
		w.enter(w.descend(0), c.effort)
	}
	return c
}

// Step does a bounded amount of work, and reports whether Matches is ready.
func (c *Cursor) Step() bool {
	if !c.found {
		c.found = c.find()
		c.unsorted = c.w.best
		if !c.found {
			return false
		}
	}
	if len(c.unsorted) <= stepMatches {
		slices.Sort(c.unsorted)
		c.unsorted = nil
		return true
	}
	for range stepMatches {
		farthest := c.unsorted.pop()
		c.w.best[len(c.unsorted)] = farthest
	}
	return false
}

func (c *Cursor) find() (done bool) {
	w := c.w
	each := w.stride + comparisonWork
	for w.work = 0; w.work < stepWork; {
		if !c.exact {
			c.budget--
			if c.budget < 0 || !w.expand(0, c.effort) {
				return true
			}
			w.work += comparisonWork + each*len(w.ranked)
			continue
		}
		if c.scanned == ID(w.count) || w.err != nil {
			return true
		}
		if m := newMatch(c.scanned, w.distance(w.encoded, w.record(c.scanned))); w.improves(m, c.count) {
			w.offer(m, c.count)
		}
		c.scanned++
		w.work += each
	}
	return false
}

// Matches returns the result, nearest first. It is valid until Close.
func (c *Cursor) Matches() ([]Match, error) { return c.w.best[:min(c.count, len(c.w.best))], c.w.err }

// Set returns the set that the IDs of the matches refer to.
func (c *Cursor) Set() *Set { return c.w.Set }

// Detach continues the search in a clone, and reports whether it could. REQUIRES: exclusive access to the set.
func (c *Cursor) Detach() bool {
	c.detached = pool.Renew(c.w.Set)
	if c.detached {
		c.w.Set = c.w.Clone()
	}
	return c.detached
}

// Bytes estimates the memory of a detached search, without the blocks that it shares.
func (c *Cursor) Bytes() int64 {
	w := c.w
	return int64(8*(len(w.best)+len(w.frontier)+len(w.pages)+len(w.names)) + 4*len(w.touched) + 32*len(w.groups) + w.count/8)
}

// Close releases the memory of the search.
func (c *Cursor) Close() {
	if c.detached {
		c.w.owner.Release()
	}
	c.w.clearVisited()
	c.w.release()
}
