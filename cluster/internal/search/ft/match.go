package ft

import (
	"slices"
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
		out = e.match(n.children[0], v, within)
		for _, child := range n.children[1:] {
			before := out
			out = e.match(child, v, before)
			before.release()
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
			for doc, place := range list.all {
				if within.has(doc) && (n.fields == nil || n.fields[e.textID(place)]) {
					add(doc)
				}
			}
		})
		return out
	case numberNode:
		c := &v.numbers[fieldColumns+n.field.id]
		if c.irregular || c.order != nil && 2*len(c.span(n.low, n.high)) <= within.count() {
			c.between(n.low, n.high, func(doc int, _ float64) { add(doc) })
			break
		}
		for doc := range within.all {
			if doc < len(c.values) && c.values[doc] >= n.low && c.values[doc] <= n.high {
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
	if e.expanded == nil {
		e.expanded = map[string]bool{}
	}
	e.scanTerms(v, n.terms[0], n.accept, func(term string, list postingList) {
		if !e.expanded[term] {
			e.hold(mapEntryBytes + len(term))
			if e.expanded[term] = true; len(e.expanded) > MaxExpansions {
				e.fail(errLimit("the number of terms that the patterns match", MaxExpansions))
			}
		}
		if e.spend(len(list)) == nil {
			visit(term, list)
		}
	})
}

// keepNear removes the documents in which the children of n are too far apart or out of order.
func (e *execution) keepNear(n *node, v *view, docs bitset) {
	var children [][]int // the occurrences of each: the document above 32 bits of position
	held := 0
	for _, child := range n.children {
		var found []int
		child.eachWord(func(leaf *node) {
			e.eachTerm(leaf, v, func(_ string, list postingList) {
				before := cap(found)
				for doc, place := range list.all {
					if docs.has(doc) && (leaf.fields == nil || leaf.fields[e.textID(place)]) {
						found = append(found, doc<<32|int(place>>e.index.def.fieldBits))
					}
				}
				e.hold(8 * (cap(found) - before))
			})
		})
		slices.Sort(found)
		children, held = append(children, found), held+8*cap(found)
	}
	var positions [][]int
	for doc := range docs.all {
		if positions = positions[:0]; e.spend(len(children)) != nil {
			break
		}
		for i, found := range children {
			if end, _ := slices.BinarySearch(found, (doc+1)<<32); end > 0 {
				positions, children[i] = append(positions, found[:end]), found[end:]
			}
		}
		if len(positions) > 1 && !e.near(n, positions) {
			docs.remove(doc)
		}
	}
	e.hold(-held)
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
			if last = max(last, lists[i][0]); lists[i][0] < lists[first][0] {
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
