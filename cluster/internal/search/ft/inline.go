package ft

import (
	"sync"

	"github.com/sextantdb/sextant/resp"
)

const (
	// inlineEstimate bounds the estimated matches of the filter of an inline search, and so the cost of finding out their number.
	inlineEstimate = 4096
	// inlineCost bounds its work on vectors, in the unit of lookupCost.
	inlineCost = 1 << 20
	// loadCost is the cost of loading a document and measuring its exact distance, as a multiple of that of comparing its vector.
	loadCost = 4

	errNotInline resp.Error = "ERR the query must leave the event loop"
)

// RunInline is Run for an event loop. It reports false unless the request is a small KNN query and no writer holds the index. It
// keeps the index's locks throughout, so sc.Load must not wait. A key that sc.Load does not pass on ends the attempt.
func (x *Index) RunInline(r *Request, sc Scope) (*Result, bool) {
	if r.knn == nil || len(r.ranges) > 0 || !x.mu.TryRLock() {
		return nil, false
	}
	defer x.mu.RUnlock()
	vectors := x.vectorsOf(r.knn.field)
	if !vectors.mu.TryRLock() {
		return nil, false
	}
	defer vectors.mu.RUnlock()
	sc.inline = true
	result, err := x.Run(r, sc, nil)
	return result, err == nil
}

// readLock takes a lock of the index, unless RunInline has it.
func (sc *Scope) readLock(mu *sync.RWMutex) {
	if !sc.inline {
		mu.RLock()
	}
}

func (sc *Scope) readUnlock(mu *sync.RWMutex) {
	if !sc.inline {
		mu.RUnlock()
	}
}

// filterFitsInline reports whether the filter is cheap enough to evaluate.
func (e *execution) filterFitsInline() bool {
	matches := 0
	for i := 0; i < len(e.views) && matches <= inlineEstimate; i++ {
		matches += e.estimate(e.request.root, &e.views[i])
	}
	return matches <= inlineEstimate
}

// fitsInline reports whether the search has few vectors to compare. findCandidates chooses no method that costs more than looking
// them up.
func (s *vectorSearch) fitsInline() bool {
	loads := min(s.k+spareCandidates, s.passing)
	return (s.passing+loadCost*loads)*(lookupCost+s.vectors.recordBytes) <= inlineCost
}
