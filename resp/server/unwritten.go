package server

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp"
)

// This file holds the replies to writes that the handler could not pass to the kernel in their own round. A round that writes its log
// in Handler.BeforeWrite, as most do, creates no hold.

// WriteLog is the log that holds the writes of the clients.
type WriteLog interface {
	// Written returns how many bytes of the log the kernel has. If a write has failed, it also returns the reply for the commands beyond.
	Written() (total int64, failure resp.Error)
}

// unwritten is the part of a Loop that waits for a WriteLog.
type unwritten struct {
	replies []writeReply // of the current round; owned by the loop
	log     WriteLog     // nil unless a hold waits for it; owned by the loop
	until   int64        // the highest total that a hold waits for; owned by the loop
	awaited atomic.Bool  // log is not nil; written by the loop
}

// writeReply is the position of a reply in a connection's output.
type writeReply struct {
	conn  *Conn
	start int64
}

// Wrote says that the running command has appended to the log, so that HoldWriteReplies applies to its reply. On the loop.
func (c *Conn) Wrote() {
	u := &c.loop.unwritten
	if n := len(u.replies); n == 0 || u.replies[n-1].conn != c {
		u.replies = append(u.replies, writeReply{c, c.mark})
	}
}

// HoldWriteReplies keeps back the replies to the writes of this round until log has written total bytes. It reports whether there are
// any. REQUIRES: called inside Handler.BeforeWrite.
func (l *Loop) HoldWriteReplies(log WriteLog, total int64) bool {
	u := &l.unwritten
	held := false
	for _, r := range u.replies {
		c := r.conn
		if c.gone || c.detached {
			continue
		}
		at, _ := slices.BinarySearchFunc(c.holds, r.start, func(h hold, start int64) int { return cmp.Compare(h.start, start) })
		c.addHold(at, hold{written: total, start: r.start})
		held = true
	}
	for _, c := range l.holding {
		if c.deferral != nil && c.deferral.AwaitLog(total) {
			c.deferredLog, held = total, true
		}
	}
	if held {
		u.log, u.until = log, total
		u.awaited.Store(true)
	}
	return held
}

// LogChanged announces that the result of WriteLog.Written may have changed. Any goroutine.
func (s *Server) LogChanged() {
	for _, l := range s.loops {
		if l.unwritten.awaited.Load() {
			l.poll.wake()
		}
	}
}

// forget undoes Wrote for the running command of c.
func (u *unwritten) forget(c *Conn) {
	if n := len(u.replies); n > 0 && u.replies[n-1] == (writeReply{c, c.mark}) {
		u.replies = slices.Delete(u.replies, n-1, n)
	}
}

// moveBack makes the round's replies of c start at from or earlier, because the output behind it is being rewritten.
func (u *unwritten) moveBack(c *Conn, from int64) {
	for i := range u.replies {
		if r := &u.replies[i]; r.conn == c {
			r.start = min(r.start, from)
		}
	}
}

// endRound forgets the replies of the round.
func (u *unwritten) endRound() {
	clear(u.replies)
	u.replies = u.replies[:0]
}

// reviewLog returns how much of the log the held replies may count on. If the log has failed, it first fails the replies beyond that.
func (l *Loop) reviewLog() (written int64) {
	u := &l.unwritten
	if u.log == nil {
		return math.MaxInt64
	}
	written, failure := u.log.Written()
	if failure != "" {
		for _, c := range l.holding {
			l.releaseUntil(c, l.srv.released.Load(), written)
			if c.deferral != nil && c.deferredLog > written {
				c.Close(nil)
			} else if slices.ContainsFunc(c.holds, func(h hold) bool { return h.written > written }) {
				c.failUnwritten(failure)
			}
		}
	}
	if failure != "" || written >= u.until {
		u.log = nil
		u.awaited.Store(false)
	}
	return written
}

// failUnwritten replaces the held replies by failure. It closes a connection whose handler may still have such a reply.
func (c *Conn) failUnwritten(failure resp.Error) {
	if c.noRecant || c.busy() || c.owed && !c.suspended {
		c.Close(nil)
		return
	}
	c.holds = []hold{{start: c.holds[0].start, end: c.position()}}
	c.replaceHeld(func(hold) resp.Error { return failure })
	c.doubt = failure
}
