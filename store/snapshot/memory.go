package snapshot

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/stat"
)

// ErrStalled aborts a snapshot whose reader has stopped while writers wait for it.
var ErrStalled = errors.New("the destination accepts no data while writes wait for it")

const (
	defaultStallTimeout = time.Minute
	// stallChecks is the number of checks in one stall timeout. Writers wait at most one check longer than the timeout.
	stallChecks = 8
	// resumeBytes bounds how far the memory must fall below the limit before writers continue, and so how long they wait.
	resumeBytes = 1 << 20
	// progressBytes bounds one write to the destination, so that a slow write of a large value is not taken for a stall.
	progressBytes = 1 << 20
)

// level is how close a snapshot is to its memory limit.
type level uint32

const (
	relaxed   level = iota
	pressed         // a reader that can spill should do so
	throttled       // writers wait, too
)

// usage is the memory of a snapshot in bytes.
type usage struct {
	store.Retained
	copied int64 // batches of pre-images
	shared int64 // values that batches share with the store
}

// extra is the memory that the process would not need without the snapshot. Retained data is not new memory until the dataset
// grows back into the room that it has left.
func (u usage) extra() int64 {
	return u.copied + u.Notes + max(u.Entries+min(u.Blocks, u.shared)-u.Shrunk, 0)
}

// after returns the level that follows l. The largest value cannot be released in parts, so it does not make writers wait.
func (l level) after(u usage, limit int64) level {
	throttleAt, pressAt := limit, limit-limit/4
	margin := min(limit/8, resumeBytes)
	if l >= throttled {
		throttleAt -= margin
	}
	if l >= pressed {
		pressAt -= margin
	}
	switch extra := u.extra(); {
	case extra-u.Largest > throttleAt:
		return throttled
	case extra > pressAt:
		return pressed
	}
	return relaxed
}

// meter tracks the memory of one snapshot.
type meter struct {
	copied, shared atomic.Int64 // see usage
	peak           stat.Level   // of usage.extra
	progress       atomic.Int64 // grows whenever a reader takes a batch or writes output
	level          atomic.Uint32

	mu       sync.Mutex    // guards the fields below and writes of level; Source.Throttle is called under it
	closed   bool          // the snapshot has ended or was aborted
	pressure chan struct{} // closed while the level is above relaxed
	watchdog *time.Timer   // runs while the level is throttled
}

func (sp *Snapshot) usage() usage {
	return usage{Retained: sp.sn.Retained(), copied: sp.meter.copied.Load(), shared: sp.meter.shared.Load()}
}

func (sp *Snapshot) level() level { return level(sp.meter.level.Load()) }

// measure updates the level. It must follow every change of the usage.
func (sp *Snapshot) measure() {
	m := &sp.meter
	u := sp.usage()
	m.peak.Max(u.extra())
	if l := sp.level(); l.after(u, sp.maxHeld) == l {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for !m.closed { // again after each transition: a concurrent call may have compared with the old level
		next := sp.level().after(sp.usage(), sp.maxHeld)
		if next == sp.level() {
			return
		}
		sp.setLevelLocked(next)
	}
}

// setLevelLocked makes a transition. REQUIRES: meter.mu.
func (sp *Snapshot) setLevelLocked(next level) {
	m := &sp.meter
	old := level(m.level.Swap(uint32(next)))
	if old == relaxed && next != relaxed {
		close(m.pressure)
	} else if old != relaxed && next == relaxed {
		m.pressure = make(chan struct{})
	}
	if old != throttled && next == throttled {
		sp.watchLocked(0)
		sp.source.setThrottled(true)
	} else if old == throttled && next != throttled {
		m.watchdog.Stop()
		sp.source.setThrottled(false)
	}
}

// watchLocked aborts the snapshot if writers wait for a whole stall timeout without any progress. idleChecks counts the preceding
// checks that found none. REQUIRES: meter.mu.
func (sp *Snapshot) watchLocked(idleChecks int) {
	m := &sp.meter
	before := m.progress.Load()
	var timer *time.Timer
	timer = time.AfterFunc(cmp.Or(sp.stallTimeout, defaultStallTimeout)/stallChecks, func() {
		m.mu.Lock()
		waiting := m.watchdog == timer && sp.level() == throttled
		idleChecks++
		if m.progress.Load() != before {
			idleChecks = 0
		}
		stalled := waiting && idleChecks == stallChecks
		if waiting && !stalled {
			sp.watchLocked(idleChecks)
		}
		m.mu.Unlock()
		if stalled {
			sp.Abort(ErrStalled)
			sp.dropImages() // the reader may never return to do it
		}
	})
	m.watchdog = timer
}

// closeMeter releases the writers for good.
func (sp *Snapshot) closeMeter() {
	sp.meter.mu.Lock()
	defer sp.meter.mu.Unlock()
	sp.meter.closed = true
	sp.setLevelLocked(relaxed)
}

// Pressure returns a channel that is closed when the snapshot is near its memory limit. A reader with a slow destination
// should then spill its output to disk, or writers will have to wait. Call it again for each wait.
func (sp *Snapshot) Pressure() <-chan struct{} {
	sp.meter.mu.Lock()
	defer sp.meter.mu.Unlock()
	return sp.meter.pressure
}

// CountSpilled adds to Source.Spilled.
func (sp *Snapshot) CountSpilled(bytes int64) { sp.source.spilled.Add(bytes) }

// Spilled is the total output in bytes that readers have spilled to disk.
func (c *Source) Spilled() int64 { return c.spilled.Load() }

// Throttling reports whether writers are waiting for the readers.
func (st *Stream) Throttling() bool { return st.sp.level() == throttled }

// progressWriter counts output as progress.
type progressWriter struct {
	dst      io.Writer
	progress *atomic.Int64
}

func (w progressWriter) Write(p []byte) (written int, _ error) {
	for part := range slices.Chunk(p, progressBytes) {
		n, err := w.dst.Write(part)
		written += n
		if err != nil || n < len(part) {
			return written, err
		}
		w.progress.Add(1)
	}
	return written, nil
}

// throttle is the backpressure of a Source. The meter of the current snapshot writes it.
type throttle struct {
	wait  atomic.Pointer[wait] // nil while writers may run
	total atomic.Int64         // nanoseconds of the waits that have ended
}

type wait struct {
	since time.Time
	over  chan struct{}
}

func (c *Source) setThrottled(on bool) {
	if on {
		c.throttle.wait.Store(&wait{since: time.Now(), over: make(chan struct{})})
	} else {
		w := c.throttle.wait.Swap(nil)
		c.throttle.total.Add(int64(time.Since(w.since)))
		close(w.over)
	}
	if c.Throttle != nil {
		c.Throttle(on)
	}
}

// AwaitRoom blocks while writers must wait for a snapshot, or until done is closed. REQUIRES: the caller has no Txn open.
func (c *Source) AwaitRoom(done <-chan struct{}) {
	if w := c.throttle.wait.Load(); w != nil {
		select {
		case <-w.over:
		case <-done:
		}
	}
}

// Throttled is the total time for which snapshots have made writers wait.
func (c *Source) Throttled() time.Duration {
	total := time.Duration(c.throttle.total.Load())
	if w := c.throttle.wait.Load(); w != nil {
		total += time.Since(w.since)
	}
	return total
}
