package store

import (
	"slices"

	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/value"
)

// With Options.PoolObjects, an object is attached to the store's pool while a key holds it. When it loses its key it is not
// freed at once, because the command may still read it: the stripe frees it when the next object is dropped or the Txn ends.
// Reclaim frees what exceeds freeBudget.

const (
	// attachBudget bounds what SetObject copies off the Go heap, about 8 MB. Defrag moves the rest in steps, so that a very
	// large value never exists twice.
	attachBudget = 16 << 10
	// attachMaxBytes is the size above which all of the move is left to Defrag, because attachBudget would not finish it.
	attachMaxBytes = 8 << 20
	// freeBudget is the number of blocks that a command frees for one object.
	freeBudget = 4096
	// handleBytes is what an object takes in objects, objectSizes and freeObjects.
	handleBytes = 40
)

// objectSize is the memory of one or more objects.
type objectSize struct {
	blocks int64
	heap   int64 // on the Go heap
}

// used counts the Go heap one and a half times. The extra half is the room that the collector needs for garbage; without it,
// a dataset of many small objects could stay within maxmemory only by collecting almost continuously.
func (n objectSize) used() int64 { return n.blocks + n.heap + n.heap/2 }

// dyingObject is an object that is partly freed.
type dyingObject struct {
	blocks pool.Collection
	cursor uint64
	// flushed: its key was flushed, and counts as lazily freed in its place.
	flushed bool
}

// ObjectPool is the value for rdb.ReaderOptions.Pool when loading into s. It is nil without Options.PoolObjects.
func (s *Store) ObjectPool() *pool.Pool { return s.stripes[0].pool }

// pooled returns the blocks of o if the store manages them, or nil if the garbage collector does.
func (st *stripe) pooled(o value.Object) pool.Collection {
	if st.pool == nil {
		return nil
	}
	return value.Blocks(o)
}

// putObject stores o and returns its handle.
func (st *stripe) putObject(o value.Object) uint32 {
	if c := st.pooled(o); c != nil {
		if c == st.dropped { // it replaces itself
			st.dropped = nil
		}
		st.visitor.Budget = attachBudget
		if c.Owner().Bytes() > attachMaxBytes {
			st.visitor.Budget = 1
		}
		if !st.visitor.Attach(c, st.pool) {
			st.compaction.requested = true
		}
	}
	var h uint32
	if n := len(st.freeObjects); n > 0 {
		h = st.freeObjects[n-1]
		st.freeObjects = st.freeObjects[:n-1]
		st.objects[h] = o
	} else {
		h = uint32(len(st.objects))
		st.objects = append(st.objects, o)
		st.objectSizes = append(st.objectSizes, objectSize{})
	}
	st.liveObjects++
	st.listSeries(o)
	st.measure(h)
	return h
}

// measure counts what the object of a handle holds now.
func (st *stripe) measure(h uint32) {
	var n objectSize
	if o := st.objects[h]; o != nil {
		st.noteRules(o)
		n.blocks = o.MemBytes()
		if c := st.pooled(o); c != nil {
			blocks := c.Owner().Bytes()
			n = objectSize{blocks, handleBytes + n.blocks - blocks}
		}
	}
	st.objectBytes.blocks += n.blocks - st.objectSizes[h].blocks
	st.objectBytes.heap += n.heap - st.objectSizes[h].heap
	st.objectSizes[h] = n
}

// takeObject removes and returns the object of a handle, which stays attached.
func (st *stripe) takeObject(h uint32) value.Object {
	o := st.objects[h]
	st.objects[h] = nil
	st.unlistSeries(o)
	st.measure(h)
	st.liveObjects--
	if limit := st.repacking.limit; limit == 0 || int(h) < limit {
		st.freeObjects = append(st.freeObjects, h)
	}
	if st.compaction.handle == int(h) {
		st.compaction.cursor = 0 // it means nothing to the handle's next object
	}
	return o
}

// dropObject is takeObject for an object that is to be freed.
func (st *stripe) dropObject(h uint32) value.Object {
	st.freeDropped(freeBudget)
	o := st.takeObject(h)
	st.dropped = st.pooled(o)
	return o
}

// freeDropped frees about budget blocks of the object that was dropped last, if any, and returns how many it freed.
func (st *stripe) freeDropped(budget int) int {
	c := st.dropped
	if c == nil {
		return 0
	}
	st.dropped, st.visitor.Budget = nil, budget
	if cursor := st.visitor.Free(c, 0); cursor != 0 {
		st.dying = append(st.dying, dyingObject{blocks: c, cursor: cursor})
		st.dyingBytes += c.Owner().Bytes()
		st.dyingObjects.Add(1)
	}
	return budget - st.visitor.Budget
}

// freeDying frees about budget blocks of partly freed objects and returns the remaining budget.
func (st *stripe) freeDying(budget int, background bool) int {
	st.visitor.Budget = budget
	for n := len(st.dying); n > 0 && !st.visitor.Spent(); n = len(st.dying) {
		d := &st.dying[n-1]
		st.dyingBytes -= d.blocks.Owner().Bytes()
		d.cursor = st.visitor.Free(d.blocks, d.cursor)
		if d.cursor != 0 {
			st.dyingBytes += d.blocks.Owner().Bytes()
			break
		}
		if background && !d.flushed {
			st.lazyFreed.Add(1)
		}
		st.dying = slices.Delete(st.dying, n-1, n)
		st.dyingObjects.Add(-1)
	}
	return st.visitor.Budget
}

// AnyReclaimable reports whether any stripe was Reclaimable after its last transaction, or a flush is in progress.
func (s *Store) AnyReclaimable() bool { return s.totals.flushing.Load() || s.totals.unfreed.Load() > 0 }

// Reclaimable reports whether a stripe holds deleted data that Reclaim has not freed yet. That is true of every stripe until the
// transaction of a flush ends, because UsedBytes still includes the flushed data.
func (s *Store) Reclaimable(stripe int) bool {
	st := &s.stripes[stripe]
	return s.totals.flushing.Load() || st.garbageKeys.Load()+st.dyingObjects.Load() > 0
}
