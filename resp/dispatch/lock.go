package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/calls"
	"github.com/sextantdb/sextant/resp/dispatch/internal/scripts"
	"github.com/sextantdb/sextant/store/slot"
)

// lockRetry says what becomes of a request that a script keeps from running.
type lockRetry uint8

const (
	answerBusy     lockRetry = iota
	retrySoon                // it needs a stripe, whose release is not signaled
	retryWhenWoken           // its loop is in the queue of the script token
)

// lockSpins is how many stripe locks a worker tries before it waits.
const lockSpins = 4096

// lock begins the Txn over the stripes that the call needs. If a script holds one, it may return false with nothing locked. The
// caller must then call lockFailed.
func (w *worker) lock(flags command.Flags) bool {
	switch {
	case w.tryLock(flags):
	case w.client.policy.replays || w.token.Alone(): // the first is not on a loop, and the second meets no script
		w.begin(flags)
	case flags&command.WholeDB != 0: // it queues, because overlapping scripts never leave all stripes free at once
		if !w.takeToken(scripts.Blocking) {
			return false
		}
		w.begin(flags)
		w.token.Unblock()
	default:
		return w.awaitLock(flags)
	}
	return true
}

// lockFailed queues the call on its loop, or answers BUSY.
func (w *worker) lockFailed(c *client, cmd *command.Command) outcome {
	retry := w.retry
	if w.retry = answerBusy; retry == answerBusy {
		w.reject(c, cmd, w.d.scripts.BusyError())
		return answered
	}
	if !c.lockWaited {
		c.lockWaited = true
		w.d.Stats.LockWaits.Inc()
	}
	if retry == retryWhenWoken {
		c.conn.YieldUntilWoken()
	} else {
		c.conn.Yield()
	}
	return yielded
}

// awaitLock handles contention. The worker blocks on the stripes only while no other script runs.
func (w *worker) awaitLock(flags command.Flags) bool {
	// Most stripes are free again within a microsecond, which is less than a round or a sleep costs.
	for tries := 0; tries < lockSpins && w.spunAt != w.mono; tries += len(w.slots) {
		if w.tryLock(flags) {
			return true
		}
	}
	for wait := calls.MinBackoff; !w.token.WhileAlone(func() { w.begin(flags) }); wait = min(2*wait, calls.MaxBackoff) {
		if w.token.MustAnswerBusy() {
			return false
		}
		if same(w.request.argv, w.argv) { // the loop cannot repeat a request that was postponed earlier
			w.retry, w.spunAt = retrySoon, w.mono
			return false
		}
		time.Sleep(wait)
		if w.tryLock(flags) {
			return true
		}
	}
	w.d.Stats.LockWaits.Inc()
	return true
}

// reach begins the Txn over slots, for work outside of calls. It reports false, and has locked nothing, when a script runs
// that holds or excludes some of them.
func (w *worker) reach(slots ...slot.Slot) bool {
	if w.token.Excluded(w.nowMs) {
		return false
	}
	return w.txn.TryBegin(w.d.store, w.nowMs, slots...) || w.token.WhileAlone(func() { w.txn.Begin(w.d.store, w.nowMs, slots...) })
}

func (w *worker) begin(flags command.Flags) {
	if flags&command.WholeDB != 0 {
		w.txn.BeginAll(w.d.store, w.nowMs)
		return
	}
	w.txn.Begin(w.d.store, w.nowMs, w.slots...)
	w.tellSpot()
}

func (w *worker) tryLock(flags command.Flags) bool {
	if w.token.Excluded(w.nowMs) && (len(w.slots) > 0 || flags&command.WholeDB != 0) {
		return false
	}
	if flags&command.WholeDB != 0 {
		return w.txn.TryBeginAll(w.d.store, w.nowMs)
	}
	if !w.txn.TryBegin(w.d.store, w.nowMs, w.slots...) {
		return false
	}
	w.tellSpot()
	return true
}

// tellSpot saves the Txn that has just begun from hashing the call's keys again.
func (w *worker) tellSpot() {
	if w.sole > 0 {
		w.txn.Know(w.argv[w.sole], w.spot)
	} else {
		w.txn.KnowAll(w.known)
	}
}
