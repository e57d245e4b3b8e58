package search

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/internal/search/ft"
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
}

func (t *task) size() (weight, document int64) {
	if t.doc != nil {
		document = t.doc.Bytes()
	}
	return taskWeight + int64(len(t.key)) + document, document
}

// memory is the sum over all indexes.
type memory struct {
	indexes atomic.Int64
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

	mu             sync.Mutex // guards the fields below
	tasks          []task
	weight, queued int64 // include the tasks that the worker has taken and not finished
	indexBytes     int64
	overflow       *overflow // nil unless it is full
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// push adds a task, and returns its weight. It never waits: a full queue delays later writes before they run.
func (q *queue) push(t task) int64 {
	weight, document := t.size()
	q.mu.Lock()
	defer q.mu.Unlock()
	if !isClosed(q.closed) {
		q.tasks = append(q.tasks, t)
		q.addLocked(weight, document)
		signal(q.wake)
	}
	return weight
}

func (q *queue) addLocked(weight, document int64) {
	q.weight, q.queued = q.weight+weight, q.queued+document
	q.total.queued.Add(document)
	if q.overflow == nil && q.weight > maxQueueWeight {
		q.overflow = q.throttle.begin(q.def)
	} else if q.overflow != nil && q.weight <= maxQueueWeight/2 {
		q.throttle.end(q.overflow)
		q.overflow = nil
	}
}

// drain waits for the tasks that are queued now. The caller may hold stripes.
func (q *queue) drain(ctx context.Context) error {
	q.mu.Lock()
	idle := q.weight == 0 && !isClosed(q.closed)
	q.mu.Unlock()
	if idle {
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
	if q.tasks = q.tasks[n:]; len(q.tasks) == 0 {
		q.tasks = nil
	}
	return batch
}

// finish releases tasks from take, and records the size that the index has after them.
func (q *queue) finish(tasks []task, indexBytes int64) {
	var weights, documents int64
	for i := range tasks {
		weight, document := tasks[i].size()
		weights, documents = weights+weight, documents+document
	}
	clear(tasks)
	q.mu.Lock()
	defer q.mu.Unlock()
	if !isClosed(q.closed) {
		q.addLocked(-weights, -documents)
		q.total.indexes.Add(indexBytes - q.indexBytes)
		q.indexBytes = indexBytes
	}
}

// close discards the tasks. The index stops counting at once, so that a write after a flush finds the memory free.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !isClosed(q.closed) {
		close(q.closed)
		q.tasks = nil
		q.addLocked(-q.weight, -q.queued)
		q.total.indexes.Add(-q.indexBytes)
	}
}
