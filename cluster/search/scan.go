package search

import (
	"context"
	"runtime"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	scanStep = 32 // keys in one hold of a stripe
	// scanPoll paces a scan that waits for the end of a load or for free memory, neither of which has a signal.
	scanPoll = 20 * time.Millisecond
	// scanWeight is how much a scan queues before it waits for the workers. Writers keep the rest of a queue, but cannot starve it.
	scanWeight = maxQueueWeight / 4
	// smallDatabase is the number of keys that a command may scan or delete while it holds all stripes.
	smallDatabase = 1000
)

// tables is the number of the store's key tables.
func (n *indexer) tables() int {
	if n.clustered {
		return slot.Count
	}
	return n.deps.Store.Stripes()
}

func (n *indexer) isSmall() bool { return n.deps.Store.DBSize(0) <= smallDatabase }

// progress is 1 only while queries run at their normal speed. Linking the vectors of an HNSW field is most of a build.
func (n *indexer) progress(x *index) float64 {
	scanShare, built, linked := 1.0, x.isBuilt(), x.Linked()
	if x.HasGraphs() {
		scanShare = 0.2
	}
	switch {
	case !built:
		return min(scanShare*float64(x.scanned.Load())/float64(n.tables()), 0.99)
	case linked < 1 || x.predecessor.Load() != nil:
		return min(scanShare+(1-scanShare)*linked, 0.99)
	}
	return 1
}

// scan feeds the existing keys to new indexes. It visits the tables in a cycle, which an index joins at any table.
func (n *indexer) scan(ctx context.Context) {
	var t store.Txn
	var set *indexSet
	var pending []*index
	for table := 0; ctx.Err() == nil; table = (table + 1) % n.tables() {
		for n.deps.Loading() && sleep.For(ctx, scanPoll) {
			set, pending = nil, nil // the load needs the memory of the indexes that it has replaced
		}
		n.started.Store(true)
		if set != n.current.Load() {
			set, pending = n.follow(&t)
			n.reserve(ctx, pending)
			signal(n.graphsDue) // a load may have ended
		}
		if len(pending) == 0 {
			select {
			case <-n.changed:
			case <-ctx.Done():
			}
		} else if n.scanTable(ctx, &t, slot.Slot(table), pending) {
			pending = slices.DeleteFunc(pending, func(x *index) bool {
				done := int(x.scanned.Add(1)) >= n.tables()
				if done {
					n.markBuilt(x)
				}
				return done
			})
		}
	}
}

// follow makes the store report changes to the current indexes. It returns them, and those that need a scan.
func (n *indexer) follow(t *store.Txn) (set *indexSet, pending []*index) {
	if n.current.Load() == initialSet { // waiting for all stripes behind a script would delay unrelated writes
		return initialSet, nil
	}
	t.BeginAll(n.deps.Store, 0)
	defer t.End()
	set = n.observe(t)
	pending = slices.DeleteFunc(slices.Clone(set.all), (*index).isBuilt)
	for _, x := range pending {
		x.following.Store(true)
	}
	return set, pending
}

// scanTable reports false if the node stops or all the indexes have been retired.
func (n *indexer) scanTable(ctx context.Context, t *store.Txn, table slot.Slot, indexes []*index) bool {
	wanted := func() bool {
		return ctx.Err() == nil && slices.ContainsFunc(indexes, func(x *index) bool { return !x.isRetired() })
	}
	for pos := uint64(0); wanted(); {
		if time.Since(n.yielded) > time.Millisecond { // an event loop may share the processor
			runtime.Gosched()
			n.yielded = time.Now()
		}
		t.Begin(n.deps.Store, 0, table)
		var weight int64
		pos = t.WalkSlot(table, pos, scanStep, func(e store.Entry) { weight += n.offer(indexes, e) })
		t.End()
		n.offered = pace(ctx, indexes, n.offered+weight)
		if weight > 0 && n.outOfMemory(indexes) {
			n.settle(ctx, indexes)
		}
		for weight > 0 && n.outOfMemory(indexes) && wanted() {
			// An altered index may fit only without its predecessor.
			if !slices.ContainsFunc(indexes, n.dropPredecessor) && sleep.For(ctx, scanPoll) {
				n.stalled.Store(true)
			}
		}
		n.stalled.Store(false)
		if pos == 0 {
			return true
		}
	}
	return false
}

// pace waits for the workers once a scan has queued scanWeight. It returns the weight that it has not waited for.
func pace(ctx context.Context, indexes []*index, weight int64) int64 {
	if weight < scanWeight {
		return weight
	}
	for _, x := range indexes {
		_ = x.queue.drain(ctx) // the caller notices a retired index or the end of ctx
	}
	return 0
}

func (n *indexer) offer(indexes []*index, e store.Entry) (weight int64) {
	for _, x := range indexes {
		if accepts(x.def, e.Type()) && x.def.Covers(e.Key()) {
			t := n.put(x, e)
			t.scanned = true
			weight += x.queue.push(t)
		}
	}
	return weight
}

func (n *indexer) markBuilt(x *index) {
	x.queue.push(task{run: func() {
		if x.isBuilt() {
			return
		}
		n.flush(x)
		x.ResumeMerges()
		if x.rebuild && x.HasGraphs() {
			x.awaitsGraphs.Store(true)
			signal(n.graphsDue)
		} else {
			x.RestoreGraphs(nil)
		}
		n.supersede(x)
		close(x.built)
		n.noteGraphs(x)
	}})
}

// buildNow builds an index within a command, with or without the existing keys. REQUIRES: t holds all stripes, in database 0.
func (n *indexer) buildNow(ctx context.Context, t *store.Txn, x *index, existing bool) error {
	n.observe(t)
	t.ReportKeys()
	x.following.Store(true)
	only, weight := []*index{x}, int64(0)
	for table := 0; existing && table < n.tables(); table++ {
		t.EachInSlot(slot.Slot(table), func(e store.Entry) bool {
			weight = pace(ctx, only, weight+n.offer(only, e))
			return true
		})
	}
	n.markBuilt(x)
	return x.queue.drain(ctx)
}
