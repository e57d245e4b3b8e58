package ft

import (
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"math"
	"slices"
	"sort"
	"unsafe"

	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// The work of a search is counted in bytes of vectors compared. A search holds the lock of the vectors for a bounded time, so
// that a scan does not stall the writer.
const (
	lookupCost               = 2 << 10 // of finding a vector by its key
	minTurnCost, maxTurnCost = 128 << 10, 64 << 20
	lookupBatch              = 16  // see compareLookedUp
	maxGraphSteps            = 256 // of a value.VectorCursor; a longer search becomes a scan
)

// candidate is a vector of a document, with its approximate distance.
type candidate struct {
	key      []byte
	version  uint64
	slot     slot.Slot
	distance float64
}

// vectorSearch finds the nearest vectors of the allowed documents.
type vectorSearch struct {
	*execution
	*vectorQuery
	vectors *vectorIndex
	allowed []bitset // by view
	passing int      // the documents in allowed

	found       topList[candidate] // may have duplicates
	approximate bool               // the graph was used
	turnCost    int                // since the search last took vectors.mu

	// Scratch memory.
	record, name []byte
	next         candidate
	lookedUp     []uint64 // hashes of names
}

// findCandidates leaves the nearest candidates in s.found, sorted. It uses the cheapest of four methods.
func (s *vectorSearch) findCandidates(limit int) {
	v := s.vectors
	s.found = topList[candidate]{limit: limit, compare: func(a, b *candidate) int { return cmp.Compare(a.distance, b.distance) }}
	if s.k != unlimited && s.passing <= s.k+2 { // the search would load all of them in any case
		s.listAllowed()
		return
	}
	s.approx = slices.Grow(s.approx[:0], len(s.exact))[:len(s.exact)]
	for i, x := range s.exact {
		s.approx[i] = float32(x)
	}
	s.found.items, s.record = make([]candidate, 0, min(limit, minEffort)), v.graph.Encode(s.record, s.approx)
	defer sort.Sort(&s.found)
	if !s.OnLoop {
		v.mu.RLock()
	} else if !v.mu.TryRLock() {
		s.fail(ErrTimeout)
		return
	}
	defer v.mu.RUnlock()
	linked, unlinked, replaced := v.graph.Len(), v.unlinked.Len(), v.replaced

	// A graph search compares about M/2 vectors for each one that it keeps, and keeps only those that pass the filter.
	effort, each := max(limit, s.effort, minEffort), len(s.record)+512
	compared := effort * v.graph.M / 2 * max(linked/s.passing, 1)
	s.approximate = !s.scan && v.state != restoringGraph && 2*compared < linked
	if !s.approximate {
		compared = linked
	}
	if s.passing*(lookupCost+each) < (compared+unlinked)*each {
		s.approximate = false
		for i := 0; i < len(s.allowed) && s.err == nil; i++ {
			for doc := range s.allowed[i].all {
				s.lookUp(s.views[i].keys.at(doc))
			}
		}
		s.compareLookedUp()
		return
	}
	// Vectors move from unlinked to the graph, so this order misses only those that are replaced meanwhile.
	s.scanSet(v.unlinked, each)
	s.approximate = s.approximate && s.searchGraph(effort)
	if !s.approximate {
		s.scanSet(v.graph, each)
	}
	for end := v.replaced; replaced != end; replaced = replaced.next {
		s.lookUp(replaced.key)
	}
	s.compareLookedUp()
}

// listAllowed makes each allowed document a candidate, without an approximate distance.
func (s *vectorSearch) listAllowed() {
	s.found.items = make([]candidate, 0, s.passing)
	s.hold(s.passing * int(unsafe.Sizeof(candidate{})))
	for i, docs := range s.allowed {
		for doc := range docs.all {
			e := &s.views[i].docs[doc]
			s.found.items = append(s.found.items, candidate{s.views[i].keys.at(doc), e.version, e.slot, math.Inf(-1)})
		}
	}
}

// yield counts work, and lets the writer take a turn once the search has had a longer one. With short turns, a scan would wait for
// a step of Maintain after every few vectors. REQUIRES: vectors.mu, as do the methods below.
func (s *vectorSearch) yield(cost int) {
	s.turnCost += cost
	if !s.OnLoop && s.turnCost >= min(max(4*s.vectors.turnCost, minTurnCost), maxTurnCost) {
		s.vectors.mu.RUnlock()
		s.turnCost = 0
		s.vectors.mu.RLock()
	}
}

// admits is the filter of a search. A vector that is newer than the snapshot passes, and its document is tested once it is loaded.
func (s *vectorSearch) admits(attributes []byte) bool {
	version, at := decodeAttributes(attributes)
	if version > s.version {
		return s.Slots == nil || s.Slots.Has(at)
	}
	i, doc, found := s.locate(version)
	return found && s.allowed[i].has(doc)
}

// offer adds an element to s.found if it is near enough and allowed.
func (s *vectorSearch) offer(set value.Vectors, id value.VectorID, distance float32) {
	full := s.found.full()
	if full && float64(distance) >= s.found.items[0].distance || !s.admits(set.Attributes(id)) {
		return
	}
	name := set.Name(id)
	version, at := decodeAttributes(set.Attributes(id))
	s.next = candidate{append(s.next.key[:0], name[:len(name)-ordinalBytes]...), version, at, float64(distance)}
	s.found.offer(&s.next)
	if !full {
		s.hold(int(unsafe.Sizeof(s.next)) + len(name))
		s.next.key = nil
	}
}

// scanSet compares all elements. It runs backward, because a removal between two batches moves the last element to a lower ID.
func (s *vectorSearch) scanSet(set value.Vectors, each int) {
	batch := 1 + minTurnCost/each
	for end := set.Len(); end > 0 && s.spend(minTurnCost/16) == nil; end = min(end-batch, set.Len()) {
		for id := value.VectorID(max(end-batch, 0)); int(id) < end; id++ {
			s.offer(set, id, set.DistanceTo(id, s.record))
		}
		s.yield(min(batch, end) * each)
	}
}

// searchGraph reports false, and adds nothing, if the graph yields too few candidates or takes too long.
func (s *vectorSearch) searchGraph(effort int) bool {
	graph := s.vectors.graph
	if graph.Len() == 0 {
		return false
	}
	q := value.VectorQuery{Vector: s.approx, Count: s.found.limit, Effort: effort, FilterEffort: math.MaxInt}
	if s.passing != s.stored || s.vectors.deleted > 0 {
		q.Filter = func(attributes []byte) (bool, error) { return s.admits(attributes), nil }
	}
	c := graph.Start(q)
	defer c.Close()
	for steps := 0; !c.Step(); steps++ {
		if s.spend(1<<14) != nil || steps == maxGraphSteps {
			return false
		}
	}
	matches, err := c.Matches()
	s.fail(err)
	if len(matches) < q.Count {
		return false
	}
	for _, m := range matches {
		s.offer(graph, m.ID(), m.Distance())
	}
	return true
}

// lookUp queues the vectors of a key for compareLookedUp. It finds them by the hashes of their names alone: another vector with the
// same hash only becomes one more candidate, if it is allowed.
func (s *vectorSearch) lookUp(key []byte) {
	several := s.index.def.JSON
	for ordinal := 0; (ordinal == 0 || several) && s.spend(256) == nil; ordinal++ {
		s.name = binary.BigEndian.AppendUint32(append(s.name[:0], key...), uint32(ordinal))
		hash := maphash.Bytes(s.vectors.seed, s.name)
		if several && !s.vectors.names.has(hash) {
			break
		}
		s.lookedUp = append(s.lookedUp, hash)
	}
	if len(s.lookedUp) >= lookupBatch {
		s.compareLookedUp()
	}
}

// compareLookedUp takes each step for all vectors before the next, so that their cache misses overlap.
func (s *vectorSearch) compareLookedUp() {
	var room [lookupBatch]uint64
	positions := room[:0]
	for _, hash := range s.lookedUp {
		for position := range s.vectors.names.versions(hash) {
			positions = append(positions, position)
		}
	}
	for _, position := range positions {
		set, id := s.vectors.at(position)
		set.Prefetch(id)
	}
	for _, position := range positions {
		set, id := s.vectors.at(position)
		s.offer(set, id, set.DistanceTo(id, s.record))
	}
	s.yield(len(s.lookedUp) * (lookupCost + len(s.record)))
	s.lookedUp = s.lookedUp[:0]
}
