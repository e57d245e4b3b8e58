package repl

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus/wire"
	"github.com/sextantdb/sextant/store/fdwait"
)

const (
	// applierStall is how long a batch runs before a strict replica acknowledges without applying.
	applierStall = 5 * time.Millisecond
	// quietGap is a pause between two batches after which the next one is not expected within applierStall.
	quietGap = time.Millisecond
	// readAheadBytes bounds the stream that waits for the applier.
	readAheadBytes = 32 << 20
)

// readAhead is the applier's source of the stream. Normally the applier reads, applies and acknowledges by itself, which needs no
// hand-off between goroutines. When a batch stalls, as behind a slow script, another goroutine reads in its place, queues the bytes
// and promises them to the primary. See progress.Intake.
type readAhead struct {
	// Immutable.
	l       *link
	src     io.Reader // read by one goroutine at a time; see reading
	queue   *stash
	socket  *wire.Socket  // beneath src, or nil
	alarm   *fdwait.Alarm // rings when a batch may have stalled
	watcher sync.WaitGroup
	ctx     context.Context
	cancel  context.CancelFunc

	buf []byte // owned by watch

	// Guarded by l.e.intake.
	changed      sync.Cond // reading has changed
	began, ended time.Time // of the last batch
	armedAt      time.Time // zero while the alarm is off
	watched      uint64    // the last batch that watch has found stalled
	reading      bool      // watch is reading src
	err          error     // of that read
}

func newReadAhead(l *link, src io.Reader, socket *wire.Socket) (*readAhead, error) {
	alarm, err := fdwait.NewAlarm()
	if err != nil {
		return nil, err
	}
	a := &readAhead{l: l, src: src, socket: socket, alarm: alarm, queue: newStash(readAheadBytes)}
	a.changed.L = &l.e.intake
	a.ctx, a.cancel = context.WithCancel(l.ctx)
	a.watcher.Go(func() {
		for alarm.Wait() {
			a.watch()
		}
	})
	return a, nil
}

// close ends the connection and waits for watch. REQUIRES: no batch runs, so watch does not set the alarm.
func (a *readAhead) close() {
	a.cancel()
	a.l.hangUp()
	a.alarm.Close()
	a.watcher.Wait()
}

func (a *readAhead) beginBatch() {
	a.l.e.intake.Lock()
	a.l.e.intake.BeginBatch()
	a.began = time.Now()
	armed := a.armLocked(a.began)
	a.l.e.intake.Unlock()
	if armed && (a.socket == nil || !a.socket.KeptThread()) {
		fdwait.ReplacePoller()
	}
}

// endBatch leaves the alarm on if batches follow each other closely, because the next one will postpone it.
func (a *readAhead) endBatch() {
	a.l.e.intake.Lock()
	defer a.l.e.intake.Unlock()
	a.l.e.intake.EndBatch()
	if !a.armedAt.IsZero() && a.began.Sub(a.ended) > quietGap {
		a.alarm.Set(0)
		a.armedAt = time.Time{}
	}
	a.ended = time.Now()
}

// armLocked makes sure that the alarm rings between one and one and a half applierStall from now, and reports whether it has set it.
func (a *readAhead) armLocked(now time.Time) bool {
	if now.Sub(a.armedAt) < applierStall/2 || !a.l.copyState().MayPromise() {
		return false
	}
	a.armedAt = now
	a.alarm.Set(applierStall * 3 / 2)
	return true
}

// watch reads ahead for as long as a stalled batch runs.
func (a *readAhead) watch() {
	intake := &a.l.e.intake
	intake.Lock()
	defer intake.Unlock()
	if intake.Batch() != 0 && time.Since(a.began) >= applierStall {
		a.watched = intake.Batch()
		for intake.Batch() == a.watched {
			intake.Unlock()
			a.l.e.disp.AwaitUnpaused(a.ctx.Done()) // the applier does not pause for promised bytes
			intake.Lock()
			if !a.promiseAndReadLocked() {
				break
			}
		}
	}
	if intake.Batch() != 0 {
		a.armLocked(time.Now())
	}
}

// promiseAndReadLocked acknowledges all that was received, and queues one more read. It reports false if it could not read. It releases
// the lock meanwhile.
func (a *readAhead) promiseAndReadLocked() bool {
	l, intake := a.l, &a.l.e.intake
	before := intake.Promised()
	if a.ctx.Err() != nil || !intake.Promise(a.watched, l.acks.received.Load(), l.copyState()) {
		return false
	}
	if intake.Promised() != before {
		l.askAck()
	}
	if queued, _ := a.queue.size(); queued >= readAheadBytes || a.err != nil {
		return false
	}
	if a.buf == nil {
		a.buf = make([]byte, stashBlock)
	}
	a.reading = true
	intake.Unlock()
	n, err := a.receive(a.buf)
	intake.Lock()
	a.queue.put(a.buf[:n])
	a.reading, a.err = false, err
	a.changed.Broadcast()
	return true
}

func (a *readAhead) receive(p []byte) (int, error) {
	n, err := a.src.Read(p)
	a.l.acks.received.Add(int64(n))
	return n, err
}

// Read returns the next bytes of the stream. REQUIRES: the applier has processed all earlier ones.
func (a *readAhead) Read(p []byte) (int, error) {
	if queued, _ := a.queue.size(); queued == 0 { // only a batch can extend the promise, so it does not cover later bytes
		if err := a.l.settle(); err != nil {
			return 0, err
		}
	}
	intake := &a.l.e.intake
	intake.Lock()
	n := a.queue.get(p)
	for n == 0 && a.reading {
		a.changed.Wait()
		n = a.queue.get(p)
	}
	err := a.err
	intake.Unlock()
	switch {
	case n > 0:
		return n, nil
	case err != nil:
		return 0, err
	}
	if a.socket != nil && a.l.e.deps.KeepsThread { // not for watch or a full sync, which run beside busy goroutines
		a.socket.MayKeepThread(true)
		defer a.socket.MayKeepThread(false)
	}
	return a.receive(p)
}
