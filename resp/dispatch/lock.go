package dispatch

import (
	"cmp"
	"io"
	"time"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/store/slot"
)

// A request with many arguments blocks its loop for about the time that it would take to run, because each attempt must parse it again.
const (
	wideArguments          = 1000
	lockTimeoutPerArgument = 300 * time.Nanosecond
)

func lockTimeoutOf(w *worker) time.Duration {
	if len(w.argv) < wideArguments || w.within { // the script on its own loop cannot release a stripe meanwhile
		return 0
	}
	return time.Duration(len(w.argv)) * lockTimeoutPerArgument
}

// lock begins the Txn over the stripes that the call needs. It returns false, with nothing locked, if that would take more than some
// microseconds beyond lockTimeoutOf. The caller must then call lockFailed.
func (w *worker) lock(flags command.Flags) bool {
	c, whole := w.client, flags&command.WholeDB != 0
	excludable := whole || len(w.slots) > 0
	switch {
	case c.policy.replays && whole: // it is not on a loop
		w.txn.BeginAll(w.d.store, w.nowMs)
	case c.policy.replays:
		w.txn.Begin(w.d.store, w.nowMs, w.slots...)
	case excludable && w.token.Excluded(w.nowMs) && !w.token.AwaitAdmission(w.nowMs, c.arrival == 0):
		return false
	default:
		var locked bool
		if whole {
			locked = w.txn.TryBeginAll(w.d.store, w.nowMs)
		} else {
			locked = w.txn.TryBegin(w.d.store, w.nowMs, w.slots...)
		}
		if locked {
			break
		}
		locked = w.waits.requests.Retry(&w.txn, cmp.Or(c.arrival, w.waits.arrivals+1), lockTimeoutOf(w))
		if !locked {
			if whole { // overlapping scripts never leave all stripes free, and reserving them would stop other commands too
				w.token.PauseScripts()
			}
			return false
		}
		if excludable && !w.stillAdmitted() {
			return false
		}
	}
	if whole {
		return true
	}
	// Save the Txn from hashing the call's keys again.
	if w.sole > 0 {
		w.txn.Know(w.argv[w.sole], w.spot)
	} else {
		w.txn.KnowAll(w.known)
	}
	return true
}

// reach is lock for work outside of calls. A failure says nothing about the data: the caller must come back, for example through
// lockWaits.later. A worker without a loop has no other clients to serve, so it blocks instead.
func (w *worker) reach(slots ...slot.Slot) bool {
	if w.loop == nil {
		w.txn.Begin(w.d.store, w.nowMs, slots...)
		return true
	}
	if w.token.Excluded(w.nowMs) && !w.token.AwaitAdmission(w.nowMs, false) {
		return false
	}
	return w.txn.TryBegin(w.d.store, w.nowMs, slots...) ||
		w.waits.others.Retry(&w.txn, uint64(w.d.store.Stripe(slots[0]))+1, 0) && w.stillAdmitted()
}

// stillAdmitted unlocks if a script has begun to exclude the worker while it was spinning for its stripes.
func (w *worker) stillAdmitted() bool {
	if w.token.Excluded(w.nowMs) && !w.token.AwaitAdmission(w.nowMs, false) {
		w.txn.End()
		return false
	}
	return true
}

// lockFailed keeps a request that lacks its stripes or the script token, or answers BUSY.
func (w *worker) lockFailed(c *client, cmd *command.Command) outcome {
	if !c.awaitLocks(w) {
		w.reject(c, cmd, w.d.scripts.BusyError())
		return answered
	}
	switch {
	case c.conn == nil:
		return yielded
	case w.inBuffer(w.argv):
		c.conn.YieldUntilWoken()
		return yielded
	case w.request.resumed:
		w.waits.ahead |= c.stripes
	case c.hook().Declines(): // the entry node sends it over a link
		w.reject(c, cmd, forwarding.LinkMustWait)
		return answered
	}
	return c.retryLater(w.keep(c, w.argv), cmd)
}

// awaitLocks records that the request on w waits for its slots or the script token. It returns false if a slow script forbids waiting.
func (c *client) awaitLocks(w *worker) bool {
	if w.within || w.d.gates.Closed()&GateBusy != 0 {
		return false
	}
	if c.arrival == 0 {
		w.waits.arrivals++
		c.arrival = w.waits.arrivals
		w.d.Stats.LockWaits.Inc()
	}
	w.waits.requests.Keep(c.arrival)
	c.stripes = maskOf(w.d.store, w.slots)
	return true
}

// retryLater repeats a request that is no longer in the client's input.
func (c *client) retryLater(p pending, cmd *command.Command) outcome {
	c.wait(p, forRetry)
	again := c.onLoop(func() {
		switch {
		case c.waitsFor != forRetry || c.conn.Closing() || c.conn.Doomed():
		case cmd.Flags&command.Blocking != 0 && c.conn.InputEnded(): // it would take data that another client can still receive
			c.conn.Close(io.EOF)
		default:
			c.resume(c.pending)
		}
	})
	c.w.waits.add(c.conn.Loop(), retry{again, c})
	return postponed
}

// endRound queues the worker for what it has failed to lock, and passes the script token on.
func (w *worker) endRound() {
	w.token.EndRound()
	w.waits.requests.EndRound()
	w.waits.others.EndRound()
}
