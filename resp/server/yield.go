package server

import "time"

// yieldRest is how long a loop sleeps after a round in which every request yielded.
const yieldRest = 20 * time.Microsecond

// Yield puts the running request back into the connection's input and ends its turn. The next round passes the request to the
// handler again. Unlike Pause, it stops reading, so the request still runs if the client disconnects.
// If the connection is paused as well, the request is passed again after Resume.
// REQUIRES: called inside Handler.Command, before any reply or change to the arguments.
func (c *Conn) Yield() {
	c.yielded = true
	c.lastMs.Store(c.loop.NowMs) // a client that waits for its reply is not idle
}

// restAfterYields keeps the loop from spinning while it has only requests that cannot run yet.
func (l *Loop) restAfterYields(executed int64) {
	if l.yields && executed == 0 {
		time.Sleep(yieldRest)
	}
	l.yields = false
}
