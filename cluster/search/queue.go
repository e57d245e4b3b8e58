package search

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// Writers wait from maxQueueWeight until half of it is left. It also bounds how long a query waits for earlier writes.
	maxQueueWeight = 1 << 20
	taskWeight     = 256 // in addition to its bytes
)

// task puts a document, deletes a key, or calls run. It needs no stripe.
type task struct {
	doc *ft.Document
	key []byte
	run func()

	slot    slot.Slot // of the key; 0 on a standalone server
	removed bool      // the key is gone, so it may have been evicted
	scanned bool      // the document comes from a scan
}

// writesTo reports whether the task changes a key in one of the slots. nil stands for all slots.
func (t *task) writesTo(slots *slot.Set) bool {
	return t.run == nil && (slots == nil || slots.Has(t.slot))
}

// load sums tasks.
type load struct{ weight, documentBytes, removals int64 }

func (l *load) add(t *task, sign int64) {
	l.weight += sign * t.weight()
	if t.doc != nil {
		l.documentBytes += sign * t.doc.Bytes()
	} else if t.removed {
		l.removals += sign
	}
}

func (t *task) weight() int64 {
	if t.doc != nil {
		return taskWeight + t.doc.Bytes()
	}
	return taskWeight + int64(len(t.key))
}

// indexSize leaves out the bytes that maintenance is about to free.
type indexSize struct {
	bytes, documents int64
	scanned, written int64 // see staging
	keys             int64 // of the database; 0 once the index is built
	built            bool
}

// memory is the sum over all indexes.
type memory struct {
	indexes atomic.Int64 // includes the reservations
	queued  atomic.Int64 // leaves out deletions, because an eviction must not add to the memory in use
}

// queue passes the tasks of one index to its worker, and keeps the index's share of the memory totals. The writes that a query waits
// for overtake those to other slots, but the writes to one key always keep their order.
type queue struct {
	// Immutable.
	def      *ft.Definition
	store    *store.Store
	throttle *throttle
	total    *memory
	wake     chan struct{} // capacity 1
	closed   chan struct{} // closed under mu

	average atomic.Int64 // bytes of the index for each document; written under mu
	// groupsEpoch is a Store.GroupsEpoch such that the index has all tasks from the changes of the key groups up to it.
	groupsEpoch atomic.Uint32

	mu          sync.Mutex // guards the fields below
	taken       []task     // the worker's current batch
	awaited     []task     // queries wait for these, so the worker takes them first
	tasks       []task
	load        // of all three lists
	size        indexSize
	reservation reservation
	counted     struct{ index, queued int64 } // its share of total
	overflow    *overflow                     // nil unless it is full
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// push adds a task, and returns its weight. It never waits: a full queue delays later writes before they run.
func (q *queue) push(t task) int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !isClosed(q.closed) {
		q.tasks = append(q.tasks, t)
		q.add(&t, 1)
		if t.removed {
			q.reservation.removed++
		}
		q.publishLocked()
		signal(q.wake)
	}
	return t.weight()
}

// publishLocked updates the totals and the throttle. A queued removal counts as having freed an average document, because eviction
// is faster than the worker, and would otherwise go on until no key is left.
func (q *queue) publishLocked() {
	index := q.size.bytes
	if q.removals > 0 && q.size.documents > 0 {
		index -= index / q.size.documents * min(q.removals, q.size.documents)
	}
	index += q.reservation.bytes(q.size)
	if q.size.built || q.reservation.each == 0 {
		q.average.Store(q.size.bytes / max(q.size.documents, 1))
	} else {
		q.average.Store(q.reservation.each)
	}
	q.total.indexes.Add(index - q.counted.index)
	q.total.queued.Add(q.documentBytes - q.counted.queued)
	q.counted.index, q.counted.queued = index, q.documentBytes
	if q.overflow == nil && q.weight > maxQueueWeight {
		q.overflow = q.throttle.begin(q.def)
	} else if q.overflow != nil && q.weight <= maxQueueWeight/2 {
		q.throttle.end(q.overflow)
		q.overflow = nil
	}
}

func (q *queue) reserve(r reservation) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !isClosed(q.closed) {
		r.documents += q.size.scanned - q.size.documents // the index may have some of them already
		r.written = q.size.written
		q.reservation = r
		q.publishLocked()
	}
}

