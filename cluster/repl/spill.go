package repl

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// spillBuffers is how many chunks a spill keeps in memory.
const spillBuffers = 2

// spillOptions connect a spill to its snapshot and its replicas.
type spillOptions struct {
	create   func() (queueFile, error)
	dir      string                 // where create puts the files
	started  func()                 // called at the first write to disk
	pressure func() <-chan struct{} // see snapshot.Snapshot.Pressure
	spilled  func(bytes int64)
	failed   func(error) // called once if the file cannot be written
	blocked  func()      // called every second while a write waits under pressure without a file
}

// spill sits between a snapshot and a slow link. Normally it passes the link's backpressure on. While the snapshot is short of
// memory it queues the output in a diskQueue, so that the snapshot advances at the speed of the disk. One goroutine calls
// Write and then finish; another sends.
type spill struct {
	spillOptions
	dst  io.Writer
	free chan []byte   // buffers for extents in memory
	wake chan struct{} // capacity 1: the queue or closed has changed
	done chan struct{} // closed when the sender has ended
	err  error         // why it ended early; written before done is closed

	disk diskQueue // the writer appends

	// Owned by the writer.
	diskEnd int64
	broken  bool // the file cannot be written

	mu     sync.Mutex
	queue  []extent // guarded by mu; in output order
	onDisk int64    // guarded by mu; bytes of the file that the sender has yet to read
	closed bool     // guarded by mu; no more output comes
}

// extent is a part of the output: buf, or n bytes of the file from offset at.
type extent struct {
	buf   []byte
	at, n int64
}

// startSpill starts the sender, which stops early when ctx ends.
func startSpill(ctx context.Context, dst io.Writer, o spillOptions) *spill {
	s := &spill{spillOptions: o, dst: dst, free: make(chan []byte, spillBuffers), wake: make(chan struct{}, 1), done: make(chan struct{})}
	s.disk.create = o.create
	for range spillBuffers {
		s.free <- nil
	}
	go func() {
		s.err = s.sendAll(ctx)
		close(s.done)
	}()
	return s
}

// Write queues p. Its error is the sender's.
func (s *spill) Write(p []byte) (n int, _ error) {
	for piece := range slices.Chunk(p, chunkBytes) {
		if err := s.put(piece); err != nil {
			return n, err
		}
		n += len(piece)
	}
	return n, nil
}

func (s *spill) put(p []byte) error {
	for {
		var pressure <-chan struct{}
		var retry <-chan time.Time
		switch {
		case len(s.free) > 0: // memory goes first
		case s.broken:
			retry = time.After(time.Second)
		default:
			pressure = s.pressure()
		}
		select {
		case buf := <-s.free:
			s.push(extent{buf: append(buf[:0], p...)})
			return nil
		case <-s.done:
			return s.err
		case <-pressure:
			err := s.putOnDisk(p)
			if err == nil {
				return nil
			}
			s.broken = true
			s.failed(err)
		case <-retry:
			select {
			case <-s.pressure():
				s.blocked()
			default:
			}
		}
	}
}

func (s *spill) putOnDisk(p []byte) error {
	s.mu.Lock()
	sent := s.diskEnd - s.onDisk
	s.mu.Unlock()
	s.disk.discard(sent)
	if space, err := measureDisk(s.dir); err == nil && space.spare < 0 {
		return errDiskReserve
	}
	if err := s.disk.append(s.diskEnd, [][]byte{p}); err != nil {
		return err
	}
	if s.diskEnd == 0 {
		s.started()
	}
	s.push(extent{at: s.diskEnd, n: int64(len(p))})
	s.diskEnd += int64(len(p))
	s.spilled(int64(len(p)))
	return nil
}

func (s *spill) push(x extent) {
	s.mu.Lock()
	s.onDisk += x.n
	if last := len(s.queue) - 1; last >= 0 && x.buf == nil && s.queue[last].buf == nil && s.queue[last].at+s.queue[last].n == x.at {
		s.queue[last].n += x.n
	} else {
		s.queue = append(s.queue, x)
	}
	s.mu.Unlock()
	s.signal()
}

func (s *spill) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// pop takes an extent from the queue. closed is meaningful if the queue is empty.
func (s *spill) pop() (x extent, ok, closed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) == 0 {
		return extent{}, false, s.closed
	}
	x = s.queue[0]
	s.queue = slices.Delete(s.queue, 0, 1)
	return x, true, false
}

func (s *spill) sendAll(ctx context.Context) error {
	var scratch []byte
	for ctx.Err() == nil {
		x, ok, closed := s.pop()
		switch {
		case closed:
			return nil
		case !ok:
			select {
			case <-s.wake:
			case <-ctx.Done():
			}
		case x.buf != nil:
			if _, err := s.dst.Write(x.buf); err != nil {
				return err
			}
			s.free <- x.buf
		default:
			for end := x.at + x.n; x.at < end && ctx.Err() == nil; {
				p, err := s.disk.read(x.at, &scratch)
				if err != nil {
					return fmt.Errorf("reading the spilled snapshot: %w", err)
				}
				x.at += int64(len(p))
				s.mu.Lock()
				s.onDisk -= int64(len(p))
				s.mu.Unlock()
				if _, err := s.dst.Write(p); err != nil {
					return err
				}
			}
		}
	}
	return context.Cause(ctx)
}

// finish waits until the queue has been sent or the sender has stopped, and closes the file.
func (s *spill) finish() error {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.signal()
	<-s.done
	s.disk.clear()
	return s.err
}

// stoppedReplica is how long a replica may accept nothing while clients wait for it because the snapshot cannot spill.
const stoppedReplica = 5 * time.Second

// spillOptions returns how the group's snapshot spills, or false if it is only written to a file anyway. REQUIRES: the cut is made.
func (g *group) spillOptions() (spillOptions, bool) {
	e := g.e
	return spillOptions{
		create: func() (queueFile, error) { return e.createQueueFile("sync-spill") },
		dir:    e.opts.Load().TempDir,
		started: func() {
			e.emit(EvFullSync, "The full sync is near snapshot-memory-limit; queueing its output in a temporary file")
		},
		failed: func(err error) {
			e.warn(EvFullSync, "Cannot spill the full sync to disk, so writes may wait for the replicas: %v", err)
		},
		blocked: g.dropStopped,
	}, slices.ContainsFunc(g.transfers, func(t *transfer) bool { return t.marked })
}

// dropStopped disconnects the replicas that have stopped reading.
func (g *group) dropStopped() {
	e := g.e
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, r := range g.replicas {
		if since := r.sendingSince.Load(); !r.gone && since != 0 && e.deps.Now()-since > stoppedReplica.Milliseconds() {
			e.Counters.ReplicasDropped.Inc()
			e.warn(EvReplicaDropped, "Disconnecting replica %s: it has stopped reading its full sync while writes wait for it", r.name())
			e.abortLocked(r, "the receiver stopped reading while writes waited for it")
		}
	}
}
