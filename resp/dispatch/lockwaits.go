package dispatch

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp/dispatch/internal/calls"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// recheckNs is the longest time between two attempts. Nothing wakes a loop when a script becomes slow, and its requests must get BUSY.
const recheckNs = int64(10 * time.Millisecond)

// lockWaits is the work of one worker that waits for stripes or for the script token. The loop repeats all of it in every round, and
// is woken when some may succeed. The worker's goroutine owns it.
type lockWaits struct {
	// Immutable.
	requests *store.LockWaiter // by client.arrival
	others   *store.LockWaiter // by stripe, for work outside of requests
	woken    chan struct{}     // for a worker without a loop

	loop atomic.Pointer[server.Loop] // the one to wake; written by the owner

	arrivals uint64    // the last client.arrival
	retries  []func()  // oldest first; a request that is still in the client's input needs none
	retrying bool      // runRetries is running
	ahead    *slot.Set // the slots of the resumed requests in retries, or nil if there are none
}

func newLockWaits(s *store.Store) *lockWaits {
	q := &lockWaits{woken: make(chan struct{}, 1)}
	q.requests, q.others = s.NewLockWaiter(q.wake), s.NewLockWaiter(q.wake)
	return q
}

// wake starts a round. Any goroutine.
func (q *lockWaits) wake() {
	if l := q.loop.Load(); l != nil {
		l.Post(func() {})
		return
	}
	select {
	case q.woken <- struct{}{}:
	default:
	}
}

// sleep replaces the time between two rounds for a worker without a loop.
func (q *lockWaits) sleep() {
	select {
	case <-q.woken:
	case <-time.After(calls.MaxBackoff):
	}
}

// later calls f at the end of a round of l, between two requests.
func (q *lockWaits) later(l *server.Loop, f func()) {
	if q.retries = append(q.retries, f); !q.retrying {
		l.Again() // this round may have ended
	}
}

// runRetries calls the functions that were given to later.
func (q *lockWaits) runRetries(l *server.Loop) {
	retries := q.retries
	q.retries, q.retrying, q.ahead = nil, true, nil
	for _, f := range retries {
		f()
	}
	if q.retrying = false; len(q.retries) > 0 {
		l.WakeAt(l.Mono + recheckNs)
	}
}

// keepAhead makes later resumed requests on these slots wait too, which keeps the order in which a barrier has released them.
func (q *lockWaits) keepAhead(slots []slot.Slot) {
	if q.ahead == nil {
		q.ahead = new(slot.Set)
	}
	for _, s := range slots {
		q.ahead.Add(s)
	}
}

// isBehind reports whether keepAhead applies to a request.
func (q *lockWaits) isBehind(slots []slot.Slot) bool {
	return q.ahead != nil && slices.ContainsFunc(slots, q.ahead.Has)
}

// later is lockWaits.later for a function that needs the connection; see server.Conn.Do. On the client's loop.
func (c *client) later(f func()) {
	c.retries++
	c.w.waits.later(c.conn.Loop(), func() {
		c.retries--
		c.conn.DoNow(f)
	})
}
