package search

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/search/catalog"
	"github.com/sextantdb/sextant/cluster/internal/search/ft"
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
	retired chan struct{} // closed when it is dropped or replaced

	following atomic.Bool              // the observer feeds it; set before its scan begins
	scanned   atomic.Int32             // tables of the store
	dropped   atomic.Pointer[slot.Set] // slots whose documents await deletion, or nil; written by the worker
	purge     *purge                   // owned by the worker
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (x *index) isBuilt() bool { return isClosed(x.built) }

// indexSet is immutable.
type indexSet struct {
	catalog  catalog.Catalog
	all      []*index
	byDigest map[string]*index
}

// indexer derives the indexes from database 0. As the store's observer and in its scan, it copies a key's fields and queues them
// under the key's stripe, so the worker sees each key's versions in order.
type indexer struct {
	deps      Deps // immutable
	clustered bool // immutable after Start
	queue     queue
	changed   chan struct{} // wakes the scan; capacity 1

	mu      sync.Mutex // serializes the writers of current
	current atomic.Pointer[indexSet]

	observing bool      // guarded by all stripes
	yielded   time.Time // owned by scan
	started   atomic.Bool
	stalled   atomic.Bool // the scan waits for memory
	bytes     atomic.Int64
}

func newIndexer(d Deps) *indexer {
	n := &indexer{deps: d, changed: make(chan struct{}, 1)}
	n.queue.wake, n.queue.room.L = make(chan struct{}, 1), &n.queue.mu
	n.current.Store(&indexSet{})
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
	if len(old.all)+c.Len() == 0 {
		return
	}
	for _, def := range c.Indexes() {
		x := old.byDigest[def.Digest]
		if x == nil || empty {
			x = &index{Index: ft.NewIndex(def.Definition), def: def, built: make(chan struct{}), retired: make(chan struct{})}
			x.rebuild = empty || !n.started.Load() || n.deps.Loading()
		}
		next.all, next.byDigest[def.Digest] = append(next.all, x), x
	}
	n.current.Store(next)
	for _, x := range old.all {
		if next.byDigest[x.def.Digest] != x {
			close(x.retired)
		}
	}
	signal(n.changed)
	signal(n.queue.wake) // to count the memory
}

// observe makes the store report changes exactly while there are indexes, and returns those. REQUIRES: all stripes are held.
func (n *indexer) observe(t *store.Txn) *indexSet {
	set := n.current.Load()
	if wanted := len(set.all) > 0; wanted != n.observing {
		if n.observing = wanted; wanted {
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

func (x *index) accepts(t value.Type) bool {
	return x.def.JSON && t == value.JSON || !x.def.JSON && t == value.Hash
}

// put returns the task that indexes a key. REQUIRES: its stripe is held.
func (n *indexer) put(x *index, e store.Entry) task {
	var at slot.Slot
	if n.clustered {
		at = n.deps.Store.Slot(e.Key())
	}
	doc := new(ft.Document)
	x.def.Extract(doc, e.Key(), at, sourceOf(e, 0))
	return task{index: x, doc: doc}
}

// note queues a change. Its backpressure applies to every writer, including the replication stream and a migration.
func (n *indexer) note(db int, key []byte, e *store.Entry) {
	for _, x := range n.current.Load().all {
		if db != 0 || !x.def.Covers(key) || !x.following.Load() {
			continue
		}
		if n.queue.awaitRoom(maxQueueBytes) {
			n.queue.waits.Inc()
		}
		if e != nil && x.accepts(e.Type()) {
			n.queue.push(n.put(x, *e))
		} else {
			n.queue.push(task{index: x, key: append([]byte(nil), key...)})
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

func (n *indexer) SlotDropped(s slot.Slot) {
	all := n.current.Load().all
	n.queue.push(task{run: func() {
		for _, x := range all {
			x.dropSlot(s)
		}
	}})
}
