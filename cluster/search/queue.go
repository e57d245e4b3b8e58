package search

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/search/ft"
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

	removed bool // the key is gone, so it may have been evicted
	scanned bool // the document comes from a scan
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

// queue passes the tasks of one index to its worker in order, and keeps the index's share of the memory totals.
type queue struct {
	// Immutable.
	def      *ft.Definition
	throttle *throttle
	total    *memory
	wake     chan struct{} // capacity 1
	closed   chan struct{} // closed under mu

	average atomic.Int64 // bytes of the index for each document; written under mu

	mu          sync.Mutex // guards the fields below
	tasks       []task
	load        // includes the tasks that the worker has taken and not finished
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

// drain waits for the tasks that are queued now. The caller may hold stripes.
func (q *queue) drain(ctx context.Context) error {
	if q.idle() {
		return nil
	}
	done := make(chan struct{})
	q.push(task{run: func() { close(done) }})
	select {
	case <-done:
		return nil
	case <-q.closed:
		return errRedefined
	case <-ctx.Done():
		return ft.ErrTimeout
	}
}

// take appends the oldest tasks to batch, up to its capacity.
func (q *queue) take(batch []task) []task {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := min(len(q.tasks), cap(batch)-len(batch))
	batch = append(batch, q.tasks[:n]...)
	clear(q.tasks[:n])
	q.tasks = q.tasks[n:]
	if len(q.tasks) == 0 {
		q.tasks = nil
	}
	return batch
}

// finish releases tasks from take, and records the size that the index has after them.
func (q *queue) finish(tasks []task, size indexSize) {
	defer clear(tasks)
	q.mu.Lock()
	defer q.mu.Unlock()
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
		q.tasks, q.load, q.size, q.reservation = nil, load{}, indexSize{}, reservation{}
		q.publishLocked()
	}
}
