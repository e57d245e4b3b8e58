package hnsw

import (
	"slices"
)

// insert links a new element, whose record is w.encoded, in all of its layers.
func (w *search) insert(id ID, effort int) {
	layer := min(w.Level(id), w.TopLevel())
	for start := w.descend(layer); layer >= 0; layer-- {
		w.explore(start, layer, max(effort, w.M))
		start = w.best[0]
		w.connect(id, layer)
	}
}

// connect chooses up to M neighbors of a new element among w.best.
func (w *search) connect(id ID, layer int) {
	degree := func() int { return len(w.Links(id, layer)) }
	// Links in different directions come first, because they keep clusters connected.
	w.skipped = w.skipped[:0]
	for _, c := range w.best {
		if degree() == w.M {
			return
		}
		if !w.linked(id, c.ID(), layer) && (w.covered(id, c, layer) || !w.tryLink(id, c, layer)) {
			w.skipped = append(w.skipped, c)
		}
	}
	for _, c := range w.skipped {
		if degree() == w.M {
			return
		}
		if !w.linked(id, c.ID(), layer) {
			w.tryLink(id, c, layer)
		}
	}
	for _, c := range w.skipped {
		if degree() >= w.M/2 {
			return
		}
		if !w.linked(id, c.ID(), layer) {
			w.splice(id, c.ID(), layer)
		}
	}
}

// covered reports whether a neighbor of id is nearer to the candidate than id is.
func (w *search) covered(id ID, candidate Match, layer int) bool {
	r := w.record(candidate.ID())
	for _, neighbor := range w.Links(id, layer) {
		if w.distance(r, w.record(neighbor)) < candidate.Distance() {
			return true
		}
	}
	return false
}

// tryLink links id to a candidate that has room, or that can give up a longer link. It never disconnects the graph: either a detour
// replaces the link that is given up, or id does.
func (w *search) tryLink(id ID, candidate Match, layer int) bool {
	to := candidate.ID()
	if len(w.Links(to, layer)) < w.Degree(layer) {
		w.link(id, to, layer)
		return true
	}
	w.ranked = w.rank(w.ranked[:0], w.record(to), w.Links(to, layer))
	longer := slices.DeleteFunc(w.ranked, func(m Match) bool { return m.Distance() <= candidate.Distance() })
	slices.Sort(longer)
	for _, m := range slices.Backward(longer) {
		other := m.ID()
		if len(w.Links(other, layer)) > w.Degree(layer)/2 && (w.shareNeighbor(to, other, layer) || w.linked(id, other, layer)) {
			w.unlink(to, other, layer)
			w.link(id, to, layer)
			return true
		}
	}
	return len(longer) > 0 && w.splice(id, to, layer)
}

// splice puts id in the middle of a link of another element. No other element gains or loses a link, and all paths remain.
func (w *search) splice(id, to ID, layer int) bool {
	if len(w.Links(id, layer))+2 > w.M {
		return false
	}
	w.ranked = w.rank(w.ranked[:0], w.encoded, w.Links(to, layer))
	slices.Sort(w.ranked)
	for _, m := range w.ranked {
		if !w.linked(id, m.ID(), layer) {
			w.unlink(to, m.ID(), layer)
			w.link(id, to, layer)
			w.link(id, m.ID(), layer)
			return true
		}
	}
	return false
}

// repairSize is the number of elements that are compared pairwise after a removal.
const repairSize = 64

// detach removes all links to an element, and repairs the graph around it.
func (w *search) detach(id ID) {
	for layer := range w.Level(id) + 1 {
		neighbors := w.Links(id, layer)
		for _, neighbor := range neighbors {
			w.removeLink(neighbor, id, layer)
		}
		for ; len(neighbors) > 1; neighbors = neighbors[min(len(neighbors), repairSize)-1:] { // overlapping, to stay connected
			w.repair(neighbors[:min(len(neighbors), repairSize)], layer)
		}
	}
}

// repair links elements that have each lost a link, nearest pairs first, and leaves them connected to each other.
func (w *search) repair(ids []ID, layer int) {
	var component [repairSize]int
	var replaced [repairSize]bool
	for i := range ids {
		component[i] = i
	}
	join := func(i, j int) {
		from, to := component[i], component[j]
		for k := 0; from != to && k < len(ids); k++ {
			if component[k] == from {
				component[k] = to
			}
		}
	}
	pairs := w.skipped[:0] // the ID of such a match encodes two indexes
	for i, a := range ids {
		w.ranked = w.rank(w.ranked[:0], w.record(a), ids[:i])
		for j, m := range w.ranked {
			if w.linked(a, m.ID(), layer) {
				join(i, j)
			} else {
				pairs = append(pairs, newMatch(ID(i*repairSize+j), m.Distance()))
			}
		}
	}
	w.skipped = pairs
	slices.Sort(pairs)
	degree := func(i int) int { return len(w.Links(ids[i], layer)) }
	// The later passes only join components, and may exceed the usual degree to do so.
	for pass, limit := range [...]int{w.Degree(layer), w.Degree(layer) + w.M/2, maxLinks} {
		for _, pair := range pairs {
			i, j := int(pair.ID()/repairSize), int(pair.ID()%repairSize)
			wanted := component[i] != component[j]
			if pass == 0 {
				wanted = !replaced[i] && !replaced[j] || min(degree(i), degree(j)) < w.Degree(layer)/2
			}
			if wanted && max(degree(i), degree(j)) < limit {
				w.link(ids[i], ids[j], layer)
				join(i, j)
				replaced[i], replaced[j] = true, true
			}
		}
	}
}
