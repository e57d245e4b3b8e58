package logging

import (
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap/zapcore"
)

const (
	// queueBytes bounds the lines waiting for one destination.
	queueBytes = 4 << 20
	// lineOverhead is charged for each queued line in addition to its text.
	lineOverhead = 160
	// waitBudget is how long callers may wait for their lines per second. On a healthy destination
	// a line is therefore written before the reply or the crash that follows it.
	waitBudget = 20 * time.Millisecond
)

// line is an encoded log entry.
type line struct {
	level zapcore.Level
	text  []byte
}

type queuedLine struct {
	line
	gap     int64         // lines dropped just before this one
	written chan struct{} // closed after the write
}

// queue decouples callers from a destination that may block. Its goroutine runs only while lines are pending.
type queue struct {
	write   func(line) error
	report  func(dropped int64) line // encodes the line that marks a gap
	dropped atomic.Int64

	unreported int64 // owned by the goroutine

	mu       sync.Mutex
	pending  []queuedLine
	bytes    int
	gap      int64         // lines dropped since the last queued one
	drained  chan struct{} // closed when the goroutine exits; nil if it is not running
	budget   time.Duration
	refilled time.Time
}

// add queues l, or drops it if the queue is full.
func (q *queue) add(l line) {
	start := time.Now()
	written, budget := q.push(l, start)
	if budget <= 0 {
		return
	}
	select {
	case <-written:
	case <-time.After(budget):
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.budget -= time.Since(start)
}

func (q *queue) push(l line, now time.Time) (written chan struct{}, budget time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	size := len(l.text) + lineOverhead
	switch {
	case q.drained == nil:
		// Only an idle queue refills the budget, so a hung destination delays callers once.
		if now.Sub(q.refilled) >= time.Second {
			q.budget, q.refilled = waitBudget, now
		}
		q.drained = make(chan struct{})
		go q.drain()
	case q.bytes+size > queueBytes:
		q.gap++
		q.dropped.Add(1)
		return nil, 0
	}
	written = make(chan struct{})
	q.pending = append(q.pending, queuedLine{line: l, gap: q.gap, written: written})
	q.bytes, q.gap = q.bytes+size, 0
	return written, q.budget
}

func (q *queue) drain() {
	for next, ok := q.pop(); ok; next, ok = q.pop() {
		q.unreported += next.gap
		if q.unreported > 0 && q.write(q.report(q.unreported)) == nil {
			q.unreported = 0
		}
		if next.written == nil {
			continue
		}
		if q.write(next.line) != nil {
			q.unreported++
			q.dropped.Add(1)
		}
		close(next.written)
	}
}

// pop returns the next line, or a trailing gap without a line. If there is neither, it marks the queue idle.
func (q *queue) pop() (next queuedLine, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case len(q.pending) > 0:
		next, q.pending[0] = q.pending[0], queuedLine{}
		q.pending = q.pending[1:]
		q.bytes -= len(next.text) + lineOverhead
	case q.gap > 0:
		next.gap, q.gap = q.gap, 0
	default:
		close(q.drained)
		q.drained, q.pending = nil, nil
		return next, false
	}
	return next, true
}

// flush waits until the queue is empty or the deadline passes.
func (q *queue) flush(deadline time.Time) {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(time.Until(deadline)):
	}
}
