package audit

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxQueuedBytes bounds the records that wait for the destination. Those of audit-users may take only half, so that they
	// cannot displace logins and changes.
	maxQueuedBytes = 16 << 20
	// waitBudget is how long callers may wait for their records in each second.
	waitBudget = 20 * time.Millisecond
	// gatherFor is how long the writer collects records for which no caller waits.
	gatherFor    = 2 * time.Millisecond
	retryAfter   = time.Second
	closeTimeout = 2 * time.Second
	blockedAfter = 15 * time.Second
)

// Stats are the counters of a log.
type Stats struct {
	Written, Dropped int64 // records; those that report a drop are in neither
	QueuedBytes      int64
	LastDrop         time.Time
	WritingSince     time.Time // zero between writes
}

type queued struct {
	record
	at time.Time
}

// queue decouples the callers from a destination that may block or fail. It numbers the records, including the dropped ones.
type queue struct {
	// Immutable.
	node   func() string
	failed func(error)
	wake   chan struct{} // there are records; capacity 1
	hurry  chan struct{} // a caller waits for one; capacity 1
	quit   chan struct{}
	done   chan struct{} // closed when the writer has ended

	// numbered counts the records that were added or dropped. accounted counts those that the destination has, as lines or in
	// the count of a report of drops.
	numbered, accounted atomic.Int64

	// Owned by the writer.
	to         destination
	seq        int64 // of the last line
	unreported int64 // records dropped since the last line
	failing    bool

	mu       sync.Mutex // guards the fields below
	pending  []queued
	written  chan struct{} // closed after the write of pending; nil if no caller waits
	overflow int64         // records dropped since the writer last took pending
	stats    Stats
	budget   time.Duration
	refilled time.Time
}

func newQueue(to destination, node func() string, failed func(error)) *queue {
	q := &queue{
		to: to, node: node, failed: failed,
		wake: make(chan struct{}, 1), hurry: make(chan struct{}, 1), quit: make(chan struct{}), done: make(chan struct{}),
	}
	go q.run()
	return q
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// add queues r, or drops it if the queue is full.
func (q *queue) add(r record) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.addLocked(r, time.Now())
}

func (q *queue) addLocked(r record, now time.Time) (added bool) {
	q.numbered.Add(1)
	size, limit := int64(r.size()), int64(maxQueuedBytes)
	if r.Event == eventCommand {
		limit /= 2
	}
	if q.stats.QueuedBytes+size > limit {
		q.overflow++
		q.stats.Dropped++
		q.stats.LastDrop = now
		return false
	}
	q.stats.QueuedBytes += size
	q.pending = append(q.pending, queued{r, now})
	if len(q.pending) == 1 {
		signal(q.wake)
	}
	return true
}

// addAndWait is add, and waits for the write within waitBudget.
func (q *queue) addAndWait(r record) {
	start := time.Now()
	written, budget := q.addAwaited(r, start)
	if budget <= 0 {
		return
	}
	signal(q.hurry)
	select {
	case <-written:
	case <-time.After(budget):
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.budget -= time.Since(start)
}

func (q *queue) addAwaited(r record, now time.Time) (written <-chan struct{}, budget time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.addLocked(r, now) {
		return nil, 0
	}
	blocked := !q.stats.WritingSince.IsZero() && now.Sub(q.stats.WritingSince) > waitBudget
	if !blocked && now.Sub(q.refilled) >= time.Second { // a blocked destination delays the callers once
		q.budget = waitBudget
		q.refilled = now
	}
	if q.written == nil {
		q.written = make(chan struct{})
	}
	return q.written, q.budget
}

func (q *queue) snapshot() Stats {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.stats
}

// close waits up to closeTimeout for the queued records. It returns the number of records that the destination neither has nor
// reports as dropped. A write that still hangs counts as lost, although a part of it may have arrived.
func (q *queue) close() (lost int64) {
	close(q.quit)
	select {
	case <-q.done:
	case <-time.After(closeTimeout):
	}
	return q.numbered.Load() - q.accounted.Load()
}

func (q *queue) run() {
	defer close(q.done)
	defer q.to.close()
	for stopping := false; !stopping; {
		stopping = q.awaitWork()
		q.writePending()
	}
	q.writePending() // reports the last drops
}

func (q *queue) awaitWork() (stopping bool) {
	var retry <-chan time.Time
	if q.unreported > 0 {
		retry = time.After(retryAfter)
	}
	select {
	case <-q.wake:
	case <-retry:
	case <-q.quit:
		return true
	}
	select {
	case <-q.hurry:
	case <-q.quit:
	case <-time.After(gatherFor):
	}
	return false
}

// writePending writes the queued records, after one that counts those dropped before them.
func (q *queue) writePending() {
	now := time.Now()
	q.mu.Lock()
	batch, written, overflow := q.pending, q.written, q.overflow
	q.pending = nil
	q.written = nil
	q.overflow = 0
	q.stats.WritingSince = now
	q.mu.Unlock()

	lost := len(batch)
	if q.reportDrops(batch, now) {
		lost -= q.write(batch, q.seq+1)
	}
	q.unreported += int64(lost) + overflow
	size := 0
	for i := range batch {
		size += batch[i].size()
	}

	q.mu.Lock()
	q.stats.WritingSince = time.Time{}
	q.stats.QueuedBytes -= int64(size)
	q.stats.Written += int64(len(batch) - lost)
	if lost > 0 {
		q.stats.Dropped += int64(lost)
		q.stats.LastDrop = time.Now()
	}
	q.mu.Unlock()
	if written != nil {
		close(written)
	}
}

// reportDrops reports whether the log now accounts for all records before the batch.
func (q *queue) reportDrops(batch []queued, now time.Time) bool {
	if q.unreported == 0 {
		return true
	}
	if len(batch) > 0 {
		now = batch[0].at
	}
	report := queued{record{Event: eventDropped, Outcome: "lost", Count: q.unreported}, now}
	if q.write([]queued{report}, q.seq+q.unreported+1) == 0 {
		return false
	}
	q.unreported = 0
	return true
}

// write numbers the records from firstSeq, and returns how many it has written.
func (q *queue) write(batch []queued, firstSeq int64) (written int) {
	const chunkBytes = 64 << 10
	var lines bytes.Buffer
	node := q.node()
	for i := range batch {
		r := &batch[i].record
		r.Format = formatVersion
		r.Time = batch[i].at.UTC().Format(timeLayout)
		r.Node = node
		r.Seq = firstSeq + int64(i)
		r.appendLine(&lines)
		if lines.Len() < chunkBytes && i < len(batch)-1 {
			continue
		}
		n, err := q.to.write(lines.Bytes())
		if n > 0 {
			end := written + bytes.Count(lines.Bytes()[:n], []byte{'\n'})
			q.account(batch[written:end])
			written = end
			q.seq = firstSeq + int64(written) - 1
		}
		if err != nil && !q.failing {
			q.failed(err)
		}
		q.failing = err != nil
		if q.failing {
			break
		}
		lines.Reset()
	}
	return written
}

func (q *queue) account(written []queued) {
	for i := range written {
		if r := &written[i]; r.Event == eventDropped {
			q.accounted.Add(r.Count)
		} else {
			q.accounted.Add(1)
		}
	}
}
