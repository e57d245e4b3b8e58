package ft

import (
	"math"
	"slices"
)

// The parameters of BM25.
const bm25K1, bm25B = 1.2, 0.75

// Stats holds the inputs of BM25 that depend on all documents. The zero value is empty.
type Stats struct {
	docs, words int
	terms       map[string]int // the documents that contain each term of the query
}

// Add adds the statistics of other slots.
func (s *Stats) Add(o *Stats) {
	if s.terms == nil {
		s.terms = map[string]int{}
	}
	s.docs, s.words = s.docs+o.docs, s.words+o.words
	for term, n := range o.terms {
		s.terms[term] += n
	}
}

// Stats returns this node's share of the statistics for a query.
func (x *Index) Stats(r *Request, sc Scope) (*Stats, error) {
	e := &execution{request: r}
	e.take(x, sc)
	s := e.localStats()
	return s, e.err
}

func (e *execution) localStats() *Stats {
	s, counted := &Stats{terms: map[string]int{}}, map[string]*view{}
	for i := range e.views {
		v := &e.views[i]
		s.docs, s.words = s.docs+v.count, s.words+v.length
		e.request.root.eachLeaf(false, func(n *node, _ bool) {
			if !e.request.scores(n) {
				return
			}
			e.eachTerm(n, v, func(term string, list postingList) {
				if counted[term] == v {
					return
				}
				s.terms[term], counted[term] = s.terms[term]+list.documents(v, unlimited), v
			})
		})
	}
	return s
}

// scores reports whether a node is a leaf that adds to the score.
func (r *Request) scores(n *node) bool { return n.text || n.tag && r.tagged }

// scoreSheet holds the scores of the matches in one segment.
type scoreSheet struct {
	docs  []int
	total []float64
	leaf  []float64 // of the leaf that is being scored
}

// eachScored visits the matches in a segment. Without ranking, a match has its document's score.
func (e *execution) eachScored(v *view, matches bitset, sheet *scoreSheet, visit func(hit)) {
	if e.request.ranked && matches != nil {
		n := matches.count()
		sheet.docs = slices.AppendSeq(slices.Grow(sheet.docs[:0], n), matches.all)
		sheet.total, sheet.leaf = append(sheet.total[:0], make([]float64, n)...), append(sheet.leaf[:0], make([]float64, n)...)
		e.addScores(sheet, e.request.root, v, matches, 1)
	}
	i := 0
	for doc := range matches.all {
		h := hit{view: v, doc: doc, score: float64(float32(e.index.def.score))}
		if e.index.def.scoreInput >= 0 { // avoids a cache miss otherwise
			h.score = float64(v.docs[doc].score)
		}
		if e.request.ranked {
			h.score *= sheet.total[i]
		}
		i++
		if e.spend(16*len(e.request.columns)+16) != nil {
			return
		}
		visit(h)
	}
}

func (e *execution) scoreOne(h hit) (score float64) {
	one := borrowBitset(h.view.live)
	defer one.release()
	one.add(h.doc)
	e.eachScored(h.view, one, &scoreSheet{}, func(h hit) { score = h.score })
	return score
}

// addScores adds the scores of n to those documents of within that match it.
func (e *execution) addScores(sheet *scoreSheet, n *node, v *view, within bitset, weight float64) {
	weight *= n.weight
	if within == nil || n.kind == notNode || e.spend(len(sheet.docs)) != nil {
		return
	}
	if n.kind == andNode && n != e.request.root {
		within = e.match(n, v, within)
		defer within.release()
	}
	for _, child := range n.children {
		e.addScores(sheet, child, v, within, weight)
	}
	if !e.request.scores(n) {
		return
	}
	// A leaf scores its best term. A sum would count a word twice, and its rounding would depend on the order of the terms.
	e.eachTerm(n, v, func(term string, list postingList) {
		containing := float64(max(e.stats.terms[term], 1))
		all := max(float64(e.stats.docs), containing)
		idf, average := math.Log(1+(all-containing+0.5)/(containing+0.5)), float64(max(e.stats.words, 1))/all
		at, frequency := 0, 0.0
		list.each(within, func(doc, entry int) {
			field := e.textID(list.place(entry))
			if n.fields != nil && !n.fields[field] {
				return
			}
			if sheet.docs[at] != doc {
				at, frequency = at+1, 0
				if sheet.docs[at] != doc {
					skipped, _ := slices.BinarySearch(sheet.docs[at:], doc)
					at += skipped
				}
			}
			switch d := e.index.def; {
			case n.tag:
				frequency = 1
			case d.noFrequencies:
				frequency = max(frequency, d.weights[field])
			default:
				frequency += d.weights[field]
			}
			saturation := float64(bm25K1 * (1 - bm25B + bm25B*float64(v.docs[doc].length)/average))
			sheet.leaf[at] = max(sheet.leaf[at], idf*frequency*(bm25K1+1)/(frequency+saturation))
		})
	})
	for i, score := range sheet.leaf {
		sheet.total[i] += float64(weight * score)
	}
	clear(sheet.leaf)
}
