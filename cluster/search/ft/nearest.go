package ft

import (
	"cmp"
	"math"
	"slices"
)

// vectorQuery is a KNN clause or a VECTOR_RANGE.
type vectorQuery struct {
	field   *Field
	exact   []float64
	k       int     // unlimited for a range
	radius  float64 // infinite for KNN
	effort  int
	epsilon float64 // a range search also examines the candidates within this share beyond its radius
	batch   int     // BATCH_SIZE: the least number of candidates in the first round
	scan    bool    // HYBRID_POLICY ADHOC_BF
	alias   string  // the name of the distance
	param   string  // the name of the vector
}

const (
	// spareCandidates is how many more candidates than results an exact search reads at least. Any search reads that
	// many in all before it trusts its estimate of the error.
	spareCandidates = 8
	// minEffort keeps recall high with the default EF_RUNTIME.
	minEffort = 64
	// maxBatch bounds BATCH_SIZE.
	maxBatch = 1 << 16
)

// nearest visits documents in the order of their approximate distances, with each one loaded into e.doc, until the rest cannot be
// among the results. visit gets no view in the hit if the document has changed, and reports whether the document matches.
func (e *execution) nearest(q *vectorQuery, allowed []bitset, visit func(candidate, hit) bool) {
	s := vectorSearch{execution: e, vectorQuery: q, allowed: allowed}
	s.vectors = e.index.vectorsOf(q.field)
	for _, b := range allowed {
		s.passing += b.count()
	}
	limit := minEffort
	beyond := 0.0
	if q.k != unlimited {
		limit = max(q.batch, 2*(q.k+spareCandidates))
	} else if q.field.vector.graph && q.epsilon > 0 {
		beyond = q.epsilon * q.radius
	}
	best := topList[float64]{limit: q.k, compare: func(a, b *float64) int { return cmp.Compare(*a, *b) }}
	seen, bound, spare := map[string]bool{}, q.radius, 0
	margin := 0.0   // twice the largest error of an approximate distance so far
	improvedAt := 0 // spare when the bound last fell
	for ; s.passing > 0 && q.k > 0 && e.err == nil; limit *= 4 {
		s.findCandidates(limit)
		for _, c := range s.found.items {
			sampled := spare >= spareCandidates || q.field.vector.graph && spare > 1 && len(seen) > spareCandidates
			if sampled && c.distance-margin-beyond > bound || e.err != nil {
				return
			}
			if seen[string(c.key)] {
				continue
			}
			seen[string(c.key)] = true
			e.hold(2 * (mapEntryBytes + len(c.key)))
			if !e.load(c.key, c.slot, nil) {
				continue
			}
			h, unchanged := e.unchanged(c.version)
			if !unchanged && !e.index.def.admits(&e.doc) {
				continue
			}
			d, ok := e.distanceTo(q)
			if unchanged {
				margin = max(margin, 2*math.Abs(d-c.distance))
			}
			if unchanged && (best.full() || d > bound) {
				spare++
			}
			h.distance = d
			if ok && d <= bound && visit(c, h) {
				best.offer(&d)
				if best.full() && best.items[0] < bound {
					bound, improvedAt = best.items[0], spare
				}
			}
		}
		// A graph search does not follow a long run of nearly equal distances to its end, unless it still finds nearer vectors there.
		if !s.approximate && !s.found.full() || s.approximate && best.full() && spare > max(4*q.k+1024, 4*improvedAt) {
			return
		}
	}
}

func (x *Index) vectorsOf(f *Field) *vectorIndex {
	return x.vectors[slices.IndexFunc(x.vectors, func(v *vectorIndex) bool { return v.field.id == f.id })]
}

// unchanged returns the document of a version if e.doc equals it.
func (e *execution) unchanged(version uint64) (hit, bool) {
	i, doc, found := e.locate(version)
	if !found {
		return hit{}, false
	}
	h := hit{view: &e.views[i], doc: doc}
	if h.entry().fingerprint != e.index.hash(e.doc.data) {
		return hit{}, false
	}
	return h, true
}

// distanceTo returns the distance of the nearest vector of e.doc, if it has any. REQUIRES: the document is valid.
func (e *execution) distanceTo(q *vectorQuery) (d float64, ok bool) {
	d = math.Inf(1)
	for input, blob := range e.doc.values {
		if input == q.field.id {
			d, ok = min(d, q.field.vector.distanceToBlob(q.exact, blob, &e.floats)), true
		}
	}
	return d, ok
}

// rangeMatches is the documents within a VECTOR_RANGE.
type rangeMatches struct {
	distances map[string]float64 // by key
	docs      map[*view][]int    // nil if a document is newer than the snapshot, so that only its key identifies it
}

func (e *execution) findRange(q *vectorQuery) *rangeMatches {
	m := &rangeMatches{map[string]float64{}, map[*view][]int{}}
	allowed := make([]bitset, len(e.views))
	for i := range e.views {
		allowed[i], m.docs[&e.views[i]] = e.views[i].live, nil
	}
	e.nearest(q, allowed, func(c candidate, h hit) bool {
		m.distances[string(c.key)] = h.distance
		if i, doc, found := e.locate(c.version); found && m.docs != nil {
			m.docs[&e.views[i]] = append(m.docs[&e.views[i]], doc)
		} else {
			m.docs = nil
		}
		return true
	})
	return m
}

func (m *rangeMatches) each(v *view, visit func(doc int)) {
	docs, known := m.docs[v]
	for _, doc := range docs {
		visit(doc)
	}
	for doc := 0; !known && doc < len(v.docs); doc++ {
		if _, ok := m.distances[string(v.keys.at(doc))]; ok {
			visit(doc)
		}
	}
}

// eachNeighbor visits matches of a KNN query, among which are the k nearest.
func (e *execution) eachNeighbor(visit func(hit)) {
	allowed := make([]bitset, len(e.views))
	for i := range e.views {
		allowed[i] = e.views[i].live
		if e.request.root.kind != allNode {
			allowed[i] = e.match(e.request.root, &e.views[i], allowed[i])
			defer allowed[i].release()
		}
	}
	e.nearest(e.request.knn, allowed, func(_ candidate, h hit) bool {
		ok := h.view != nil
		if ok {
			h.score = e.scoreOne(h)
		} else {
			h, ok = e.retest()
		}
		if ok {
			visit(h)
		}
		return ok
	})
}
