package ft

import (
	"slices"
	"strings"
	"sync"

	"github.com/sextantdb/sextant/store/value"
)

// bitsets recycles the intermediate sets of queries.
var bitsets sync.Pool

// borrowBitset returns an empty set with the length of like. Releasing it is optional.
func borrowBitset(like bitset) bitset {
	b, ok := bitsets.Get().(*[packedDocs / 64]uint64)
	if !ok {
		b = new([packedDocs / 64]uint64)
	}
	clear(b[:len(like)])
	return b[:len(like)]
}

func (b bitset) release() {
	if b != nil {
		bitsets.Put((*[packedDocs / 64]uint64)(b[:cap(b)]))
	}
}

// match returns a borrowed set of the documents of within that match n. It may be nil if there are none.
func (e *execution) match(n *node, v *view, within bitset) (out bitset) {
	if within == nil || e.spend(len(within)) != nil {
		return nil
	}
	switch n.kind {
	case allNode, optionalNode:
		out = append(borrowBitset(nil), within...)
	case notNode:
		excluded := e.match(n.children[0], v, within)
		out = append(borrowBitset(nil), within...)
		for i, w := range excluded {
			out[i] &^= w
		}
		excluded.release()
	case andNode:
		first, _ := e.rarest(n, v)
		out = e.match(first, v, within)
		for _, child := range n.children {
			if before := out; child != first {
				out = e.match(child, v, before)
				before.release()
			}
		}
		if out != nil && (n.slop >= 0 || n.inOrder) {
			e.keepNear(n, v, out)
		}
	case orNode:
		for _, child := range n.children {
			other := e.match(child, v, within)
			if out == nil {
				out, other = other, nil
			}
			for i, w := range other {
				out[i] |= w
			}
			other.release()
		}
	case termNode, patternNode, numberNode, geoNode, rangeNode, keysNode:
		out = e.matchLeaf(n, v, within)
	}
	return out
}

// rarest returns the child of n with the lowest estimate. An intersection starts there, and seeks its matches in the others.
func (e *execution) rarest(n *node, v *view) (rarest *node, least int) {
	least = unlimited
	for i := 0; i < len(n.children) && least > 0; i++ {
		if matches := e.estimate(n.children[i], v); matches < least {
			rarest, least = n.children[i], matches
		}
	}
	return rarest, least
}

// estimate bounds the number of matches without reading postings.
func (e *execution) estimate(n *node, v *view) (matches int) {
	switch n.kind {
	case termNode:
		e.eachTerm(n, v, func(_ string, list postingList) { matches += list.entries() })
	case numberNode:
		matches = v.numbers[fieldColumns+n.field.id].cost(n.low, n.high)
	case andNode:
		_, matches = e.rarest(n, v)
	case orNode:
		for _, child := range n.children {
			matches += e.estimate(child, v)
		}
	case notNode, optionalNode, allNode, patternNode, geoNode, rangeNode, keysNode:
		matches = len(v.docs)
	}
	return matches
}

func (e *execution) matchLeaf(n *node, v *view, within bitset) (out bitset) {
	add := func(doc int) {
		if within.has(doc) {
			if out == nil {
				out = borrowBitset(within)
			}
			out.add(doc)
		}
	}
	switch n.kind {
	case termNode, patternNode:
		e.eachTerm(n, v, func(_ string, list postingList) {
			list.each(within, func(doc, at int) {
				if n.fields == nil || n.fields[e.textID(list.place(at))] {
					add(doc)
				}
			})
		})
		return out
	case numberNode:
		c := &v.numbers[fieldColumns+n.field.id]
		if cost := c.cost(n.low, n.high); c.irregular && within.exceeds(cost/seekCost) || within.exceeds(2*cost) {
			c.between(n.low, n.high, func(doc int, _ float64) { add(doc) })
			break
		}
		for doc := range within.all {
			if c.irregular && c.hasBetween(doc, n.low, n.high) ||
				!c.irregular && doc < len(c.values) && c.values[doc] >= n.low && c.values[doc] <= n.high {
				add(doc)
			}
		}
	case geoNode:
		for _, cell := range n.circle.Ranges(nil) {
			v.numbers[fieldColumns+n.field.id].between(cell.Min, cell.Max, func(doc int, hash float64) {
				if within.has(doc) && value.GeoDistance(n.circle.Center, value.GeoPointOf(hash)) <= n.circle.Radius {
					add(doc)
				}
			})
		}
	case rangeNode:
		e.ranges[n.vector].each(v, add)
	case keysNode:
		for doc := range within.all {
			if n.accept(v.keys.at(doc)) {
				add(doc)
			}
		}
	default:
		panic("ft: not a leaf")
	}
	e.untilClock -= len(v.docs)
	return out
}

func (e *execution) textID(place uint64) uint64 { return place & (1<<e.index.def.fieldBits - 1) }

// eachTerm visits the terms of a segment that a leaf matches.
func (e *execution) eachTerm(n *node, v *view, visit func(term string, list postingList)) {
	if n.kind == termNode {
		for _, term := range n.terms {
			if list := e.lookup(v, term); e.spend(64+len(list)) == nil && list != nil {
				visit(term, list)
			}
		}
		return
	}
	for _, i := range e.expand(n, v) {
		if list := e.list(v, int(i)); e.spend(64+len(list)) == nil {
			visit(string(v.terms.at(int(i))), list)
		}
	}
}

