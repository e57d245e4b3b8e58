package repl

import (
	"context"
	"io"
	"sync"
	"time"
)

const (
	// applierStall is how long a batch runs before a strict replica acknowledges without applying.
	applierStall = 5 * time.Millisecond
	// readAheadBytes bounds the stream that waits for the applier.
	readAheadBytes = 32 << 20
)

// readAhead is the applier's source of the stream. Normally the applier reads, applies and acknowledges by itself, which needs no
// hand-off between goroutines. When a batch stalls, as behind a slow script, a timer's goroutine reads in its place, queues the bytes
// and promises them to the primary. See progress.Intake.
type readAhead struct {
	// Immutable.
	l      *link
	src    io.Reader // read by one goroutine at a time; see reading
	queue  *stash
	timer  *time.Timer // calls watch
	ctx    context.Context
	cancel context.CancelFunc

	buf []byte // owned by watch

	// Guarded by l.e.intake.
	changed sync.Cond // reading or watched has changed
	watched uint64    // the batch for which the timer is set or watch is running, or 0
	reading bool      // watch is reading src
	err     error     // of that read
}

func newReadAhead(l *link, src io.Reader) *readAhead {
	a := &readAhead{l: l, src: src, queue: newStash(readAheadBytes)}
	a.changed.L = &l.e.intake
	a.ctx, a.cancel = context.WithCancel(l.ctx)
	a.timer = time.AfterFunc(time.Hour, a.watch)
	a.timer.Stop()
	return a
}

// close ends the connection and waits for watch.
func (a *readAhead) close() {
	a.cancel()
	a.l.hangUp()
	a.l.e.intake.Lock()
	defer a.l.e.intake.Unlock()
	for a.watched != 0 && !a.timer.Stop() {
		a.changed.Wait()
	}
}

func (a *readAhead) beginBatch() {
	a.l.e.intake.Lock()
	defer a.l.e.intake.Unlock()
	a.l.e.intake.BeginBatch()
	a.armLocked()
}

func (a *readAhead) endBatch() {
	a.l.e.intake.Lock()
	defer a.l.e.intake.Unlock()
	a.l.e.intake.EndBatch()
}

// armLocked sets the timer for the running batch, unless it is set for an earlier one. A busy replica thus sets it once per
// applierStall, and not for each batch.
func (a *readAhead) armLocked() {
	if batch := a.l.e.intake.Batch(); batch != 0 && a.watched == 0 && a.l.copyState().MayPromise() {
		a.watched = batch
		a.timer.Reset(applierStall)
	}
}

// watch reads ahead for as long as the watched batch runs.
func (a *readAhead) watch() {
	intake := &a.l.e.intake
	intake.Lock()
	defer intake.Unlock()
	for intake.Batch() == a.watched {
		intake.Unlock()
		a.l.e.disp.AwaitUnpaused(a.ctx.Done()) // the applier does not pause for promised bytes
		intake.Lock()
		if !a.promiseAndReadLocked() {
			break
		}
	}
	a.watched = 0
	a.armLocked()
	a.changed.Broadcast()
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
	return a.receive(p)
}
