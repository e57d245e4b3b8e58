package server

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/resp/internal/lockwait"
)

// A loop that has only yielded requests waits in the poller. The time doubles between these bounds while none of them can run.
const (
	minYieldRest = int64(20 * time.Microsecond)
	maxYieldRest = int64(time.Millisecond)
)

// yieldState is the state of a connection whose next request cannot run yet. Owned by the loop.
type yieldState struct {
	expectsWake bool  // the running request has called YieldUntilWoken
	awaitsWake  bool  // so has the request that is retrying
	retrying    bool  // it is in Loop.ready or yieldedConns.waiting because its request has yielded
	muted       bool  // the poller ignores its input, which would end every wait
	bytes       int32 // its part of yieldedConns.bytes
}

// yieldedConns describes the yielded requests of a loop. Owned by the loop.
type yieldedConns struct {
	waiting []*Conn // they await a wake, and have Conn.ready set
	bytes   int64   // of their input, up to readSize each; see crowded
	unread  []*Conn // see deferRead

	// These describe the others, which are in Loop.ready.
	polling int   // since serveReady began
	resting int   // those that do not call for another round
	rest    int64 // the last wait in ns, or 0 if a request has run since
}

func (y *yieldedConns) add(c *Conn) {
	y.waiting, y.bytes = append(y.waiting, c), y.bytes+int64(c.yield.bytes)
}

// Yield puts the running request back into the connection's input and ends its turn. The next round passes the request to the
// handler again. Unlike Pause, it stops reading, so the request still runs if the client disconnects.
// If the connection is paused as well, the request is passed again after Resume.
// REQUIRES: called inside Handler.Command, before any reply or change to the arguments.
func (c *Conn) Yield() {
	c.yielded = true
	c.lastMs.Store(c.loop.monoMs()) // a client that waits for its reply is not idle
}

// YieldUntilWoken is Yield for a handler that calls Post when the request may be able to run. Without that call, the loop retries it
// after 10 ms.
func (c *Conn) YieldUntilWoken() {
	c.Yield()
	c.yield.expectsWake = true
}

// queueYielded schedules the retry of a request that has yielded. input counts its bytes and those behind it.
func (l *Loop) queueYielded(c *Conn, input int) {
	expectsWake := c.yield.expectsWake
	c.yield.expectsWake = false
	if c.paused > 0 || c.ready {
		return
	}
	c.yield.retrying, c.yield.awaitsWake = true, expectsWake
	if expectsWake {
		if judge, ok := c.Context.(lockwait.Judge); ok && judge.AwaitsScripts() {
			input = 0 // pipelines of scripts can wait all the time, and would keep the loop crowded for other clients
		}
		c.ready, c.yield.bytes = true, int32(min(input, readSize))
		l.yields.add(c)
	} else {
		l.yields.polling++
		l.makeReady(c)
	}
}

// readyWaiting gives the connections that await a wake a turn in this round, unless none of them can run.
func (l *Loop) readyWaiting() {
	y := &l.yields
	if len(y.waiting) == 0 {
		return
	}
	if judge, ok := y.waiting[0].Context.(lockwait.Judge); ok && judge.AllStillWait() {
		return
	}
	l.ready = slices.Insert(l.ready, 0, y.waiting...)
	clear(y.waiting)
	y.waiting, y.bytes = y.waiting[:0], 0
}

// skipRetry lets a yielded request wait for another round without an attempt, and reports whether it did.
func (l *Loop) skipRetry(c *Conn) bool {
	if !c.yield.retrying || !c.yield.awaitsWake || c.Closing() || c.paused > 0 {
		return false
	}
	if judge, ok := c.Context.(lockwait.Judge); !ok || !judge.StillWaits() {
		return false
	}
	l.yields.add(c)
	c.lastMs.Store(l.monoMs())
	return true
}

// muteIfRetrying stops the reports of input that the loop will not read before the yielded request has run.
func (c *Conn) muteIfRetrying() {
	if c.yield.retrying && !c.yield.muted {
		c.yield.muted = true
		c.watchReadable(false)
	}
}

// unmute undoes muteIfRetrying unless the request has yielded again.
func (c *Conn) unmute() {
	if c.yield.muted && !c.yield.retrying {
		c.yield.muted = false
		c.resumeReading()
	}
}

// restAfterYields lets the loop wait for events while it has only requests that cannot run yet.
func (l *Loop) restAfterYields(executed int64) {
	y := &l.yields
	y.resting = 0
	if y.polling > 0 && executed == 0 {
		y.resting = y.polling
		y.rest = min(max(2*y.rest, minYieldRest), maxYieldRest)
		l.WakeAt(l.Mono + y.rest)
		return
	}
	y.rest = 0
	if len(y.waiting) > 0 {
		l.WakeAt(l.Mono + lockwait.RetryNs)
	}
}
