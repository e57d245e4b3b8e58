package ft

import (
	"math"
	"slices"
)

// scorer is a formula for the score of a document.
type scorer uint8

const (
	bm25 scorer = iota
	docScore
	tfidfByPeak
	tfidfByLength
	disMax
)

var scorers = map[string]scorer{
	"BM25STD": bm25, "BM25": bm25, "DOCSCORE": docScore, "TFIDF": tfidfByPeak, "TFIDF.DOCNORM": tfidfByLength, "DISMAX": disMax,
}

// The parameters of BM25.
const bm25K1, bm25B = 1.2, 0.75

// Stats holds the inputs of a score that depend on all documents. The zero value is empty.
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
		if s := e.request.scorer; s == tfidfByPeak || s == tfidfByLength {
			e.normalize(sheet, v, matches)
		}
	}
	i := 0
	for doc := range matches.all {
		h := hit{view: v, doc: doc, score: float64(float32(e.index.def.score))}
		if e.index.def.scoreInput >= 0 { // avoids a cache miss otherwise
			h.score = float64(v.docs[doc].score)
		}
		if e.request.ranked && e.request.scorer == disMax {
			h.score = sheet.total[i]
		} else if e.request.ranked {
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
	if n.kind == orNode && e.request.scorer == disMax {
		e.addBestChild(sheet, n, v, within, weight)
		return
	}
	for _, child := range n.children {
		e.addScores(sheet, child, v, within, weight)
	}
	if !e.request.scores(n) {
		return
	}
	e.scoreLeaf(sheet, n, v, within)
	for i, score := range sheet.leaf {
		sheet.total[i] += float64(weight * score)
	}
	clear(sheet.leaf)
}

// addBestChild adds the highest score among the children of a union.
func (e *execution) addBestChild(sheet *scoreSheet, n *node, v *view, within bitset, weight float64) {
	docs := len(sheet.docs)
	best, child := make([]float64, docs), &scoreSheet{docs: sheet.docs, total: make([]float64, docs), leaf: sheet.leaf}
	e.hold(16 * docs)
	defer e.hold(-16 * docs)
	for i := 0; i < len(n.children) && e.err == nil; i++ {
		clear(child.total)
		e.addScores(child, n.children[i], v, within, weight)
		for at, score := range child.total {
			best[at] = max(best[at], score)
		}
	}
	for at, score := range best {
		sheet.total[at] += score
	}
}

// scoreLeaf fills sheet.leaf. TF-IDF adds up the terms of a leaf, as in RediSearch, so that a word counts again by its stem. The other
// scorers take the best term.
func (e *execution) scoreLeaf(sheet *scoreSheet, n *node, v *view, within bitset) {
	d, formula, least := e.index.def, e.request.scorer, e.leastDocuments(n)
	e.eachTerm(n, v, func(term string, list postingList) {
		idf, average := e.rarity(term, least)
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
			before := frequency
			if n.tag {
				frequency = 1
			} else {
				frequency = d.withOccurrence(frequency, field)
			}
			switch formula {
			case bm25:
				saturation := float64(bm25K1 * (1 - bm25B + bm25B*float64(v.docs[doc].length)/average))
				sheet.leaf[at] = max(sheet.leaf[at], idf*frequency*(bm25K1+1)/(frequency+saturation))
			case tfidfByPeak, tfidfByLength: // short summands keep the sum exact, so that the order of the terms does not matter
				sheet.leaf[at] += float64(idf * float64(float32(frequency-before)))
			case disMax, docScore:
				sheet.leaf[at] = max(sheet.leaf[at], frequency)
			}
		})
	})
}

// withOccurrence returns a term's frequency after one more occurrence in a text field.
func (d *Definition) withOccurrence(frequency float64, textID uint64) float64 {
	if d.noFrequencies {
		return max(frequency, d.weights[textID])
	}
	return frequency + d.weights[textID]
}

// leastDocuments returns the number of documents that each term of a leaf counts as having at least. A rare synonym would otherwise
// outrank the word that the user has typed.
func (e *execution) leastDocuments(n *node) int {
	least := 1
	for i := 0; n.blended && e.request.NeedsStats() && i < len(n.terms); i++ {
		least = max(least, e.stats.terms[n.terms[i]])
	}
	return least
}

// rarity returns the inverse document frequency of a term, and the mean length of the documents.
func (e *execution) rarity(term string, least int) (idf, average float64) {
	if !e.request.NeedsStats() {
		return 1, 0
	}
	containing := float64(max(e.stats.terms[term], least))
	all := max(float64(e.stats.docs), containing)
	if e.request.scorer != bm25 {
		return math.Logb(1 + all/containing), 0
	}
	return math.Log(1 + (all-containing+0.5)/(containing+0.5)), float64(max(e.stats.words, 1)) / all
}

// normalize divides the sums of TF-IDF by each document's norm, and by the distance between the words of the query.
func (e *execution) normalize(sheet *scoreSheet, v *view, matches bitset) {
	norms := e.normsOf(v)
	for i, doc := range sheet.docs {
		divisor := norms[doc].peak
		if e.request.scorer == tfidfByLength {
			divisor = norms[doc].length
		}
		if divisor > 0 { // a document without words can score by a tag
			sheet.total[i] /= float64(divisor)
		}
	}
	if n := e.request.root.joiningWords(); n != nil {
		i := 0
		e.eachWithPositions(n, v, matches, func(_ int, positions [][]int) {
			sheet.total[i] /= spread(positions)
			i++
		})
	}
}

// joiningWords returns the highest node that has several children with words, or nil.
func (n *node) joiningWords() *node {
	var only *node
	for i := 0; n.kind != notNode && i < len(n.children); i++ {
		hasWords := false
		n.children[i].eachWord(func(*node) { hasWords = true })
		if hasWords && only != nil {
			return n
		} else if hasWords {
			only = n.children[i]
		}
	}
	if only == nil {
		return nil
	}
	return only.joiningWords()
}

// spread is the root of the sum of the squares of the least distances between neighboring lists, rounded down. It is at least 1.
func spread(lists [][]int) float64 {
	sum := 0.0
	for i := 1; i < len(lists); i++ {
		least := unlimited
		for a, b := lists[i-1], lists[i]; len(a) > 0 && len(b) > 0; {
			least = min(least, max(a[0]-b[0], b[0]-a[0]))
			if a[0] < b[0] {
				a = a[1:]
			} else {
				b = b[1:]
			}
		}
		sum += float64(least * least)
	}
	return max(math.Floor(math.Sqrt(sum)), 1)
}
