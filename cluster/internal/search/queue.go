package search

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/internal/search/ft"
	"github.com/sextantdb/sextant/store/stat"
)

const (
	maxQueueBytes = 1 << 20 // also bounds how long a query waits for earlier writes
	taskBytes     = 56
)

// task puts a document, deletes a key, or calls run. It needs no stripe.
type task struct {
	index *index
	doc   *ft.Document
	key   []byte
	run   func()
}

func (t *task) size() (all, document int64) {
	if t.doc != nil {
		document = t.doc.Bytes()
	}
	return taskBytes + int64(len(t.key)) + document, document
}

// queue passes tasks to the worker in order.
type queue struct {
	wake chan struct{} // capacity 1
	// documentBytes leaves out deletions, because an eviction must not add to the memory in use.
	documentBytes atomic.Int64
	waits         stat.Counter

	mu     sync.Mutex // guards the fields below
	room   sync.Cond
	tasks  []task
	bytes  int64 // includes the tasks that the worker has taken and not finished
	closed bool
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// push adds a task regardless of the bound.
func (q *queue) push(t task) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		all, document := t.size()
		q.tasks, q.bytes = append(q.tasks, t), q.bytes+all
		q.documentBytes.Add(document)
		signal(q.wake)
	}
}

// awaitRoom waits until at most limit bytes are queued. The caller may hold stripes.
func (q *queue) awaitRoom(limit int64) (waited bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for ; q.bytes > limit && !q.closed; waited = true {
		q.room.Wait()
	}
	return waited
}

// drain waits for the tasks that are queued now. The caller may hold stripes.
func (q *queue) drain(ctx context.Context) error {
	q.mu.Lock()
	idle := q.bytes == 0 && !q.closed
	q.mu.Unlock()
	if idle {
		return nil
	}
	done := make(chan struct{})
	q.push(task{run: func() { close(done) }})
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ft.ErrTimeout
	}
}

// take returns the queued tasks, and reuses an earlier result.
func (q *queue) take(spare []task) (tasks []task) {
	q.mu.Lock()
	defer q.mu.Unlock()
	tasks, q.tasks = q.tasks, spare[:0]
	return tasks
}

func (q *queue) finish(tasks []task) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range tasks {
		all, document := tasks[i].size()
		q.bytes -= all
		q.documentBytes.Add(-document)
	}
	clear(tasks)
	q.room.Broadcast()
}

func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.room.Broadcast()
}
