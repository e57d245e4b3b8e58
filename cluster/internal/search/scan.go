package search

import (
	"context"
	"runtime"
	"slices"
	"time"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	scanStep = 32 // keys in one hold of a stripe
	// scanPoll paces a scan that waits for the end of a load or for free memory, neither of which has a signal.
	scanPoll = 20 * time.Millisecond
	// inlineScanKeys is the largest database that a command scans while it holds all stripes.
	inlineScanKeys = 1000
)

// tables is the number of the store's key tables.
func (n *indexer) tables() int {
	if n.clustered {
		return slot.Count
	}
	return n.deps.Store.Stripes()
}

func (n *indexer) progress(x *index) float64 {
	if x.isBuilt() {
		return 1
	}
	return min(float64(x.scanned.Load())/float64(n.tables()), 0.99)
}

// scan feeds the existing keys to new indexes. It visits the tables in a cycle, which an index joins at any table.
func (n *indexer) scan(ctx context.Context) {
	var t store.Txn
	var set *indexSet
	var pending []*index
	for table := 0; ctx.Err() == nil; table = (table + 1) % n.tables() {
		for n.deps.Loading() && sleep(ctx, scanPoll) {
		}
		if n.started.Store(true); set != n.current.Load() {
			t.BeginAll(n.deps.Store, 0)
			set = n.observe(&t)
			pending = slices.DeleteFunc(slices.Clone(set.all), (*index).isBuilt)
			for _, x := range pending {
				x.following.Store(true)
			}
			t.End()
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

// scanTable reports false if the node stops or all the indexes have been retired.
func (n *indexer) scanTable(ctx context.Context, t *store.Txn, table slot.Slot, indexes []*index) bool {
	wanted := func() bool {
		return ctx.Err() == nil && slices.ContainsFunc(indexes, func(x *index) bool { return !isClosed(x.retired) })
	}
	for pos := uint64(0); wanted(); {
		if time.Since(n.yielded) > time.Millisecond { // an event loop may share the processor
			runtime.Gosched()
			n.yielded = time.Now()
		}
		t.Begin(n.deps.Store, 0, table)
		found := false
		pos = t.WalkSlot(table, pos, scanStep, func(e store.Entry) { found = n.offer(indexes, e) || found })
		t.End()
		n.queue.awaitRoom(maxQueueBytes / 8) // writers keep the rest
		for found && n.deps.OutOfMemory() && wanted() && sleep(ctx, scanPoll) {
			n.stalled.Store(true)
		}
		if n.stalled.Store(false); pos == 0 {
			return true
		}
	}
	return false
}

func (n *indexer) offer(indexes []*index, e store.Entry) (found bool) {
	for _, x := range indexes {
		if x.accepts(e.Type()) && x.def.Covers(e.Key()) {
			n.queue.push(n.put(x, e))
			found = true
		}
	}
	return found
}

func (n *indexer) markBuilt(x *index) {
	n.queue.push(task{run: func() {
		if !x.isBuilt() {
			close(x.built)
		}
	}})
}

// buildNow builds an index within a command, with or without the existing keys. REQUIRES: t holds all stripes, in database 0.
func (n *indexer) buildNow(ctx context.Context, t *store.Txn, x *index, existing bool) error {
	n.observe(t)
	t.ReportKeys()
	x.following.Store(true)
	for table := 0; existing && table < n.tables(); table++ {
		t.EachInSlot(slot.Slot(table), func(e store.Entry) bool {
			n.queue.awaitRoom(maxQueueBytes)
			n.offer([]*index{x}, e)
			return true
		})
	}
	n.markBuilt(x)
	return n.queue.drain(ctx)
}

// sleep reports false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
