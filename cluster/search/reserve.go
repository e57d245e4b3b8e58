package search

import (
	"context"
	"math"
	"slices"

	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// An index that is being built counts toward maxmemory with its estimated final size, so that writes cannot take its memory.

// surveyKeys is about how many keys an estimate visits. It visits at least one step of each table.
const surveyKeys = 1 << 16

// reservation is the memory that the keys which a scan has not reached yet will take in an index.
type reservation struct {
	documents, each int64 // at the time of the estimate, and the bytes of each
	removed         int64 // keys since then, which may have been evicted
	keys, written   int64 // see indexSize; at the time of the estimate
}

func (r reservation) bytes(size indexSize) int64 {
	if size.built {
		return 0
	}
	// A write that adds a document has either created its key, or updated one that the estimate includes. The store does not report
	// which, but the growth of the database bounds the created keys.
	created := max(size.keys-r.keys+r.removed, 0)
	updated := max(size.written-r.written-created, 0)
	return max(r.documents-r.removed-size.scanned-updated, 0) * r.each
}

// Reserve counts the memory of the indexes that a load has left to be built. It must precede the first write of a client.
func (s *Service) Reserve() { s.indexer.reserve(s.ctx, s.indexer.current.Load().all) }

// reserve estimates each unbuilt index once. REQUIRES: no stripe is held.
func (n *indexer) reserve(ctx context.Context, indexes []*index) {
	n.reserving.Lock()
	defer n.reserving.Unlock()
	scope := n.deps.Eviction()
	data := n.deps.Store
	mostlyBlessed := data.HasBlessedKeys() && data.UnevictableBytes(scope.Policy) > data.UsedBytes()/2
	if n.deps.MaxMemory() == 0 || scope.AllKeys() && !mostlyBlessed { // eviction makes room as an index grows
		return
	}
	// An altered index takes the memory of its predecessor if it must. An estimate for a new definition must not cause evictions.
	indexes = slices.DeleteFunc(slices.Clone(indexes), func(x *index) bool {
		return x.estimated || x.isBuilt() || x.predecessor.Load() != nil || !x.rebuild && scope.Policy != store.NoEviction
	})
	if len(indexes) == 0 {
		return
	}
	for i, s := range n.survey(ctx, indexes) {
		x := indexes[i]
		documents, bytes := s.Estimate(s.all)
		x.estimated = true
		if x.rebuild || bytes <= n.deps.Room() {
			x.promised.Store(bytes)
			x.queue.reserve(reservation{documents: documents, each: bytes / max(documents, 1), keys: n.deps.Store.DBSize(0)})
		}
	}
}

// sample describes the keys of an index. The survey owns it.
type sample struct {
	*ft.Estimator
	all   ft.Volume     // extrapolated to all keys of the finished tables
	table ft.Volume     // the visited keys of the current table
	docs  []ft.Document // those of the current step; the next step reuses their memory
}

// survey visits the same share of each table. The keys of a table are in the order of their hashes, so that is a random sample.
func (n *indexer) survey(ctx context.Context, indexes []*index) []sample {
	samples := make([]sample, len(indexes))
	for i, x := range indexes {
		samples[i].Estimator = ft.NewEstimator(x.def.Definition, len(indexes))
	}
	var t store.Txn
	var visited int
	visit := func(e store.Entry) {
		visited++
		for i, x := range indexes {
			if s := &samples[i]; accepts(x.def, e.Type()) && x.def.Covers(e.Key()) {
				last := len(s.docs)
				s.docs = slices.Grow(s.docs, 1)[:last+1]
				x.def.Extract(&s.docs[last], e.Key(), 0, sourceOf(e, 0))
			}
		}
	}
	all := n.deps.Store.DBSize(0)
	for table := 0; all > 0 && table < n.tables() && ctx.Err() == nil; table++ {
		keys := 0
		visited = 0
		for pos, more := uint64(0), true; more; more = pos != 0 && float64(visited) < math.Ceil(float64(keys)*surveyKeys/float64(all)) {
			t.Begin(n.deps.Store, 0, slot.Slot(table))
			keys = t.CountInSlot(slot.Slot(table))
			pos = t.WalkSlot(slot.Slot(table), pos, scanStep, visit)
			t.End()
			for i := 0; visited > 0 && i < len(samples); i++ {
				s := &samples[i]
				for k := range s.docs {
					s.table.Add(s.Add(&s.docs[k]), 1)
				}
				s.docs = s.docs[:0]
			}
		}
		for i := 0; visited > 0 && i < len(samples); i++ {
			s := &samples[i]
			s.all.Add(s.table, float64(max(keys, visited))/float64(visited))
			s.table = ft.Volume{}
		}
	}
	return samples
}

// outOfMemory reports whether a scan must wait. A node that refuses writes may still have the memory that is reserved for the scan.
func (n *indexer) outOfMemory(indexes []*index) bool {
	if !n.deps.OutOfMemory() {
		return false
	}
	var credit, promised int64
	for _, x := range indexes {
		credit, promised = credit+x.queue.reserved(), promised+x.promised.Load()
	}
	if promised > 0 { // writes may fill the rest of the memory, and a low estimate must not stop the build then
		credit += promised/8 + min(promised, 4<<20) + 1<<20
	}
	return credit == 0 || n.deps.Room()+credit < 0
}
