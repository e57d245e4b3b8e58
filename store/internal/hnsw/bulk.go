package hnsw

import "slices"

// This file lets a search index build its graph on several goroutines, or from saved links.

// Candidates does the search that AddRecord would do, and returns the matches in each layer. It reuses the memory of dst. It does
// not change the set, so calls may run concurrently. REQUIRES: the set is not empty.
func (s *Set) Candidates(dst [][]Match, name, encoded []byte, effort int) [][]Match {
	w := s.newSearch()
	defer w.release()
	w.encoded = append(w.encoded[:0], encoded...)
	layer := min(s.levelFor(name), s.TopLevel())
	dst = slices.Grow(dst[:0], layer+1)[:layer+1]
	for start := w.descend(layer); layer >= 0; layer-- {
		w.explore(start, layer, max(effort, s.M))
		start, dst[layer] = w.best[0], append(dst[layer][:0], w.best...)
	}
	return dst
}

// AddAmong adds an element with the result of Candidates. The elements from the ID since on are candidates too.
// REQUIRES: the name is new, and the set has only gained those elements since the call of Candidates.
func (s *Set) AddAmong(name, encoded, attributes []byte, candidates [][]Match, since ID) {
	id := s.appendNode(name, attributes, s.levelFor(name), s.M)
	copy(s.editRecord(id), encoded)
	w := s.newSearch()
	defer w.release()
	w.encoded = append(w.encoded[:0], encoded...)
	for layer := s.Level(id); layer >= 0; layer-- {
		w.best = w.best[:0]
		if layer < len(candidates) {
			w.best = append(w.best, candidates[layer]...)
		}
		for other := since; other < id; other++ {
			if s.Level(other) >= layer {
				m := newMatch(other, s.distance(encoded, s.record(other)))
				at, _ := slices.BinarySearch(w.best, m)
				if at < max(len(w.best), s.M) {
					w.best = slices.Insert(w.best, at, m)
				}
			}
		}
		w.connect(id, layer)
	}
	s.offerEntry(id)
}

// AddLinked adds an element with its links to earlier elements in each layer. Like Append, it ignores impossible links.
// REQUIRES: the name is new, and there are 1 to MaxLevel+1 layers.
func (s *Set) AddLinked(name, encoded, attributes []byte, links [][]ID) {
	id := s.appendNode(name, attributes, len(links)-1, max(len(links[0])+1, s.M))
	copy(s.editRecord(id), encoded)
	s.linkToEarlier(id, links)
}

// Rename changes the name of an element, and keeps its level. REQUIRES: the name is new.
func (s *Set) Rename(id ID, name []byte) {
	s.removeName(id)
	label := s.newLabel(name, s.Attributes(id))
	s.freeLabel(id)
	s.editNode(id).label = label
	s.insertName(id)
}
