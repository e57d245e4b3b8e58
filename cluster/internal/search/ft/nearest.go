package ft

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// vectorQuery is a KNN clause or a VECTOR_RANGE.
type vectorQuery struct {
	field  *Field
	exact  []float64
	approx []float32
	k      int     // unlimited for a range
	radius float64 // infinite for KNN
	effort int
	scan   bool   // HYBRID_POLICY ADHOC_BF
	alias  string // the name of the distance
}

const (
	// spareCandidates is how many more candidates than results a search reads at least.
	spareCandidates = 8
	// minEffort keeps recall high with the default EF_RUNTIME.
	minEffort = 64
	// lookupCost is the time to find a vector by its key, in bytes of vectors compared.
	lookupCost = 8 << 10
)

// candidate is a vector of a document, with its approximate distance.
type candidate struct {
	key      []byte
	version  uint64
	slot     slot.Slot
	distance float64
}

// vectorSearch finds the nearest of the allowed documents.
type vectorSearch struct {
	*execution
	*vectorQuery
	vectors *vectorIndex
	allowed []bitset // by view
	passing int      // the documents in allowed
	found   []candidate
	// horizon is the distance up to which found is complete, and infinite if it has all candidates.
	horizon     float64
	approximate bool // the graph was used
}

// nearest visits documents in the order of their approximate distances, with each one loaded into e.doc, until the rest cannot be
// among the results. visit reports whether the document matches.
func (e *execution) nearest(q *vectorQuery, allowed []bitset, visit func(c candidate, distance float64) bool) {
	s := vectorSearch{execution: e, vectorQuery: q, allowed: allowed}
	s.vectors = e.index.vectors[slices.IndexFunc(e.index.vectors, func(v *vectorIndex) bool { return v.field.id == q.field.id })]
	for _, b := range allowed {
		s.passing += b.count()
	}
	limit := minEffort
	if q.k != unlimited {
		limit = max(2*(q.k+spareCandidates), minEffort)
	}
	best := topList[float64]{limit: q.k, compare: func(a, b *float64) int { return cmp.Compare(*a, *b) }}
	seen, bound, spare := map[string]bool{}, q.radius, 0
	margin := 0.0 // twice the largest error of an approximate distance so far
	for ; s.passing > 0 && q.k > 0 && e.err == nil; limit *= 4 {
		s.findCandidates(limit)
		for _, c := range s.found {
			if c.distance > s.horizon {
				break
			}
			if spare >= spareCandidates && c.distance-margin > bound || e.err != nil {
				return
			}
			if seen[string(c.key)] {
				continue
			}
			seen[string(c.key)] = true
			if e.hold(4 * (mapEntryBytes + len(c.key))); !e.load(c.key, c.slot, nil) {
				continue
			}
			_, unchanged := e.unchanged(c.version)
			if !unchanged && !e.index.def.admits(&e.doc) {
				continue
			}
			d, ok := e.distanceTo(q)
			if unchanged {
				margin = max(margin, 2*math.Abs(d-c.distance))
			}
			if best.full() || d > bound {
				spare++
			}
			if ok && d <= bound && visit(c, d) {
				if best.offer(&d); best.full() {
					bound = best.items[0]
				}
			}
		}
		// A graph search does not follow a long run of nearly equal distances to its end.
		if math.IsInf(s.horizon, 1) || s.approximate && best.full() && spare > 4*q.k+1024 {
			return
		}
	}
}

// unchanged returns the document of a version, and whether e.doc equals it.
func (e *execution) unchanged(version uint64) (hit, bool) {
	i, doc, found := e.locate(version)
	if !found {
		return hit{}, false
	}
	h := hit{view: &e.views[i], doc: doc}
	return h, h.entry().fingerprint == e.index.hash(e.doc.data)
}

// distanceTo returns the distance of the nearest vector of e.doc, if it has any. REQUIRES: the document is valid.
func (e *execution) distanceTo(q *vectorQuery) (d float64, ok bool) {
	d = math.Inf(1)
	for input, blob := range e.doc.values {
		if input == q.field.id {
			e.floats = decodeVector(&q.field.vector, e.floats, blob)
			d, ok = min(d, q.field.vector.distance(q.exact, e.floats)), true
		}
	}
	return d, ok
}

