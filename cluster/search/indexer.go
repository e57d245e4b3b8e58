package search

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// index is this node's part of an index.
type index struct {
	// Immutable.
	*ft.Index
	def     *catalog.Index
	rebuild bool          // it follows a load, rather than a new definition
	built   chan struct{} // closed by the worker
	rounds  chan struct{} // a semaphore for the rounds that this node gathers

	scatterPause scatterPause

	queue       queue                 // closed when the index is dropped or replaced
	predecessor atomic.Pointer[index] // see alter.go; written under indexer.mu
	following   atomic.Bool           // the observer feeds it; set before its scan begins
	scanned     atomic.Int32          // tables of the store
	staging     staging               // owned by the worker

	sinceCompaction int64 // the weight of the tasks since the last compaction; owned by the worker

	estimated bool         // guarded by indexer.reserving
	promised  atomic.Int64 // its estimate, if it follows a load or has fit into maxmemory

	// Set by the worker.
	complete     atomic.Bool // it has been built, including its graphs; later writes do not clear it
	awaitsGraphs atomic.Bool // the graph cache clears it
	unsaved      atomic.Bool // see ft.Index.Unsaved
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (x *index) isBuilt() bool   { return isClosed(x.built) }
func (x *index) isRetired() bool { return isClosed(x.queue.closed) }

// indexSet is immutable.
type indexSet struct {
	catalog  catalog.Catalog
	all      []*index
	fed      []*index // all, and their predecessors
	byDigest map[string]*index
}

// initialSet is current until the node gets its first index.
var initialSet = &indexSet{}

// indexer derives the indexes from database 0. As the store's observer and in its scan, it copies a key's fields and queues them
// under the key's stripe, so an index's worker sees each key's versions in order.
type indexer struct {
	deps      Deps // immutable
	clustered bool // immutable after Start
	stopped   <-chan struct{}
	working   chan struct{} // a semaphore for the steps of the workers
	throttle  throttle
	memory    memory
	changed   chan struct{} // wakes the scan; capacity 1
	graphsDue chan struct{} // wakes the graph cache; capacity 1
	pool      pool

	reserving sync.Mutex // serializes reserve

	mu      sync.Mutex // serializes the writers of current
	current atomic.Pointer[indexSet]

	observing bool      // guarded by all stripes
	yielded   time.Time // owned by scan
	offered   int64     // the weight of the tasks that scan has not waited for; owned by scan
	started   atomic.Bool
	stalled   atomic.Bool // the scan waits for memory
}

func newIndexer(d Deps, stopped <-chan struct{}) *indexer {
	n := &indexer{deps: d, stopped: stopped, changed: make(chan struct{}, 1), working: make(chan struct{}, max(2, runtime.GOMAXPROCS(0)/2))}
	n.graphsDue, n.pool = make(chan struct{}, 1), newPool()
	n.throttle.publish = func(b dispatch.Backlog) { d.Writes().SetBacklog(b) }
	n.current.Store(initialSet)
	return n
}

// install puts a catalog into effect, and keeps the indexes whose definition is unchanged. It takes no stripe.
func (n *indexer) install(c catalog.Catalog) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replaceLocked(c, false)
}

func (n *indexer) replaceLocked(c catalog.Catalog, empty bool) {
	old, next := n.current.Load(), &indexSet{catalog: c, byDigest: map[string]*index{}}
	if old.catalog.Empty() && c.Empty() {
		return
	}
	for _, def := range c.Indexes() {
		x := old.byDigest[def.Digest]
		if x == nil || empty {
			x = n.newIndex(def, empty || !n.started.Load() || n.deps.Loading())
			if !empty {
				x.predecessor.Store(old.predecessorFor(def.Definition))
			}
		}
		next.all, next.fed, next.byDigest[def.Digest] = append(next.all, x), append(next.fed, x), x
		if earlier := x.predecessor.Load(); earlier != nil {
			next.fed = append(next.fed, earlier)
		}
	}
	// A query that still has a retired index must notice that before the index misses a write.
	for _, x := range old.fed {
		if next.byDigest[x.def.Digest] != x && !slices.Contains(next.fed, x) {
			x.queue.close()
		}
	}
	n.current.Store(next)
	signal(n.changed)
	signal(n.graphsDue)
}

func (n *indexer) newIndex(def *catalog.Index, rebuild bool) *index {
	x := &index{Index: ft.NewIndex(def.Definition), def: def, rebuild: rebuild, built: make(chan struct{}), rounds: make(chan struct{}, maxRounds)}
	x.queue = queue{
		def: def.Definition, store: n.deps.Store, throttle: &n.throttle, total: &n.memory, wake: make(chan struct{}, 1), closed: make(chan struct{}),
	}
	x.StartBuild(n.pool)
	go n.work(x) // it does not use the store, so the node need not wait for it
	return x
}

// observe makes the store report changes exactly while there are indexes, and returns those. REQUIRES: all stripes are held.
func (n *indexer) observe(t *store.Txn) *indexSet {
	set := n.current.Load()
	if wanted := len(set.all) > 0; wanted != n.observing {
		n.observing = wanted
		if wanted {
			t.Observe(n)
		} else {
			t.Observe(nil)
		}
	}
	return set
}

// sourceOf returns a key's value with the hash fields that exist at now, or with all if now is 0.
func sourceOf(e store.Entry, now int64) ft.Source {
	src := ft.Source{Type: e.Type()}
	if at := e.ExpireAt(); at != store.NoExpire {
		src.ExpiresAt = at
	}
	switch src.Type {
	case value.Hash:
		encoding, payload, object := e.Content()
		src.Hash = value.HashOf(encoding, payload, object, now)
	case value.JSON:
		v := e.Value()
		src.JSON = v.JSONRoot()
	}
	return src
}

func accepts(def *catalog.Index, t value.Type) bool {
	return def.JSON && t == value.JSON || !def.JSON && t == value.Hash
}

// slotOf returns the slot under which the indexes keep a key. REQUIRES: its stripe is held.
func (n *indexer) slotOf(key []byte) slot.Slot {
	if !n.clustered {
		return 0
	}
	return n.deps.Store.Slot(key)
}

// put returns the task that indexes a key. REQUIRES: its stripe is held.
func (n *indexer) put(x *index, e store.Entry) task {
	t := task{doc: new(ft.Document), slot: n.slotOf(e.Key())}
	x.def.Extract(t.doc, e.Key(), t.slot, sourceOf(e, 0))
	return t
}

func (n *indexer) note(db int, key []byte, e *store.Entry) {
	for _, x := range n.current.Load().fed {
		if db != 0 || !x.def.Covers(key) || !x.following.Load() {
			continue
		}
		if e != nil && accepts(x.def, e.Type()) {
			x.queue.push(n.put(x, *e))
		} else {
			x.queue.push(task{key: append([]byte(nil), key...), slot: n.slotOf(key), removed: e == nil})
		}
	}
}

func (n *indexer) KeyChanged(db int, e store.Entry) { n.note(db, e.Key(), &e) }
func (n *indexer) KeyRemoved(db int, key []byte)    { n.note(db, key, nil) }
func (n *indexer) Swapped(a, b int)                 { n.Flushed(min(a, b)) }

// SlotsHidden changes no index, because each query names its slots.
func (n *indexer) SlotsHidden(slot.Set) {}

func (n *indexer) Flushed(db int) {
	if db == 0 {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.replaceLocked(n.current.Load().catalog, true)
	}
}
