package repl

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/stat"
)

// TailOptions configure the part of the replication stream that is kept on disk. The zero value keeps none.
type TailOptions struct {
	Lagging  bool  // keep it for connected replicas that lag, instead of using memory
	Absent   bool  // keep it for disconnected replicas, up to Options.BacklogTTL
	Brief    bool  // without Absent, keep a little of it in memory for disconnected replicas, up to Options.Timeout
	MaxBytes int64 // repl-tail-size; 0 derives it from the size of the data
	Persists bool  // the node writes snapshots, so the tail leaves room for one
}

const (
	// The default size limit is a multiple of the data, because the duration of a full sync grows with the data.
	tailDataFactor = 8
	minTailLimit   = 4 << 30
	// memoryTailLimit is the default on tmpfs, where the files take memory.
	memoryTailLimit = 64 << 20
	// briefTailLimit is what TailOptions.Brief keeps. A connected replica that lags may take as much memory.
	briefTailLimit = 32 << 20
	// tailRetry is the time without writes after a disk error.
	tailRetry = 5 * time.Second
)

// awaitsAbsent reports whether any of the stream is kept for disconnected replicas.
func (o TailOptions) awaitsAbsent() bool { return o.Absent || o.Brief }

var errTailSize = errors.New("the tail has reached repl-tail-size")

// tailBudget is the disk space of the tail. It stops growing at grow bytes, and is dropped above keep bytes.
type tailBudget struct {
	grow, keep int64
	cause      error // what sets grow
}

// budget returns the space for a tail that now has used bytes, on a node with dataBytes of data.
func (o TailOptions) budget(disk diskSpace, used, dataBytes int64) tailBudget {
	limit := cmp.Or(o.MaxBytes, max(minTailLimit, tailDataFactor*dataBytes))
	if disk.inMemory {
		limit = cmp.Or(o.MaxBytes, memoryTailLimit)
	}
	// The space reserved for a snapshot lowers grow but not keep. A running snapshot already uses a part of that space,
	// which would otherwise count twice and could drop the tail.
	keep := max(disk.spare+used, 0)
	room := keep
	if o.Persists {
		room -= dataBytes
	}
	room = max(room, 0)
	if room/2 < limit {
		return tailBudget{grow: room / 2, keep: keep, cause: errDiskReserve}
	}
	return tailBudget{grow: limit, keep: keep, cause: errTailSize}
}

// tail does the disk I/O of the journal's tail. Only its own goroutine writes, and replicas read on theirs, so a slow disk never
// delays an event loop.
type tail struct {
	// Immutable.
	stream *journal.Stream
	budget func(used int64) (tailBudget, error)
	listen Listener

	queue             diskQueue
	written, failures stat.Counter

	// Owned by run.
	failure  error // the last disk error
	failedAt time.Time
	loggedAt map[string]time.Time // by format
}

func (e *primarySide) newTail() *tail {
	return &tail{
		stream: e.Stream, listen: e.deps.Listen, loggedAt: map[string]time.Time{},
		queue: diskQueue{create: func() (queueFile, error) { return e.createQueueFile("sync-tail") }},
		budget: func(used int64) (tailBudget, error) {
			o := e.opts.Load()
			disk, err := measureDisk(o.TempDir)
			return o.Tail.budget(disk, used, e.deps.dataBytes()), err
		},
	}
}

func (t *tail) run(quit <-chan struct{}) {
	defer t.queue.clear()
	for {
		select {
		case <-t.stream.TailSignals():
		case <-quit:
			return
		}
		for t.step() {
			select {
			case <-quit:
				return
			default:
			}
		}
	}
}

// step frees or writes a part of the tail, and reports whether there may be more to do.
func (t *tail) step() bool {
	from, to, due := t.stream.TrimTail()
	if from < to {
		t.queue.discard(from)
	} else {
		t.queue.clear()
		if !due {
			return false
		}
	}
	if time.Since(t.failedAt) < tailRetry {
		return t.stream.EvictHold(t.failure)
	}
	used := t.queue.size()
	budget, err := t.budget(used)
	switch {
	case err != nil:
	case used > budget.keep:
		if !t.stream.EvictHold(errDiskReserve) {
			err = errDiskReserve
		}
	case used >= budget.grow && due:
		t.log(true, "The replication tail cannot grow beyond %d bytes: %v", budget.grow, budget.cause)
		return t.stream.EvictHold(budget.cause)
	case !due:
		return false
	default:
		if err = t.stream.Offload(t.store); used == 0 && t.queue.size() > 0 {
			t.log(false, "Keeping the replication tail on disk for replicas that lag or are disconnected, up to %d bytes", budget.grow)
		}
	}
	if err != nil {
		// Drop the existing files too, because the error may come from a disk quota that the AOF shares.
		t.failure, t.failedAt = fmt.Errorf("writing the replication tail: %w", err), time.Now()
		t.failures.Inc()
		t.log(true, "Cannot keep the replication tail on disk, so replicas that lag may need a full sync: %v", err)
		t.stream.DropTail(t.failure)
	}
	return true
}

func (t *tail) store(at int64, parts [][]byte) error {
	if err := t.queue.append(at, parts); err != nil {
		return err
	}
	_, end := t.queue.span()
	t.written.Add(end - at)
	return nil
}

// log emits each kind of message at most once a minute.
func (t *tail) log(warning bool, format string, args ...any) {
	if time.Since(t.loggedAt[format]) >= time.Minute {
		t.loggedAt[format] = time.Now()
		t.listen(Event{Kind: EvBacklog, Warning: warning, Text: fmt.Sprintf(format, args...)})
	}
}

// next is Cursor.Next that also reads from the disk, into buf. It drops a tail that is damaged.
func (t *tail) next(c *journal.Cursor, buf *[]byte) (p []byte, ok bool) {
	p, ok = c.Next()
	if ok {
		return p, true
	}
	pos, ok := c.InTail()
	if !ok {
		return nil, false
	}
	p, err := t.queue.read(pos, buf)
	_, ok = c.InTail()
	if ok && err != nil { // if the cursor has ended, the queue may hold another history
		t.failures.Inc()
		t.stream.DropTail(fmt.Errorf("reading the replication tail: %w", err))
	}
	return p, ok && err == nil
}

func (t *tail) register(s *stat.Section) {
	s.Int("repl_tail_bytes", "disk space of the replication tail", stat.Gauge, t.queue.size)
	s.Counted("repl_tail_written_bytes", "bytes written to the replication tail", &t.written)
	s.Counted("repl_tail_errors", "times that a disk error or lack of space dropped the replication tail", &t.failures)
}
