package search

import (
	"context"
	"iter"
	"runtime"
	"slices"

	"github.com/sextantdb/sextant/cluster/internal/search/ft"
	"github.com/sextantdb/sextant/store/slot"
)

// batchTasks is how many documents the worker writes or purges between two steps of maintenance.
const batchTasks = 64

// work is the only writer of the indexes. It never takes a stripe, so the holder of one may wait for it.
func (n *indexer) work(ctx context.Context) {
	defer n.queue.close()
	var tasks []task
	var untidy []*index // in round-robin order
	listed := map[*index]bool{}
	list := func(x *index) {
		if x != nil && !listed[x] {
			listed[x], untidy = true, append(untidy, x)
		}
	}
	maintain := func() {
		if len(untidy) > 0 {
			x := untidy[0]
			untidy = slices.Delete(untidy, 0, 1)
			if delete(listed, x); x.maintain() {
				list(x)
			}
		}
		var bytes int64
		for _, x := range n.current.Load().all {
			used, reclaimable := x.Memory()
			if bytes += used - reclaimable; x.dropped.Load() != nil {
				list(x)
			}
		}
		n.bytes.Store(bytes)
		runtime.Gosched() // an event loop or a query may share the processor
	}
	for ctx.Err() == nil {
		if tasks = n.queue.take(tasks); len(tasks) == 0 {
			maintain()
		}
		for batch := range slices.Chunk(tasks, batchTasks) {
			for i := range batch {
				batch[i].perform()
				list(batch[i].index)
			}
			n.queue.finish(batch)
			maintain()
		}
		if len(untidy) == 0 {
			select {
			case <-n.queue.wake:
			case <-ctx.Done():
			}
		}
	}
	for _, x := range untidy {
		x.endPurge()
	}
}

func (t *task) perform() {
	switch x := t.index; {
	case t.run != nil:
		t.run()
	case isClosed(x.retired):
	case t.doc == nil:
		x.Delete(t.key)
	default:
		if dropped := x.dropped.Load(); dropped != nil && dropped.Has(t.doc.Slot()) { // the slot has returned
			x.endPurge()
			x.DeleteSlots(dropped)
			x.dropped.Store(nil)
		}
		x.Put(t.doc)
	}
}

// purge deletes the documents of dropped slots in steps, because a migration drops millions at once.
type purge struct {
	slots *slot.Set
	next  func() ([]byte, bool)
	stop  func()
}

func (x *index) dropSlot(s slot.Slot) {
	if x.HasSlot(s) {
		var dropped slot.Set
		if old := x.dropped.Load(); old != nil {
			dropped = *old
		}
		dropped.Add(s)
		x.dropped.Store(&dropped)
	}
}

func (x *index) endPurge() {
	if x.purge != nil {
		x.purge.stop()
		x.purge = nil
	}
}

// maintain takes one step, and reports whether more work may remain.
func (x *index) maintain() bool {
	if isClosed(x.retired) {
		x.endPurge()
		return false
	}
	dropped := x.dropped.Load()
	if dropped == nil {
		return x.Maintain()
	}
	if x.purge == nil {
		x.purge = &purge{slots: dropped}
		x.purge.next, x.purge.stop = iter.Pull(x.Keys(ft.Scope{Slots: dropped}))
	}
	for range batchTasks {
		key, more := x.purge.next()
		if !more {
			x.dropped.CompareAndSwap(x.purge.slots, nil) // otherwise more slots were dropped meanwhile
			x.endPurge()
			break
		}
		x.Delete(key)
	}
	return true
}
