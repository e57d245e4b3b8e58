package scripts

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Mode is a way to hold the Token. Its value is the holder's share of Token.state.
type Mode int64

const (
	// Shared is for a script that can be repeated, or refused, if it cannot get the stripe of an undeclared key.
	Shared Mode = 1
	// NoScripts keeps scripts from running, for a handler that blocks its loop on stripes. Its wait then ends without SCRIPT KILL.
	NoScripts Mode = 1 << 20
	// Exclusive is for a script that must get every stripe that it asks for. No other script runs, so it cannot deadlock.
	Exclusive Mode = 1 << 40
)

// admits reports whether m is compatible with the holders in state.
func (m Mode) admits(state int64) bool {
	if m == Exclusive {
		return state == 0
	}
	own := int64(m * (NoScripts - 1)) // the 20 bits that count the holders of m
	return state&^own == 0
}

const (
	// overtakeWindow is how long a Waiter lets later requests overtake it. Overtaking keeps the Token in use while the Waiter wakes up.
	overtakeWindow = int64(5 * time.Millisecond)
	// wakeTimeout is the time after which a woken Waiter that has not retried is first passed over, because its loop is running a long
	// command or lacks a CPU.
	wakeTimeout = int64(5 * time.Millisecond)
)

// Token decides which scripts may run together. Taking it never blocks: a worker that fails joins a queue and retries.
// Any goroutine may use it. Times are in nanoseconds.
type Token struct {
	reserved atomic.Pointer[Waiter] // has waited for overtakeWindow; written under mu
	queued   atomic.Bool            // mu.queue is not empty; written under mu

	mu struct {
		sync.Mutex
		queue []*Waiter // in order of arrival
	}

	_     [64]byte     // every script writes the next field
	state atomic.Int64 // the sum of the holders' modes
	_     [64]byte
}

// Waiter is one worker's place in the queue for one Mode.
type Waiter struct {
	// Immutable.
	Mode Mode
	Wake func() // asks the worker to retry, and must not block

	// Guarded by Token.mu.
	since, wokenAt int64
	timeout        int64 // wakeTimeout, or twice its longest delay since it was queued, so that a slow loop does not starve
	woken          bool
}

// Take reports whether the caller now holds the Token in w.Mode.
func (t *Token) Take(w *Waiter) bool {
	if r := t.reserved.Load(); r != nil && r != w && !w.Mode.admits(int64(r.Mode)) {
		return false
	}
	for state := t.state.Load(); w.Mode.admits(state); state = t.state.Load() {
		if t.state.CompareAndSwap(state, state+int64(w.Mode)) {
			return true
		}
	}
	return false
}

// Force takes the Token as Shared regardless of other holders, for a replayed script. It must lock all stripes before it starts.
func (t *Token) Force() { t.state.Add(int64(Shared)) }

// Release gives the Token back. It wakes no Waiter, so that a pipeline of scripts keeps it; see Pass.
func (t *Token) Release(m Mode) { t.state.Add(-int64(m)) }

// Scripts returns the number of holders that may run a script.
func (t *Token) Scripts() int64 {
	state := t.state.Load()
	return state%int64(NoScripts) + state/int64(Exclusive)
}

// Queued reports whether any worker waits.
func (t *Token) Queued() bool { return t.queued.Load() }

// Join queues w after a failed Take. If w is queued already, it keeps its place.
func (t *Token) Join(w *Waiter, now int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !slices.Contains(t.mu.queue, w) {
		t.mu.queue, w.since, w.timeout = append(t.mu.queue, w), now, wakeTimeout
		t.queued.Store(true)
	} else if w.woken {
		w.timeout = max(w.timeout, 2*(now-w.wokenAt))
	}
	w.woken = false
	t.advance(now)
}

// Leave removes w from the queue.
func (t *Token) Leave(w *Waiter, now int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.queue = slices.DeleteFunc(t.mu.queue, func(other *Waiter) bool { return other == w })
	t.queued.Store(len(t.mu.queue) > 0)
	t.advance(now)
}

// Pass wakes the next Waiter if the Token is free for it. A loop calls it at the end of a round.
func (t *Token) Pass(now int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance(now)
}

// advance reserves the Token for the first Waiter if that is due, and wakes it and those that can run with it. REQUIRES: mu is held.
func (t *Token) advance(now int64) {
	present := func(w *Waiter) bool { return !w.woken || now-w.wokenAt <= w.timeout }
	at := slices.IndexFunc(t.mu.queue, present)
	var reserved *Waiter
	if at >= 0 && now-t.mu.queue[at].since > overtakeWindow {
		reserved = t.mu.queue[at]
	}
	if t.reserved.Load() != reserved {
		t.reserved.Store(reserved)
	}
	if at < 0 || !t.mu.queue[at].Mode.admits(t.state.Load()) {
		return
	}
	first := t.mu.queue[at]
	for _, w := range t.mu.queue[at:] {
		if !w.woken && (w == first || w.Mode.admits(int64(first.Mode))) {
			w.woken, w.wokenAt = true, now
			w.Wake()
		}
	}
}
