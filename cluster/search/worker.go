package search

import (
	"runtime"

	"github.com/sextantdb/sextant/cluster/search/ft"
)

// batchTasks is how many documents the worker writes or purges between two steps of maintenance.
const batchTasks = 64

// compactionWeight is the weight of the tasks between two compactions of a busy worker. A query that waits for a full queue therefore
// waits for about two.
const compactionWeight = maxQueueWeight / 2

// work is the only writer of an index. It never takes a stripe, so the holder of one may wait for it.
func (n *indexer) work(x *index) {
	const supersedeEvery = 64 // steps
	defer x.queue.close()
	batch := make([]task, 0, batchTasks)
	for step := 0; !x.isRetired() && !isClosed(n.stopped); step++ {
		n.working <- struct{}{}
		batch = x.queue.take(batch[:0])
		for i := range batch {
			n.perform(x, batch[i])
			x.sinceCompaction += batch[i].weight()
		}
		x.queue.finish(batch, n.sizeOf(x))
		more := x.maintain(len(batch) > 0)
		x.queue.finish(nil, n.sizeOf(x))
		<-n.working
		n.noteGraphs(x)
		if x.isBuilt() && (!more || step%supersedeEvery == 0) {
			n.supersede(x)
		}
		if more || len(batch) == batchTasks {
			runtime.Gosched() // an event loop or a query may share the processor
			continue
		}
		select {
		case <-x.queue.wake:
		case <-x.queue.closed:
		case <-n.stopped:
		}
	}
}

func (n *indexer) sizeOf(x *index) indexSize {
	used, reclaimable := x.Memory()
	size := indexSize{
		bytes: used - reclaimable + x.staging.weight, documents: int64(x.Len()),
		scanned: x.staging.scanned, written: x.staging.written, built: x.isBuilt(),
	}
	if !size.built {
		size.keys = n.deps.Store.DBSize(0)
	}
	return size
}

// noteGraphs publishes the state of the vectors after a step of the worker.
func (n *indexer) noteGraphs(x *index) {
	if x.isBuilt() && !x.BuildsGraphs() {
		x.complete.Store(true)
	}
	if due := x.Unsaved(); x.unsaved.Swap(due) != due && due {
		signal(n.graphsDue)
	}
}

func (n *indexer) perform(x *index, t task) {
	switch {
	case t.run != nil:
		t.run()
	case t.doc == nil:
		x.Delete(t.key)
		if len(x.staging.tasks) > 0 { // a staged document may have the key
			doc := new(ft.Document)
			x.def.Extract(doc, t.key, 0, ft.Source{})
			n.stage(x, task{doc: doc})
		}
	default:
		if x.isBuilt() {
			x.Put(t.doc)
		} else {
			n.stage(x, t)
		}
	}
}

// maintain takes one step, and reports whether more work may remain. The step is short while tasks keep arriving, and links no
// vectors while a query waits.
func (x *index) maintain(busy bool) bool {
	awaited := x.queue.isAwaited()
	if !busy && !awaited {
		x.sinceCompaction = 0
		return x.Maintain()
	}
	if x.sinceCompaction >= compactionWeight {
		x.sinceCompaction = 0
		x.Compact()
	}
	return awaited || x.MaintainBriefly()
}