func (q *queue) reserved() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.reservation.bytes(q.size)
}

// idle reports whether the queue is open, and the index has all earlier writes.
func (q *queue) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.weight == 0 && !isClosed(q.closed)
}

// drain waits for all tasks that are queued now. The caller may hold stripes.
func (q *queue) drain(ctx context.Context) error {
	if q.idle() {
		return nil
	}
	done := make(chan struct{})
	q.push(task{run: func() { close(done) }})
	return q.wait(ctx, done)
}

// awaitWrites waits for the writes to some slots that are queued now. If slots is nil, it waits for all writes, and the caller may
// hold stripes.
func (q *queue) awaitWrites(ctx context.Context, slots *slot.Set) error {
	if slots == nil || !q.regrouped() {
		return q.wait(ctx, q.expedite(slots))
	}
	var t store.Txn
	t.Begin(q.store, 0, 0) // a change of the key groups holds all stripes until it has queued its tasks
	epoch := q.store.GroupsEpoch()
	t.End()
	err := q.wait(ctx, q.expedite(nil))
	if err == nil {
		q.groupsEpoch.Store(epoch)
	}
	return err
}

// regrouped reports whether a change of the key groups may have left one key under two slots in the queue and the index.
func (q *queue) regrouped() bool { return q.groupsEpoch.Load() != q.store.GroupsEpoch() }

// expedite moves the writes to some slots ahead of the other writes. It returns a channel that is closed when the index has them, or nil
// if there are none.
func (q *queue) expedite(slots *slot.Set) <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.regrouped() { // under mu, because the groups can change at any time
		slots = nil
	}
	needed := func(t task) bool { return t.writesTo(slots) }
	if !slices.ContainsFunc(q.taken, needed) && !slices.ContainsFunc(q.awaited, needed) && !slices.ContainsFunc(q.tasks, needed) {
		return nil
	}
	overtaken := q.tasks[:0]
	for _, t := range q.tasks {
		keepsPlace := t.run != nil && len(overtaken) == 0 // so that a stream of queries cannot starve it
		if needed(t) || keepsPlace {
			q.awaited = append(q.awaited, t)
		} else {
			overtaken = append(overtaken, t)
		}
	}
	clear(q.tasks[len(overtaken):])
	q.tasks = overtaken
	done := make(chan struct{})
	marker := task{run: func() { close(done) }}
	q.awaited = append(q.awaited, marker)
	q.add(&marker, 1)
	signal(q.wake)
	return done
}

// isAwaited reports whether a query waits for the worker.
func (q *queue) isAwaited() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.awaited) > 0
}

// wait returns when done is closed, or at once if it is nil. It fails if the queue is closed.
func (q *queue) wait(ctx context.Context, done <-chan struct{}) error {
	if done == nil && !isClosed(q.closed) {
		return nil
	}
	select {
	case <-done:
		return nil
	case <-q.closed:
		return errRedefined
	case <-ctx.Done():
		return ft.ErrTimeout
	}
}

// take appends the oldest tasks to batch, up to its capacity. While a query waits, it takes only awaited tasks.
func (q *queue) take(batch []task) []task {
	q.mu.Lock()
	defer q.mu.Unlock()
	list := &q.tasks
	if len(q.awaited) > 0 {
		list = &q.awaited
	}
	n := min(len(*list), cap(batch)-len(batch))
	q.taken = append(batch, (*list)[:n]...)
	clear((*list)[:n])
	*list = (*list)[n:]
	if len(*list) == 0 {
		*list = nil
	}
	if len(q.awaited)+len(q.tasks) > 0 { // the worker must not sleep after a short batch
		signal(q.wake)
	}
	return q.taken
}

// finish releases tasks from take, and records the size that the index has after them.
func (q *queue) finish(tasks []task, size indexSize) {
	defer clear(tasks)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.taken = nil
	if !isClosed(q.closed) {
		for i := range tasks {
			q.add(&tasks[i], -1)
		}
		q.size = size
		q.publishLocked()
	}
}

// close discards the tasks. The index stops counting at once, so that a write after a flush finds the memory free.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !isClosed(q.closed) {
		close(q.closed)
		q.taken, q.awaited, q.tasks = nil, nil, nil
		q.load, q.size, q.reservation = load{}, indexSize{}, reservation{}
		q.publishLocked()
	}
}
