package dispatch

import (
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp/dispatch/internal/scripts"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/internal/lockwait"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// maxRestNs is how long AllStillWait holds without a wake. Only an attempt notices that a client has left, or is no longer idle.
const maxRestNs = int64(100 * time.Millisecond)

// lockWaits is the work of one worker that waits for stripes or for the script token. The loop repeats it in each round unless that
// is futile, and is woken when some may succeed. The worker's goroutine owns it.
type lockWaits struct {
	// Immutable.
	requests *store.LockWaiter // by client.arrival
	others   *store.LockWaiter // by stripe, for work outside of requests
	woken    chan struct{}     // for a worker without a loop

	loop atomic.Pointer[server.Loop] // the one to wake; written by the owner

	released  atomic.Bool // wake has been called since AllStillWait
	restUntil int64       // see maxRestNs

	arrivals uint64     // the last client.arrival
	retries  []retry    // oldest first; a request that is still in the client's input needs none
	retrying bool       // runRetries is running
	ahead    stripeMask // of the resumed requests in retries
}

// lockWait describes a client's request until it is answered.
type lockWait struct {
	arrival   uint64       // orders it among the requests of the loop that have failed to lock; otherwise 0
	stripes   stripeMask   // that it needs, if it has failed
	tokenMode scripts.Mode // 0 unless it needs the token
}

// retry is work for the end of a round.
type retry struct {
	run    func()
	client *client // if run repeats the client's request
}

// stripeMask is a set of stripes, modulo 64.
type stripeMask = uint64

func maskOf(s *store.Store, slots []slot.Slot) (m stripeMask) {
	for _, at := range slots {
		m |= 1 << (s.Stripe(at) % 64)
	}
	return m
}

func newLockWaits(s *store.Store) *lockWaits {
	q := &lockWaits{woken: make(chan struct{}, 1)}
	q.requests, q.others = s.NewLockWaiter(q.wake), s.NewLockWaiter(q.wake)
	return q
}

// wake starts a round. Any goroutine.
func (q *lockWaits) wake() {
	q.released.Store(true)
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
func (q *lockWaits) later(l *server.Loop, f func()) { q.add(l, retry{run: f}) }

func (q *lockWaits) add(l *server.Loop, r retry) {
	q.retries = append(q.retries, r)
	if !q.retrying {
		l.Again() // this round may have ended
	}
}

// runRetries calls the functions that were given to later. A request waits behind earlier ones on its stripes, which keeps the order
// in which a barrier has released them. It reports whether work remains.
func (q *lockWaits) runRetries() bool {
	retries := q.retries
	q.retries, q.retrying, q.ahead = make([]retry, 0, len(retries)), true, 0
	for _, r := range retries {
		if c := r.client; c != nil && c.stripes&q.ahead != 0 {
			q.retries, q.ahead = append(q.retries, r), q.ahead|c.stripes
		} else {
			r.run()
		}
	}
	q.retrying = false
	if len(q.retries) == 0 {
		q.retries = nil
	}
	return q.retries != nil
}

var _ lockwait.Judge = (*client)(nil)

// AllStillWait tells the event loop to leave all yielded requests alone while their stripes stay locked. Otherwise each round for
// another client would parse one of them, and visit the rest.
func (c *client) AllStillWait() bool {
	q, now := c.w.waits, c.conn.Loop().Mono
	if q.released.Swap(false) || now >= q.restUntil || c.d.gates.Closed()&GateBusy != 0 || c.w.token.Waiting() || !q.requests.KeepAll() {
		q.restUntil = now + maxRestNs
		return false
	}
	return true
}

// StillWaits tells the event loop not to parse a request again that cannot lock. Otherwise the cost of each release would grow with
// the number of waiting clients.
func (c *client) StillWaits() bool {
	w := c.w
	switch {
	case c.d.gates.Closed()&GateBusy != 0:
		return false
	case c.AwaitsScripts():
		w.waits.requests.Keep(c.arrival)
		return true
	}
	return w.waits.requests.Futile(c.arrival, c.stripes)
}

// AwaitsScripts reports whether the request lacks the script token, or is excluded by its holder.
func (c *client) AwaitsScripts() bool { return c.w.token.Futile(c.tokenMode, c.w.nowMs) }

// later is lockWaits.later for a function that needs the connection; see server.Conn.Do. On the client's loop.
func (c *client) later(f func()) { c.w.waits.later(c.conn.Loop(), c.onLoop(f)) }

// onLoop keeps the client on its loop until the result is called, which calls f.
func (c *client) onLoop(f func()) func() {
	c.retries++
	return func() {
		c.retries--
		c.conn.DoNow(f)
	}
}
