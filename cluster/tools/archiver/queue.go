package archiver

import (
	"context"
	"strings"
	"sync"
	"unsafe"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/feed"
)

const (
	// objectBytes of records end an object before its interval has passed. A larger tick is an object of its own.
	objectBytes = 8 << 20
	// maxQueuedObjects and maxQueuedBytes bound the temporary files while the storage is unavailable. Beyond them, the archiver
	// stops reading, and only the nodes retain the writes.
	maxQueuedObjects, maxQueuedBytes = 256, 1 << 30
	// recordOverhead and wordOverhead estimate the memory of a record besides its text.
	recordOverhead, wordOverhead = 64, 24
)

// collectTicks moves the feed to a queue until either fails.
func collectTicks(ctx context.Context, reader *feed.Reader, states *statePoller, queue *tickQueue) error {
	for {
		end, err := reader.Next(ctx, func(e *feed.Effect) error {
			if e.Kind == feed.Library {
				states.stale.Store(true)
				return nil
			}
			return queue.add(recordOf(e))
		})
		if err != nil {
			return err
		}
		drained := states.demotion.Drained.Load()
		if state := states.due(end.Tick); state != nil {
			if err := queue.add(archive.Record{Tick: archive.Tick(end.Tick), State: state}); err != nil {
				return err
			}
		}
		final := states.demotion.Reach(drained, end.Tick)
		if err := queue.endTick(ctx, end); err != nil {
			return err
		} else if final {
			notify(queue.filled)
		}
	}
}

// recordOf does not copy a word of objectBytes or more, which tickQueue.add encodes at once.
func recordOf(e *feed.Effect) archive.Record {
	if e.Kind == feed.KeyGroups {
		return archive.Record{Tick: archive.Tick(e.Tick), KeyGroups: &archive.KeyGroups{Groups: e.Groups}}
	}
	r := archive.Record{Tick: archive.Tick(e.Tick), DB: e.DB, Argv: make([]string, len(e.Argv))}
	for i, word := range e.Argv {
		if len(word) < objectBytes {
			r.Argv[i] = string(word)
		} else {
			r.Argv[i] = unsafe.String(&word[0], len(word))
		}
	}
	r.Argv[0] = strings.ToUpper(r.Argv[0])
	if e.Kind != feed.Keyspace || r.Argv[0] == "SWAPDB" { // only a sole shard swaps
		return r
	}
	flush := &archive.Flush{DB: e.DB, Slots: archive.RangesOf(e.Slots), Groups: e.Groups}
	if r.Argv[0] == "FLUSHALL" {
		flush.DB = archive.AllDatabases
	}
	return archive.Record{Tick: r.Tick, Flush: flush}
}

// tickBatch is the contents of one log object.
type tickBatch struct {
	body  *archive.Body // nil if the ticks are empty
	end   feed.Position
	final int64 // see archive.Header
}

// tickQueue groups complete ticks into batches. The tick in progress stays apart, because it cannot end while a shard is down,
// and the earlier ones must still be stored.
type tickQueue struct {
	log            archive.Log
	filled, vacant chan struct{} // capacity 1: full has grown or shrunk

	// The tick in progress, owned by the producer.
	records []archive.Record
	bytes   int
	large   *archive.Body // replaces records beyond objectBytes

	mu     sync.Mutex
	full   []tickBatch // guarded by mu
	open   tickBatch   // guarded by mu: the ticks after full
	queued int64       // guarded by mu: the bytes in full
}

func newTickQueue(log archive.Log, from feed.Position) *tickQueue {
	return &tickQueue{log: log, open: tickBatch{end: from}, filled: make(chan struct{}, 1), vacant: make(chan struct{}, 1)}
}

func notify(signal chan struct{}) {
	select {
	case signal <- struct{}{}:
	default:
	}
}

func (q *tickQueue) add(r archive.Record) error {
	q.records, q.bytes = append(q.records, r), q.bytes+recordOverhead
	for _, word := range r.Argv {
		q.bytes += len(word) + wordOverhead
	}
	if q.large == nil && q.bytes < objectBytes {
		return nil
	}
	return q.moveRecords(&q.large)
}

// moveRecords creates the body if it needs one.
func (q *tickQueue) moveRecords(to **archive.Body) (err error) {
	for i := 0; i < len(q.records) && err == nil; i++ {
		if *to == nil {
			*to = q.log.NewBody()
		}
		err = (*to).Add(&q.records[i])
	}
	clear(q.records)
	q.records, q.bytes = q.records[:0], 0
	return err
}

// endTick completes the tick in progress, and waits while the queue is full.
func (q *tickQueue) endTick(ctx context.Context, end feed.Position) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	spilled := true
	if q.large != nil {
		spilled = q.closeBatchLocked()
		q.open.body, q.large = q.large, nil
	}
	if err := q.moveRecords(&q.open.body); err != nil {
		return err // the body retains the error, so it cannot be stored
	}
	q.open.end = end
	if q.open.body.Len() >= objectBytes {
		spilled = q.closeBatchLocked() && spilled
	}
	for ctx.Err() == nil && (len(q.full) >= maxQueuedObjects || q.queued > maxQueuedBytes || !spilled && len(q.full) > 0) {
		q.mu.Unlock()
		select {
		case <-q.vacant:
		case <-ctx.Done():
		}
		q.mu.Lock()
	}
	return ctx.Err()
}

// closeBatchLocked returns false if the batch has to wait behind others and could not leave memory.
func (q *tickQueue) closeBatchLocked() (spilled bool) {
	if q.open.body == nil {
		return true
	}
	spilled = len(q.full) == 0 || q.open.body.Spill() == nil
	q.full, q.queued = append(q.full, q.open), q.queued+q.open.body.Len()
	q.open.body = nil
	notify(q.filled)
	return spilled
}

// take removes the oldest batch, and reports whether the caller should take another without waiting. It returns the zero
// batch if the oldest one has writes, can still grow, and is not due.
func (q *tickQueue) take(due func(end feed.Position) bool) (b tickBatch, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.full) == 0 {
		if q.open.body == nil || due(q.open.end) {
			b, q.open.body = q.open, nil
		}
		return b, false
	}
	b, q.full = q.full[0], q.full[1:]
	q.queued -= b.body.Len()
	notify(q.vacant)
	return b, true
}

// close frees all batches. REQUIRES: the producer has ended.
func (q *tickQueue) close() {
	q.large.Close()
	for _, b := range append(q.full, q.open) {
		b.body.Close()
	}
}