// expansion is a pattern in one segment.
type expansion struct {
	pattern *node
	view    *view
}

// expand returns the terms that a pattern matches. Statistics, matching and scoring all need them, and a pattern without a prefix
// may read the whole dictionary, so the result is kept.
func (e *execution) expand(n *node, v *view) []uint32 {
	if e.expanded == nil {
		e.expanded, e.expansions = map[string]bool{}, map[expansion][]uint32{}
	}
	terms, known := e.expansions[expansion{n, v}]
	if known {
		return terms
	}
	e.scanPattern(n, v, func(i int, term []byte) {
		terms = append(terms, uint32(i))
		if !e.expanded[string(term)] {
			e.hold(mapEntryBytes + len(term))
			e.expanded[string(term)] = true
			if len(e.expanded) > MaxExpansions {
				e.fail(errLimit("the number of terms that the patterns match", MaxExpansions))
			}
		}
	})
	if (n.accept != nil || n.edits > 0) && len(v.docs) > 1 { // the view of retest must not stay alive
		e.expansions[expansion{n, v}] = terms
		e.hold(mapEntryBytes + 4*cap(terms))
	}
	return terms
}

// scanPattern visits the terms of live documents that a pattern matches, by the cheapest method that the segment supports.
func (e *execution) scanPattern(n *node, v *view, visit func(i int, term []byte)) {
	prefix := n.terms[0]
	offer := func(i int) {
		if e.list(v, i).documents(v, 1) > 0 {
			visit(i, v.terms.at(i))
		}
	}
	accept := n.accept
	candidates, narrowed := v.trigrams.candidates(n.literal)
	switch literal := strings.TrimSuffix(n.literal, endOfTerm); {
	case n.edits > 0 && v.open == nil:
		e.walkFuzzy(v, newLevenshtein(n.word, n.edits), offer)
		return
	case n.edits > 0:
		accept = newLevenshtein(n.word, n.edits).accepts
		if pieces := fuzzyPieces(n.word, n.edits); pieces != nil {
			candidates, narrowed = v.terms.containing(pieces...), true
		}
	case v.open != nil && len(literal) > 1:
		candidates, narrowed = v.terms.containing(literal), true
	}
	if !narrowed {
		e.scanTerms(v, prefix, accept, visit)
		return
	}
	if v.open != nil {
		e.untilClock -= len(v.terms.data) / 16
	}
	for i := 0; i < len(candidates) && e.err == nil; i++ {
		term := v.terms.at(int(candidates[i]))
		if e.spend(16+len(term)) == nil && hasPrefix(term, prefix) && accept(term[len(prefix):]) {
			offer(int(candidates[i]))
		}
	}
}

// occurrences returns the sorted occurrences of the words of each child of n, as a document above 32 bits of position. The caller
// releases the bytes that it holds.
func (e *execution) occurrences(n *node, v *view, docs bitset) (children [][]int, held int) {
	for _, child := range n.children {
		var found []int
		child.eachWord(func(leaf *node) {
			e.eachTerm(leaf, v, func(_ string, list postingList) {
				before := cap(found)
				list.each(docs, func(doc, at int) {
					if place := list.place(at); leaf.fields == nil || leaf.fields[e.textID(place)] {
						found = append(found, doc<<32|int(place>>e.index.def.fieldBits))
					}
				})
				e.hold(8 * (cap(found) - before))
			})
		})
		slices.Sort(found)
		children, held = append(children, found), held+8*cap(found)
	}
	return children, held
}

// eachWithPositions visits each document with the occurrences of those children of n that it has words of.
func (e *execution) eachWithPositions(n *node, v *view, docs bitset, visit func(doc int, positions [][]int)) {
	children, held := e.occurrences(n, v, docs)
	var positions [][]int
	for doc := range docs.all {
		positions = positions[:0]
		if e.spend(len(children)) != nil {
			break
		}
		for i, found := range children {
			if end, _ := slices.BinarySearch(found, (doc+1)<<32); end > 0 {
				positions, children[i] = append(positions, found[:end]), found[end:]
			}
		}
		visit(doc, positions)
	}
	e.hold(-held)
}

// keepNear removes the documents in which the children of n are too far apart or out of order.
func (e *execution) keepNear(n *node, v *view, docs bitset) {
	e.eachWithPositions(n, v, docs, func(doc int, positions [][]int) {
		if len(positions) > 1 && !e.near(n, positions) {
			docs.remove(doc)
		}
	})
}

// near reports whether one position can be chosen from each list with at most n.slop other words among them.
func (e *execution) near(n *node, lists [][]int) bool {
	for e.spend(len(lists)) == nil {
		first, last := 0, -1
		for i := range lists {
			for n.inOrder && len(lists[i]) > 0 && lists[i][0] <= last {
				lists[i] = lists[i][1:]
			}
			if len(lists[i]) == 0 {
				return false
			}
			last = max(last, lists[i][0])
			if lists[i][0] < lists[first][0] {
				first = i
			}
		}
		if n.slop < 0 || last-lists[first][0]-(len(lists)-1) <= n.slop {
			return true
		}
		lists[first] = lists[first][1:]
	}
	return false
}
