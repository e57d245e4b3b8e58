package endpoint

import (
	"context"
	"time"

	"github.com/sextantdb/sextant/resp/session"
)

// A stopping entry node closes its clients in two phases. In the first, it still serves them and closes each one when it is idle.
// A connection pool then notices the close before its next request, and the application sees no error. In the second, it runs no
// further requests and makes no retries, and closes each client after the replies in transit.
//
// In both phases, blocked clients are unblocked on the owner, so that an element that was just taken for one still reaches it.

const (
	drainServeTime = time.Second           // of the first phase
	drainIdleTime  = 20 * time.Millisecond // longer than the pause between the requests of one operation
	drainScanEvery = 5 * time.Millisecond
)

// drainState is a loop's progress in Drain. Owned by the loop.
type drainState struct {
	begun    bool
	refusing bool // the second phase
}

// Drain closes all clients, and returns early if ctx ends. It does not wait for a client to read its replies. The loops must be
// running.
func (e *Endpoint) Drain(ctx context.Context) {
	scan := time.NewTicker(drainScanEvery) // there is no signal for a client that becomes idle
	defer scan.Stop()
	for began := time.Now(); e.serving.Load() > 0; {
		e.refusing.Store(time.Since(began) >= drainServeTime)
		for _, l := range e.loops {
			// The second Post lets the loop read the requests that have arrived before it looks for idle clients.
			l.events.Post(func() { l.events.Post(l.closeIdle) })
		}
		select {
		case <-scan.C:
		case <-ctx.Done():
			return
		}
	}
}

func (l *loop) closeIdle() {
	first := !l.drain.begun
	l.drain = drainState{begun: true, refusing: l.e.refusing.Load()}
	for c := range l.clients {
		switch t := c.task; {
		case t != nil && first:
			c.setOwed(true)
			if t.blocked {
				c.Unblock(true)
			}
		case t != nil || len(c.inFlight) > 0 || c.scatter != nil:
		case c.queue.len() > 0 && (!c.stalled || !l.drain.refusing):
		case l.drain.refusing || c.idle():
			c.hangUp()
		}
	}
}

// idle reports whether the client is between two operations. REQUIRES: it has no request in transit.
func (c *conn) idle() bool {
	n := c.socket.Numbers()
	return n.Qbuf == 0 && !c.socket.Paused() && len(c.watches) == 0 && !c.sess.Any(session.Multi) &&
		n.Idle >= drainIdleTime
}
