package store

import (
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/store/internal/lockqueue"
)

// LockWaiter waits for stripes on behalf of an event loop, which must not block. The loop repeats its failed attempts in each round.
// One of them has a place in the queue of the stripes, and keeps it until it succeeds or is not repeated. Then the attempt with the
// lowest ID follows, so none starves if IDs ascend. One goroutine owns the LockWaiter.
type LockWaiter struct {
	s      *Store
	waiter lockqueue.Waiter
	woken  atomic.Bool // busy is out of date; any goroutine sets it

	queuedID uint64        // of the attempt that has the place, or 0
	busy     lockqueue.Set // the stripes that have stopped an attempt in the previous round, so spinning is futile

	// These describe the current round.
	next lockqueue.Request // of the attempt that will have the place; Others has all stripes that have stopped an attempt
	kept bool              // see Keep
	all  bool              // see KeepAll
}

// NewLockWaiter returns a LockWaiter. It calls wake, from any goroutine, when an attempt may succeed. wake must not block.
func (s *Store) NewLockWaiter(wake func()) *LockWaiter {
	w := &LockWaiter{s: s}
	w.waiter.Wake = func() {
		w.woken.Store(true)
		wake()
	}
	return w
}

// Retry continues a TryBegin, TryBeginAll or TryBeginStripe of t that has just failed. It spins for some microseconds, and then blocks
// for about timeout. It reports whether t has begun. id identifies the attempt across rounds, and is not 0.
func (w *LockWaiter) Retry(t *Txn, id uint64, timeout time.Duration) bool {
	if w.woken.Swap(false) {
		w.busy = lockqueue.Set{}
	}
	queued := id == w.queuedID
	priority := queued && w.waiter.HasPriority()
	blocker := t.tryLock(0, priority)
	if blocker != noStripe && w.next.ID == 0 && !w.busy.Has(blocker) { // a round wastes one wait at most
		blocker = t.tryLock(lockSpins, priority)
		if blocker != noStripe && timeout > 0 && !priority {
			deadline := time.Now().Add(timeout)
			if t.awaitLock(blocker, func() bool { return time.Now().After(deadline) }) {
				blocker = noStripe
			}
		}
	}
	if blocker == noStripe {
		if queued {
			w.leave()
		}
		return true
	}
	n := &w.next
	n.Others.Add(blocker)
	if n.ID == 0 || queued || id < n.ID && n.ID != w.queuedID {
		n.ID, n.Want, n.Blocker = id, t.held, blocker
	}
	return false
}

// Futile reports whether an attempt can be left out, because one of its stripes has just stopped an attempt that precedes it.
// In stripes, bit n stands for every stripe that equals n modulo 64.
func (w *LockWaiter) Futile(id, stripes uint64) bool {
	n := &w.next
	if id == w.queuedID || n.ID > id && n.ID != w.queuedID {
		return false
	}
	var blockers uint64
	for _, word := range n.Others {
		blockers |= word
	}
	return blockers&stripes != 0
}

// Keep counts as a repetition of an attempt that has failed for another reason in this round.
func (w *LockWaiter) Keep(id uint64) { w.kept = w.kept || id == w.queuedID }

// KeepAll counts as a repetition of all attempts that have failed in the previous round. It returns false if there were none.
func (w *LockWaiter) KeepAll() bool {
	if w.queuedID == 0 {
		return false
	}
	w.kept, w.all = true, true
	w.next.Others.AddAll(&w.busy)
	return true
}

// EndRound queues the attempts that have failed since its last call.
func (w *LockWaiter) EndRound() {
	if w.queuedID == 0 && w.next.ID == 0 {
		w.busy, w.next.Others, w.all = lockqueue.Set{}, lockqueue.Set{}, false
		return
	}
	switch {
	case w.kept && w.queuedID != 0 && w.next.ID != w.queuedID:
		w.s.lockQueue.Watch(&w.waiter, w.next.Others)
	case w.next.ID != 0:
		w.queuedID = w.next.ID
		w.s.lockQueue.Join(&w.waiter, w.next)
	default:
		w.leave()
	}
	w.busy, w.next, w.kept, w.all = w.next.Others, lockqueue.Request{}, false, false
}

func (w *LockWaiter) leave() {
	w.queuedID = 0
	w.s.lockQueue.Leave(&w.waiter)
	if w.all { // one of the attempts that were left out must take the place
		w.waiter.Wake()
	}
}
