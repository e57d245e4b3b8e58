// Package stall detects a data path that has stopped: an event loop that hangs, or a stripe that stays locked. The cluster
// protocol, the liveness probe and the watchdog log all use its one measurement. It knows nothing about their thresholds.
package stall

import (
	"sync/atomic"
	"time"
)

// DataPath is what a Detector observes. Times are on the clock of Options.Now. Any goroutine may call its methods.
type DataPath interface {
	// Progressed returns the time since which every event loop has made progress.
	Progressed() time.Duration
	// Wake makes every event loop report progress. The channel is closed when all have finished their current round.
	Wake() <-chan struct{}
	// StripesFree reports whether no stripe is locked. It does not block.
	StripesFree() bool
	// LockStripes locks and releases each stripe in turn, and calls acquired after each.
	LockStripes(acquired func())
	// ScriptRunning reports whether a script that clients can kill occupies the data path.
	ScriptRunning() bool
}

// Options configure a Detector.
type Options struct {
	// Now is a monotonic clock that never returns 0.
	Now func() time.Duration
	// Interval returns the longest time between two checks.
	Interval func() time.Duration
	// Pulse is the time between two calls of Detector.Pulse, or 0 if the owner does not call it.
	Pulse time.Duration
	// Watchdog returns how long one step of a check may wait before Hung is called, or 0 for no limit. Scripts and long work
	// are not excused, because the operator wants to see what blocks the loop.
	Watchdog func() time.Duration
	// Hung is called once per hang.
	Hung func()
	// Recovered is called after a check that took longer than Interval.
	Recovered func()
}

// Detector measures how long the data path has not advanced. A check waits for progress on every event loop and then locks each
// stripe. Only the wait of the current step counts, so a node that is slow but advances is not stalled.
type Detector struct {
	path DataPath
	opts Options
	due  chan struct{} // capacity 1: Run should check now

	advanced atomic.Int64 // when the data path was last seen advancing; 0 before the first check
	excused  atomic.Int64 // when a script or long work last occupied it
	longWork atomic.Int32 // calls of LongWork in progress

	pulsesLeft int // until the next check; owned by the caller of Pulse
}

// New returns a Detector that reports no stall until its first check.
func New(path DataPath, opts Options) *Detector {
	return &Detector{path: path, opts: opts, due: make(chan struct{}, 1)}
}

// Duration returns how long the data path has been stalled. It is less than Interval on a healthy node. Any goroutine.
func (d *Detector) Duration() time.Duration {
	advanced := d.advanced.Load()
	if advanced == 0 || d.longWork.Load() > 0 || d.path.ScriptRunning() {
		return 0
	}
	return d.opts.Now() - time.Duration(max(advanced, d.excused.Load()))
}

// longWorkBytes is the smallest value that counts as long work. Otherwise a stream of small values on one event loop would hide
// that another loop hangs.
const longWorkBytes = 256 << 10

// LongWork runs work, which encodes or decodes a value of that size. Such work blocks an event loop but always finishes, so
// it is not a stall. Any goroutine.
func (d *Detector) LongWork(size int64, work func()) {
	if size >= longWorkBytes {
		d.longWork.Add(1)
		defer func() {
			d.excused.Store(int64(d.opts.Now()))
			d.longWork.Add(-1)
		}()
	}
	work()
}

// Pulse schedules the checks. It never blocks. On an idle node it completes the check itself, so that no other thread wakes up.
func (d *Detector) Pulse() {
	if d.path.ScriptRunning() {
		d.excused.Store(int64(d.opts.Now()))
	}
	d.pulsesLeft--
	if d.pulsesLeft > 0 {
		return
	}
	d.pulsesLeft = int(d.interval() / d.opts.Pulse)
	if seen := d.path.Progressed(); d.opts.Watchdog() == 0 && d.pulsesLeft > 0 && d.opts.Now()-seen < 2*d.opts.Pulse && d.path.StripesFree() {
		d.advanced.Store(int64(seen))
		return
	}
	select {
	case d.due <- struct{}{}:
	default:
	}
}

func (d *Detector) interval() time.Duration {
	if period := d.opts.Watchdog(); period > 0 {
		return min(d.opts.Interval(), period/4)
	}
	return d.opts.Interval()
}

// Run performs checks until quit is closed.
func (d *Detector) Run(quit <-chan struct{}) {
	next := time.NewTimer(0)
	defer next.Stop()
	for {
		select {
		case <-quit:
			return
		case <-d.due:
		case <-next.C:
		}
		began, interval := d.opts.Now(), d.interval()
		if !d.check(quit) {
			return
		}
		if d.opts.Now()-began > interval {
			d.opts.Recovered()
		}
		if d.opts.Pulse == 0 || interval < d.opts.Pulse {
			next.Reset(interval)
		}
	}
}

// check returns true when every loop has made progress and every stripe has been free, and false if quit is closed first.
func (d *Detector) check(quit <-chan struct{}) bool {
	var stepBegan atomic.Int64
	stepBegan.Store(int64(d.opts.Now()))
	advance := func() {
		now := int64(d.opts.Now())
		d.advanced.Store(now)
		stepBegan.Store(now)
	}
	done := make(chan struct{})
	defer close(done)
	go d.watch(&stepBegan, done)
	d.advanced.CompareAndSwap(0, int64(d.opts.Now()))
	if !d.awaitLoops(quit) {
		return false
	}
	advance()
	d.path.LockStripes(advance)
	return true
}

// watch calls Hung once for each step of a check that outlasts the watchdog's period, until done is closed. The period can change
// during a step.
func (d *Detector) watch(stepBegan *atomic.Int64, done <-chan struct{}) {
	var reported int64 // the start of the last step for which Hung was called
	for wait := d.interval(); ; {
		select {
		case <-done:
			return
		case <-time.After(wait):
		}
		wait = d.interval()
		if began, period := stepBegan.Load(), d.opts.Watchdog(); period > 0 && began != reported {
			if left := time.Duration(began) + period - d.opts.Now(); left > 0 {
				wait = min(wait, left)
			} else {
				reported = began
				d.opts.Hung()
			}
		}
	}
}

// progressPoll is how often a check looks at loops that are in a long round. Between two commands a loop only stores a
// timestamp, because a signal would slow the request path.
const progressPoll = 20 * time.Millisecond

func (d *Detector) awaitLoops(quit <-chan struct{}) bool {
	began, woken := d.opts.Now(), d.path.Wake()
	poll := time.NewTicker(progressPoll)
	defer poll.Stop()
	for {
		select {
		case <-woken:
			return true
		case <-poll.C:
			if d.path.Progressed() >= began {
				return true
			}
		case <-quit:
			return false
		}
	}
}