// findCandidates fills s.found with about limit candidates, by the cheapest of three methods.
func (s *vectorSearch) findCandidates(limit int) {
	v := s.vectors
	s.found, s.horizon = slices.Grow(s.found[:0], min(limit, s.passing)), math.Inf(1)
	v.mu.RLock()
	// A graph search compares about M/2 vectors for each one that it keeps, and keeps only those that pass the filter.
	effort, linked := max(limit, s.effort), v.graph.Len()
	compared := effort * v.graph.M / 2 * max(linked/s.passing, 1)
	if s.approximate = !s.scan && 2*compared < linked; !s.approximate {
		compared = linked
	}
	if each := v.graph.Dim + 512; s.passing*(lookupCost+each) < (compared+v.unlinked.Len())*each {
		v.mu.RUnlock()
		s.approximate = false
		s.lookUpAllowed(limit)
	} else {
		if s.searchSet(v.graph, limit, effort, !s.approximate); s.approximate && len(s.found) < limit {
			s.found, s.approximate = s.found[:0], false
			s.searchSet(v.graph, limit, effort, true)
		}
		s.searchSet(v.unlinked, limit, effort, true)
		v.mu.RUnlock()
	}
	slices.SortFunc(s.found, func(a, b candidate) int { return cmp.Compare(a.distance, b.distance) })
}

// admit is the filter of a search. A vector that is newer than the snapshot passes, and its document is tested once it is loaded.
func (s *vectorSearch) admit(attributes []byte) (bool, error) {
	version, at := decodeAttributes(attributes)
	if version > s.version {
		return s.Slots == nil || s.Slots.Has(at), nil
	}
	i, doc, found := s.locate(version)
	return found && s.allowed[i].has(doc), nil
}

// searchSet appends the nearest elements of a set. REQUIRES: vectors.mu.
func (s *vectorSearch) searchSet(set value.Vectors, limit, effort int, exact bool) {
	if set.Len() == 0 {
		return
	}
	c := set.Start(value.VectorQuery{Vector: s.approx, Count: limit, Effort: effort, Exact: exact, Filter: s.admit, FilterEffort: math.MaxInt})
	defer c.Close()
	for !c.Step() {
		if s.spend(1<<14) != nil {
			return
		}
	}
	matches, err := c.Matches()
	s.fail(err)
	for _, m := range matches {
		name := set.Name(m.ID())
		version, at := decodeAttributes(set.Attributes(m.ID()))
		s.found = append(s.found, candidate{bytes.Clone(name[:len(name)-ordinalBytes]), version, at, float64(m.Distance())})
	}
	if len(matches) == limit {
		s.horizon = min(s.horizon, float64(matches[limit-1].Distance()))
	}
}

// lookUpAllowed compares the vectors of the allowed documents, which is fastest for a narrow filter.
func (s *vectorSearch) lookUpAllowed(limit int) {
	v := s.vectors
	best := topList[candidate]{items: s.found, limit: limit, compare: func(a, b *candidate) int { return cmp.Compare(a.distance, b.distance) }}
	record := v.graph.Encode(nil, s.approx)
	var name []byte
	var c candidate
	for i, allowed := range s.allowed {
		for doc := range allowed.all {
			if s.spend(256) != nil {
				return
			}
			key := s.views[i].keys.at(doc)
			v.mu.RLock()
			for ordinal := 0; ordinal == 0 || s.index.def.JSON; ordinal++ {
				set, id, found := v.find(&name, key, ordinal)
				if !found {
					break
				}
				version, at := decodeAttributes(set.Attributes(id))
				c = candidate{key, version, at, float64(set.DistanceTo(id, record))}
				best.offer(&c)
			}
			v.mu.RUnlock()
		}
	}
	if s.found = best.items; best.full() {
		s.horizon = best.items[0].distance
	}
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
	e.nearest(q, allowed, func(c candidate, d float64) bool {
		m.distances[string(c.key)] = d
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
		if allowed[i] = e.views[i].live; e.request.root.kind != allNode {
			allowed[i] = e.match(e.request.root, &e.views[i], allowed[i])
		}
	}
	e.nearest(e.request.knn, allowed, func(c candidate, d float64) bool {
		h, ok := e.unchanged(c.version)
		if ok {
			h.distance, h.score = d, e.scoreOne(h)
		} else {
			h, ok = e.retest()
		}
		if ok {
			visit(h)
		}
		return ok
	})
}
