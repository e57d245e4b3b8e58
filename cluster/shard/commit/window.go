package commit

import (
	"slices"
	"time"
)

// This file slows bulk writers to the speed of the in-sync set. Every write waits for those before it in the stream, so an unbounded
// lag would stall all clients and make a healthy member late.

const (
	minWindowBytes = 512 << 10
	maxWindowBytes = 16 << 20
)

// window is how far a strict primary lets a pipeline run ahead of its in-sync set: by what the set has acknowledged in the last half
// of an ack timeout. It therefore grows until it fills the link, and then adds at most that time to the other clients' writes.
type window struct {
	acked  []sample // inSyncSet.acked at each Report within that time
	waiter *Waiter  // for the delayed writes, or nil
}

func (w *window) bytes() int64 {
	if len(w.acked) == 0 {
		return minWindowBytes
	}
	return min(max(w.acked[len(w.acked)-1].offset-w.acked[0].offset, minWindowBytes), maxWindowBytes)
}

func (s *State) resizeWindow(now time.Duration) {
	z := &s.set
	if z.alone() || z.acked < 0 { // no member has shown its speed
		z.window.acked = nil
		return
	}
	outdated := func(x sample) bool { return now-x.at > z.required.AckTimeout/2 }
	z.window.acked = append(slices.DeleteFunc(z.window.acked, outdated), sample{now, z.acked})
}

// Write describes a client's next write.
type Write struct {
	Previous int64 // the offset after the client's previous write
	Bytes    int64
	Large    bool // it may have to wait even if the client's earlier writes are committed
}

// Delays reports whether a write must wait, and until which offset is committed. A pipeline stays within the window. Other large
// writes may use twice as much, so that a pipeline cannot starve them.
func (s *State) Delays(w Write) (until int64, delayed bool) {
	z := &s.set
	if !z.holding || s.following || z.alone() {
		return 0, false
	}
	end, size := s.journal.Offset(), z.window.bytes()
	if w.Previous > z.acked {
		room := max(size-w.Bytes, 0)
		return min(w.Previous, end-room/2), end-z.acked > room
	}
	return end - size, w.Large && end-z.acked > 2*size
}

// AwaitWindow calls retry once until is committed, or earlier. All delayed writes share one waiter, so every caller must pass a
// function that retries them all.
func (s *State) AwaitWindow(until int64, retry func()) {
	goal := s.EndGoal(Committed)
	goal.Total -= goal.Offset - until
	goal.Offset = until
	w := s.set.window.waiter
	if w == nil || !slices.Contains(s.waiters, w) {
		s.set.window.waiter = &Waiter{Goal: goal, Done: func(Result) { retry() }}
		s.Watch(s.set.window.waiter)
	} else if until < w.Goal.Offset {
		w.Goal = goal
	}
}

// Congested returns nil if a write may run. Otherwise it returns a function that calls State.AwaitWindow. See Write for the arguments.
func (t *Tracker) Congested(previous, bytes int64, large bool) (await func(retry func())) {
	if !t.Holding() || t.Alone() {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	until, delayed := t.state.Delays(Write{Previous: previous, Bytes: bytes, Large: large})
	if !delayed {
		return nil
	}
	return func(retry func()) { t.update(func(s *State) { s.AwaitWindow(until, retry) }) }
}
