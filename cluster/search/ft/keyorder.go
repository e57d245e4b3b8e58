package ft

import (
	"bytes"
	"container/heap"
	"slices"
	"sort"
)

// orderByKey returns the documents of s, which pack has made from inputs, in the order of their keys.
func orderByKey(s *segment, inputs []packInput) (order []uint16) {
	compare := func(a, b uint16) int { return bytes.Compare(s.keys.at(int(a)), s.keys.at(int(b))) }
	for _, in := range inputs {
		run := make([]uint16, 0, in.count)
		if in.open != nil {
			for doc := range in.live.all {
				run = append(run, in.renumbered[doc])
			}
			slices.SortFunc(run, compare)
		}
		for _, doc := range in.byKey {
			if in.live.has(int(doc)) {
				run = append(run, in.renumbered[doc])
			}
		}
		merged := make([]uint16, 0, len(order)+len(run))
		for len(order) > 0 && len(run) > 0 {
			if compare(order[0], run[0]) < 0 {
				merged, order = append(merged, order[0]), order[1:]
			} else {
				merged, run = append(merged, run[0]), run[1:]
			}
		}
		order = append(append(merged, order...), run...)
	}
	return order
}

// keyRun yields the matches in one view in the order of their keys.
type keyRun struct {
	view    *view
	matches bitset
	docs    []uint16 // not empty; the first is the next match
	sorted  bool     // otherwise docs is a heap of matches, with the least key first
}

func (r *keyRun) key(i int) []byte { return r.view.keys.at(int(r.docs[i])) }

// newKeyRun returns the matches whose keys follow that of after, which may be nil.
func newKeyRun(v *view, matches bitset, after *row) keyRun {
	r := keyRun{view: v, matches: matches, docs: v.byKey, sorted: v.open == nil && matches.exceeds(len(v.docs)/256)}
	if r.sorted {
		if after != nil {
			r.docs = r.docs[sort.Search(len(r.docs), func(i int) bool { return bytes.Compare(r.key(i), after.key) > 0 }):]
		}
		r.skipOthers()
		return r
	}
	r.docs = make([]uint16, 0, matches.count())
	for doc := range matches.all {
		if after == nil || bytes.Compare(v.keys.at(doc), after.key) > 0 {
			r.docs = append(r.docs, uint16(doc))
		}
	}
	for i := len(r.docs)/2 - 1; i >= 0; i-- {
		r.sink(i)
	}
	return r
}

func (r *keyRun) skipOthers() {
	for len(r.docs) > 0 && !r.matches.has(int(r.docs[0])) {
		r.docs = r.docs[1:]
	}
}

func (r *keyRun) sink(i int) {
	for child := 2*i + 1; child < len(r.docs); i, child = child, 2*child+1 {
		if child+1 < len(r.docs) && bytes.Compare(r.key(child+1), r.key(child)) < 0 {
			child++
		}
		if bytes.Compare(r.key(i), r.key(child)) < 0 {
			return
		}
		r.docs[i], r.docs[child] = r.docs[child], r.docs[i]
	}
}

// advance drops the first match. It may leave docs empty.
func (r *keyRun) advance() {
	if r.sorted {
		r.docs = r.docs[1:]
		r.skipOthers()
		return
	}
	last := len(r.docs) - 1
	r.docs[0], r.docs = r.docs[last], r.docs[:last]
	r.sink(0)
}

// keyRuns is a heap of the runs that have matches left.
type keyRuns []keyRun

func (h keyRuns) Len() int           { return len(h) }
func (h keyRuns) Less(i, j int) bool { return bytes.Compare(h[i].key(0), h[j].key(0)) < 0 }
func (h keyRuns) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *keyRuns) Push(run any)      { *h = append(*h, run.(keyRun)) }

func (h *keyRuns) Pop() any {
	*h = (*h)[:len(*h)-1]
	return nil
}

// firstByKey runs an unsorted phase, and loads documents only until it has the phase's rows. The total counts the later matches
// without filtering them.
func (e *execution) firstByKey(p *phase) *Result {
	c, runs, total := newCollector(&e.meter, e.request, p), make(keyRuns, 0, len(e.views)), 0
	matched := make([]bitset, len(e.views))
	for i := range e.views {
		v := &e.views[i]
		matched[i] = e.match(e.request.root, v, v.live)
		total += matched[i].count()
		if run := newKeyRun(v, matched[i], p.after); len(run.docs) > 0 {
			runs = append(runs, run)
		}
	}
	scored := slices.ContainsFunc(e.request.columns, func(c column) bool { return c.kind == scoreColumn })
	var r row
	for heap.Init(&runs); len(runs) > 0 && !c.best.full() && e.spend(16*len(e.request.columns)+64) == nil; {
		run := &runs[0]
		r.hit = (hit{view: run.view, doc: int(run.docs[0])})
		if scored {
			r.hit.score = e.scoreOne(r.hit)
		}
		if e.fill(&r, e.request.sources) {
			c.add(&r)
		} else {
			total--
		}
		run.advance()
		if len(run.docs) == 0 {
			heap.Pop(&runs)
		} else {
			heap.Fix(&runs, 0)
		}
	}
	for _, matches := range matched {
		matches.release()
	}
	return &Result{total: total, rows: c.best.items}
}
