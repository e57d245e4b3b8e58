package snapshot

import (
	"context"
	"io"
	"iter"
	"sync"
	"sync/atomic"
	"time"
)

// Gaps is where event loops find work for a snapshot, which they do in small steps between their rounds. On
// few cores that beats a thread of its own: such a thread takes a core just when a loop wants it, and the kernel
// lets it keep that for a millisecond or more, whatever its priority. A step takes as long as the round before it,
// within stepTime and longestStep, so the snapshot gets half of a busy loop.
//
// The work is a coroutine: ordinary code that calls Stream.Rest often. Whoever steps runs it on its own
// thread until the next Rest that finds the time over. When no loop comes for patience (there is no traffic, a script
// runs, or a loop itself waits for the work to end), a goroutine does the steps, until a loop comes again.
//
// The zero value is ready.
type Gaps struct {
	work atomic.Pointer[errand] // nil: none
}

const (
	stepTime    = 50 * time.Microsecond
	longestStep = 500 * time.Microsecond
	patience    = 5 * time.Millisecond
	moment      = 200 * time.Microsecond // patience with loops that came and did nothing, or that cannot know of new work
	chunkBytes  = 64 << 10
	chunks      = 16 // output that waits for its destination: at most so many chunks
)

// Fill does a step if there is work, and reports whether there is more. An event loop calls it between two rounds, with no
// stripe held. It never waits for another who steps. Any goroutine.
func (g *Gaps) Fill() (more bool) {
	e := g.work.Load()
	if e == nil {
		return false
	}
	if !e.asked.Load() {
		e.asked.Store(true)
	}
	if e.stalled.Load() || !e.mu.TryLock() {
		return false
	}
	more = e.stepLocked()
	e.filled++
	e.mu.Unlock()
	giveWay()
	return more
}

// errand is one piece of work: a function that writes.
type errand struct {
	mu     sync.Mutex              // held by whoever steps
	next   func() (struct{}, bool) // guarded by mu
	began  time.Time               // of the step; guarded by mu, read by the coroutine within the step
	length time.Duration           // of the step; like began
	rested time.Time               // when the last step ended; guarded by mu
	over   bool                    // guarded by mu
	filled int                     // steps that loops have made; guarded by mu
	ended  chan struct{}           // closed when over

	asked   atomic.Bool   // a loop has come since the driver looked
	stalled atomic.Bool   // the coroutine waits for others, steps are in vain
	kick    chan struct{} // told when that is over; room for one

	// Owned by the coroutine.
	yield func(struct{}) bool
	aside bool // what runs for it has a goroutine of its own

	full   chan []byte   // output on its way; closed by the coroutine at its end
	free   chan []byte   // buffers for more
	failed chan struct{} // closed by the destination's goroutine when err is set
	err    error
}

// run has f written by whoever steps, and its output passed to dst by the calling goroutine. It returns when both have ended,
// with dst's error. REQUIRES: no other run of g.
func (g *Gaps) run(ctx context.Context, dst io.Writer, f func(e *errand, out io.Writer)) error {
	e := &errand{
		ended: make(chan struct{}), kick: make(chan struct{}, 1), failed: make(chan struct{}),
		full: make(chan []byte, chunks), free: make(chan []byte, chunks),
	}
	for range chunks {
		e.free <- nil // made when first used
	}
	go g.drive(ctx, e, f)
	for p := range e.full {
		if e.err == nil {
			if _, e.err = dst.Write(p); e.err != nil {
				close(e.failed)
			}
		}
		e.free <- p[:0]
		e.resume()
	}
	<-e.ended
	return e.err
}

// drive does the steps that no loop does. It makes the coroutine too, because a goroutine with a thread of its own, as
// the caller of run may be, could not hand it to others.
func (g *Gaps) drive(ctx context.Context, e *errand, f func(e *errand, out io.Writer)) {
	e.next, _ = iter.Pull(func(yield func(struct{}) bool) {
		e.yield = yield
		f(e, e)
		close(e.full)
	})
	g.work.Store(e)
	defer g.work.CompareAndSwap(e, nil) // run may have returned, and another begun
	timer := time.NewTimer(patience)
	defer timer.Stop()
	filled, kicked := 0, false
	for hurry := ctx.Done(); ; {
		for (hurry == nil || !e.asked.Load()) && !e.stalled.Load() {
			e.mu.Lock()
			more := e.stepLocked()
			e.mu.Unlock()
			if !more {
				return
			}
		}
		e.mu.Lock()
		idle := e.filled == filled
		filled = e.filled
		e.mu.Unlock()
		e.asked.Store(false)
		if (idle || kicked) && !e.stalled.Load() { // while it stalls, a kick will come
			timer.Reset(moment)
		} else {
			timer.Reset(patience)
		}
		kicked = false
		select {
		case <-e.ended:
			return
		case <-hurry: // whoever cancelled may wait for the end
			hurry = nil
		case <-e.kick:
			kicked = true
		case <-timer.C:
		}
	}
}

// stepLocked runs the coroutine for a while and reports whether it goes on. REQUIRES: mu.
func (e *errand) stepLocked() (more bool) {
	if e.over {
		return false
	}
	e.began = time.Now()
	e.length = min(max(e.began.Sub(e.rested), stepTime), longestStep)
	if _, more = e.next(); !more {
		e.over = true
		close(e.ended)
	}
	e.rested = time.Now()
	return more
}

// rest ends the step if its time is over. A nil errand has all the time.
func (e *errand) rest() {
	if e != nil && !e.aside && time.Since(e.began) >= e.length {
		e.yield(struct{}{})
	}
}

// do runs f, which may take long or wait, without holding up who steps.
func (e *errand) do(f func()) {
	if e == nil || e.aside {
		f()
		return
	}
	done := make(chan struct{})
	e.aside = true
	go func() {
		f()
		close(done)
		e.resume()
	}()
	for !e.stalls(done) {
		e.yield(struct{}{})
	}
	e.aside = false
}

// stalls says that steps are in vain until resume is called, unless done is closed already, which it reports.
func (e *errand) stalls(done <-chan struct{}) bool {
	e.stalled.Store(true)
	select {
	case <-done:
		e.stalled.Store(false)
		return true
	default:
		return false
	}
}

// resume tells that what the coroutine waits for may have come.
func (e *errand) resume() {
	if e.stalled.Swap(false) {
		select {
		case e.kick <- struct{}{}:
		default:
		}
	}
}

// Write passes p on in chunks. It runs in the coroutine, or aside of it.
func (e *errand) Write(p []byte) (n int, err error) {
	for len(p) > 0 {
		buf, err := e.buffer()
		if err != nil {
			return n, err
		}
		if cap(buf) == 0 {
			buf = make([]byte, 0, chunkBytes)
		}
		part := min(len(p), chunkBytes)
		e.full <- append(buf, p[:part]...) // there is room: no more buffers exist than it takes
		p, n = p[part:], n+part
		e.rest()
	}
	return n, nil
}

// buffer waits for an empty buffer.
func (e *errand) buffer() ([]byte, error) {
	for {
		select {
		case <-e.failed:
			return nil, e.err
		default:
		}
		if e.aside {
			return <-e.free, nil
		}
		select {
		case buf := <-e.free:
			return buf, nil
		default:
		}
		e.stalled.Store(true)
		select {
		case buf := <-e.free: // it came before we said so
			e.stalled.Store(false)
			return buf, nil
		default:
			e.yield(struct{}{})
		}
	}
}
