package lockqueue

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// overtakeWindow is how long later callers may overtake a waiter.
	overtakeWindow = time.Millisecond
	// firstReservation is how long a waiter's first reservation lasts.
	firstReservation = time.Millisecond
)

// Queue orders the waiters for a set of locks. Any goroutine may use it.
type Queue struct {
	// Immutable.
	locks []*Lock
	start time.Time // all times are relative to it

	mu struct {
		sync.Mutex
		waiters           []*Waiter // in order of arrival
		watched, reserved Set       // the locks that have those bits
		timer             *time.Timer
		timerAt           time.Duration // when the timer ends a reservation, or 0
	}
}

// New returns the queue of locks.
func New(locks []*Lock) *Queue { return &Queue{locks: locks, start: time.Now()} }

// Request is what a Waiter waits for.
type Request struct {
	ID      uint64 // a Waiter keeps its place only while this stays the same
	Want    Set    // the locks that it needs together
	Blocker int    // the one that it could not take
	Others  Set    // the waiter is also woken when one of these is free, but has no place for them
	Urgent  bool   // later callers may not overtake it at first
	Holding bool   // it holds other locks, which a reservation may be waiting for, so it ignores reservations
}

// Waiter is one place in the queue.
type Waiter struct {
	// Wake asks the owner to try again. It must not block or use the Queue. Immutable.
	Wake func()

	priority atomic.Bool // expires is not 0; written under Queue.mu

	// Guarded by Queue.mu.
	request     Request
	queued      bool
	woken       bool          // for its Blocker, since the last Join
	wokenAt     time.Duration // shows how long its owner takes to retry, as when it runs long commands or needs another lock first
	overtaken   bool          // it has failed after a wake. A waiter that has only met a long holder needs no reservation.
	due         time.Duration // when it may no longer be overtaken
	expires     time.Duration // the end of its reservation, or 0
	reservation time.Duration // the length of its next one
}

// HasPriority reports whether the waiter has a reservation.
func (w *Waiter) HasPriority() bool { return w.priority.Load() }

func (w *Waiter) reserveUntil(t time.Duration) {
	w.expires = t
	w.priority.Store(t != 0)
}

// Join queues w after a failed attempt. It wakes w at once if the lock has been released since.
func (q *Queue) Join(w *Waiter, r Request) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Since(q.start)
	if !w.queued || w.request.ID != r.ID {
		q.removeLocked(w)
		q.mu.waiters = append(q.mu.waiters, w)
		w.due = now
		if !r.Urgent {
			w.due += overtakeWindow
		}
		w.queued, w.overtaken, w.reservation = true, r.Urgent, firstReservation
	} else if w.woken {
		w.overtaken, w.reservation = true, max(w.reservation, 2*(now-w.wokenAt))
	}
	w.request, w.woken = r, false
	q.advanceLocked(now)
}

// Watch replaces Request.Others of a queued waiter. Unlike Join, it does not ask for another reservation.
func (q *Queue) Watch(w *Waiter, others Set) {
	q.mu.Lock()
	defer q.mu.Unlock()
	w.request.Others = others
	q.advanceLocked(time.Since(q.start))
}

// Leave removes w from the queue, and ends its reservation.
func (q *Queue) Leave(w *Waiter) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.removeLocked(w)
	q.advanceLocked(time.Since(q.start))
}

func (q *Queue) removeLocked(w *Waiter) {
	if i := slices.Index(q.mu.waiters, w); i >= 0 {
		q.mu.waiters = slices.Delete(q.mu.waiters, i, i+1)
		w.queued = false
		w.reserveUntil(0)
	}
}

// Advance wakes the waiters that can proceed; see Lock.Unlock.
func (q *Queue) Advance() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.advanceLocked(time.Since(q.start))
}

// advanceLocked loses no wakeup, because it marks a lock as watched before it looks whether that lock is held.
func (q *Queue) advanceLocked(now time.Duration) {
	var watch Set
	for _, w := range q.mu.waiters {
		watch.AddAll(&w.request.Others)
		if !w.woken {
			watch.Add(w.request.Blocker)
		}
	}
	q.mark(watched, &q.mu.watched, watch)
	q.reserveLocked(now)
	for _, w := range q.mu.waiters {
		r := &w.request
		switch {
		case w.woken && r.Others == Set{}:
			continue
		case !w.woken && !q.locks[r.Blocker].Held() && (w.expires != 0 || r.Holding || !q.mu.reserved.Has(r.Blocker)):
			w.woken, w.wokenAt = true, now
		case !q.anyFreeLocked(&r.Others):
			continue
		}
		r.Others = Set{}
		w.Wake()
	}
}

// reserveLocked ends the reservations that have expired, and makes those that are due.
func (q *Queue) reserveLocked(now time.Duration) {
	var (
		all  Set
		next time.Duration
	)
	for _, w := range q.mu.waiters {
		r := &w.request
		if w.expires != 0 && now >= w.expires {
			w.reserveUntil(0)
			w.reservation *= 2
			if !w.woken { // another long holder has stopped it, and the wait so far shows how long those take
				w.reservation = max(w.reservation, now-w.due)
			}
		}
		if w.expires == 0 && !w.woken && w.overtaken && now >= w.due && !q.locks[r.Blocker].Held() && !all.overlaps(&r.Want) {
			w.reserveUntil(now + w.reservation)
		}
		if w.expires != 0 {
			all.AddAll(&r.Want)
			if next == 0 || w.expires < next {
				next = w.expires
			}
		}
	}
	q.mark(reserved, &q.mu.reserved, all)
	q.scheduleLocked(now, next)
}

// scheduleLocked calls Advance at the given time, or never if that is 0.
func (q *Queue) scheduleLocked(now, at time.Duration) {
	switch m := &q.mu; {
	case at == m.timerAt:
	case at == 0:
		m.timer.Stop()
	case m.timer == nil:
		m.timer = time.AfterFunc(at-now, q.Advance)
	default:
		m.timer.Reset(at - now)
	}
	q.mu.timerAt = at
}

func (q *Queue) anyFreeLocked(locks *Set) bool {
	for i := range locks.All() {
		if q.locks[i].state.Load()&(held|reserved) == 0 {
			return true
		}
	}
	return false
}

// mark sets a bit in exactly the locks of now. marked lists those that have it.
func (q *Queue) mark(bit uint32, marked *Set, now Set) {
	var changed Set
	for i := range changed {
		changed[i] = marked[i] ^ now[i]
	}
	for i := range changed.All() {
		if now.Has(i) {
			q.locks[i].state.Or(bit)
		} else {
			q.locks[i].state.And(^bit)
		}
	}
	*marked = now
}
