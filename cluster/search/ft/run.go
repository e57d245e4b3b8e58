package ft

import (
	"bytes"
	"slices"
	"sync"

	"github.com/sextantdb/sextant/resp/command/expr"
	"github.com/sextantdb/sextant/store/value"
)

// hit is a document that matches a query.
type hit struct {
	view            *view
	doc             int
	score, distance float64
}

func (h *hit) entry() *docEntry { return &h.view.docs[h.doc] }
func (h *hit) key() []byte      { return h.view.keys.at(h.doc) }

// execution is a query on one node.
type execution struct {
	snapshot
	request    *Request
	stats      *Stats
	expanded   map[string]bool // the terms that patterns have matched
	expansions map[expansion][]uint32
	ranges     map[*vectorQuery]*rangeMatches

	*scratch // nil in Stats
	paths    value.JSONQuery
}

// scratch is memory that queries reuse. The dimension of a vector and the documents of a segment bound its size.
type scratch struct {
	floats   []float64
	approx   []float32
	document []byte // for snapshot.doc
	sheet    scoreSheet
}

// keepDocument keeps the buffer of the loaded document for another query, unless it is large.
func (e *execution) keepDocument() {
	const keptBytes = 64 << 10
	if cap(e.doc.data) <= keptBytes {
		e.document = e.doc.data[:0]
	}
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// Result is one node's part of an answer.
type Result struct {
	single bool  // see Scope.Single; the rows have not entered the pipeline
	total  int   // the rows that passed the filters of the first phase
	rows   []row // the best rows of the first phase, or its partial groups
}

// Run executes a query and the first phase of its pipeline. If stats is nil, it ranks by the documents in scope.
func (x *Index) Run(r *Request, sc Scope, stats *Stats) (*Result, error) {
	e := &execution{request: r, stats: stats, ranges: map[*vectorQuery]*rangeMatches{}, scratch: scratches.Get().(*scratch)}
	defer scratches.Put(e.scratch)
	e.doc.data = e.document
	defer e.keepDocument()
	e.take(x, sc)
	if r.NeedsStats() && stats == nil {
		e.stats = e.localStats()
	}
	for _, q := range r.ranges {
		e.ranges[q] = e.findRange(q)
	}
	first := r.phases[0]
	if sc.Single && r.knn == nil {
		first = &phase{count: unlimited}
	}
	var result *Result
	limited := first.grouping == nil && first.count != unlimited
	computed := func(k sortKey) bool { return r.columns[k.column].kind == computedColumn }
	switch {
	case limited && first.count > 0 && len(first.order) == 0 && (!first.filters() || first.after != nil): // later windows need no total
		result = e.firstByKey(first)
	case limited && !first.filters() && !slices.ContainsFunc(first.order, computed):
		result = e.selectBest(first)
		c := newCollector(&e.meter, r, first)
		for i := 0; len(first.steps) > 0 && i < len(result.rows) && e.err == nil; i++ {
			before := result.rows[i].size()
			c.compute(&result.rows[i])
			e.hold(result.rows[i].size() - before)
		}
	default:
		c := e.collect(first, r.sources)
		result = &Result{total: c.total, rows: c.partial()}
	}
	if e.err != nil {
		return nil, e.err
	}
	for i := range result.rows {
		result.rows[i].hit = hit{}
	}
	result.single = sc.Single
	return result, nil
}

// collect passes the matches through a phase, with the given columns filled.
func (e *execution) collect(p *phase, columns []int) *collector {
	c := newCollector(&e.meter, e.request, p)
	var r row
	visit := func(h hit) {
		r.hit = h
		if e.outranked(c, &h) {
			c.total++
		} else if e.fill(&r, columns) {
			c.add(&r)
		}
	}
	if e.request.knn != nil {
		e.eachNeighbor(visit)
		return c
	}
	for i := range e.views {
		v := &e.views[i]
		matches := e.match(e.request.root, v, v.live)
		if p.count == 0 && len(p.steps) == 0 {
			c.total += matches.count()
		} else {
			e.eachScored(v, matches, &e.sheet, visit)
		}
		matches.release()
	}
	return c
}

// outranked reports whether a score or an indexed number shows that c would only count a hit, so that it needs no row.
func (e *execution) outranked(c *collector, h *hit) bool {
	if !c.best.full() || c.count == 0 || len(c.steps) > 0 || len(c.order) != 1 {
		return false
	}
	k, worst := c.order[0], &c.best.items[0]
	by := &e.request.columns[k.column]
	x, known := h.score, by.kind == scoreColumn
	if by.kind == indexedColumn && by.field.Type == Numeric {
		x, known = h.view.numbers[fieldColumns+by.field.id].first(h.doc)
	}
	if !known {
		return false
	}
	bound := floatOf(&worst.values[k.column])
	if k.descending {
		x, bound = -x, -bound
	}
	return x > bound || x == bound && bytes.Compare(h.key(), worst.key) > 0
}

// selectBest sorts by the sort keys alone, and loads the other columns only for the best rows. If concurrent writes have removed
// or demoted too many of those, it starts again with more. It does not run the steps of the phase.
func (e *execution) selectBest(p *phase) *Result {
	var keys []int
	for _, k := range p.order {
		keys = append(keys, k.column)
	}
	wider := *p
	for wider.steps = nil; ; wider.count = 2*wider.count + spareCandidates {
		c := e.collect(&wider, keys)
		var worst row
		complete := c.total == len(c.best.items) && e.request.knn == nil || !c.best.full() || p.count == 0
		if !complete {
			worst = row{key: c.best.items[0].key, values: slices.Clone(c.best.items[0].values)}
		}
		result, certain := &Result{total: c.total, rows: c.best.items[:0]}, 0
		for i := range c.best.items {
			r := &c.best.items[i]
			e.hold(-r.size())
			if !e.fill(r, e.request.sources) || p.delivered(r) {
				result.total--
				continue
			}
			e.hold(r.size())
			if !complete && p.compare(r, &worst) <= 0 {
				certain++
			}
			result.rows = append(result.rows, *r)
		}
		if complete && e.request.knn == nil || certain >= p.offset+p.count || complete && result.total == c.total || e.err != nil {
			return result
		}
		for i := range result.rows {
			e.hold(-result.rows[i].size())
		}
	}
}

// fill sets columns of a row from its hit. It reports false if the document had to be loaded and no longer matches.
func (e *execution) fill(r *row, columns []int) bool {
	all := e.request.columns
	r.key = r.hit.key()
	if r.values == nil {
		r.values = make([]expr.Value, len(all))
	}
	if slices.ContainsFunc(columns, func(i int) bool { return all[i].kind >= loadedColumn }) {
		ok := e.load(r.key, r.hit.entry().slot, func(src Source) { e.loadColumns(r, columns, src) })
		if ok && e.index.hash(e.doc.data) != r.hit.entry().fingerprint {
			r.hit, ok = e.retest()
		}
		if !ok {
			return false
		}
	}
	for _, i := range columns {
		if all[i].kind < loadedColumn {
			r.values[i] = e.indexedValue(&all[i], &r.hit)
		}
	}
	return true
}

// retest evaluates the query for e.doc, which has changed since the snapshot.
func (e *execution) retest() (h hit, ok bool) {
	d := e.index.def
	if !d.admits(&e.doc) {
		return h, false
	}
	for q, m := range e.ranges {
		delete(m.distances, string(e.doc.key))
		if distance, found := e.distanceTo(q); found && distance <= q.radius {
			m.distances[string(e.doc.key)] = distance
		}
	}
	s := newSegment(d)
	s.add(d, &e.doc, 0, e.index.hash(e.doc.data))
	h.view = &newPart(s).view
	matches := e.match(e.request.root, h.view, h.view.live)
	defer matches.release()
	ok = matches.has(0)
	if ok && e.request.knn != nil {
		h.distance, ok = e.distanceTo(e.request.knn)
	}
	h.score = e.scoreOne(h)
	s.open, s.terms = nil, blobs{} // a row that keeps the hit needs only its columns
	return h, ok
}
