package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/calls"
	"github.com/sextantdb/sextant/store/slot"
)

// lock begins the Txn over the stripes that the call needs. If a script holds one, it may return false with nothing locked. The
// caller must then call lockFailed.
func (w *worker) lock(flags command.Flags) bool {
	if w.client.policy.replays { // it does not run on an event loop
		if !w.tryLock(flags) {
			w.begin(flags)
		}
		return true
	}
	for w.tryLock(flags) || w.awaitLock(flags) {
		if flags&command.RunsScript == 0 || !w.d.anyLoopWaits() {
			return true
		}
		w.txn.End() // a loop that is already blocked on a stripe must not wait for this script
		time.Sleep(calls.MinBackoff)
	}
	return false
}

// lockFailed schedules the call for the next round, or answers BUSY.
func (w *worker) lockFailed(c *client, cmd *command.Command) outcome {
	if w.mustYield {
		w.mustYield = false
		c.conn.Yield()
		return yielded
	}
	w.reject(c, cmd, w.d.scripts.BusyError())
	return answered
}

// scriptLockFlags adds WholeDB for a script that could not safely lock more stripes later; see package scripts.
func (w *worker) scriptLockFlags(c *client, flags command.Flags, gates Gate) command.Flags {
	if c.policy.replays || w.d.router == nil && gates&GateMoving != 0 || len(w.d.workers) > 1 && w.mayUseAnyKey(c) {
		flags |= command.WholeDB
	}
	w.scripts.SetWholeDB(flags&command.WholeDB != 0)
	return flags
}

// awaitLock handles contention. While a script runs, a request with keys yields, so that the loop serves its other clients. A call
// that needs all stripes, or that was postponed earlier, polls instead.
func (w *worker) awaitLock(flags command.Flags) bool {
	// Most stripes are free again within a microsecond, and sleeping stalls every client of this loop for much longer.
	for tries := 0; tries < lockSpins && flags&command.WholeDB == 0 && w.spunAt != w.mono; tries += len(w.slots) {
		if w.tryLock(flags) {
			return true
		}
	}
	starves := false
	defer func() {
		if starves {
			w.d.scripts.AddStarving(-1)
		}
	}()
	for wait := calls.MinBackoff; !w.noScript(flags); wait = min(2*wait, calls.MaxBackoff) {
		if w.within || w.d.gates.Closed()&GateBusy != 0 {
			return false
		}
		if flags&command.WholeDB == 0 && same(w.request.argv, w.argv) {
			w.mustYield, w.spunAt = true, w.mono
			return false
		}
		if !starves && wait == calls.MaxBackoff && flags&command.WholeDB != 0 {
			starves = true
			w.d.scripts.AddStarving(1)
		}
		time.Sleep(wait)
		if w.tryLock(flags) {
			return true
		}
	}
	w.begin(flags)
	w.waits.Store(false)
	return true
}

// noScript reports whether no other worker runs a script. Then waits is set, and a script that comes now lets this worker
// have its stripes before it begins: it counts in scripts.Monitor.Running before it locks, and looks at waits once it has.
func (w *worker) noScript(flags command.Flags) bool {
	w.waits.Store(true)
	others := w.d.scripts.Running()
	if flags&command.RunsScript != 0 {
		others--
	}
	if others > 0 {
		w.waits.Store(false)
	}
	return others <= 0
}

// anyLoopWaits reports whether a loop's worker waits for stripes.
func (d *Dispatcher) anyLoopWaits() bool {
	for _, w := range d.workers {
		if w.waits.Load() {
			return true
		}
	}
	return false
}

// reach begins the Txn over slots, for work outside of calls. It reports false, and has locked nothing, when a script runs
// that holds some of them.
func (w *worker) reach(slots ...slot.Slot) bool {
	if w.txn.TryBegin(w.d.store, w.nowMs, slots...) {
		return true
	}
	if !w.noScript(0) {
		return false
	}
	w.txn.Begin(w.d.store, w.nowMs, slots...)
	w.waits.Store(false)
	return true
}

// lockSpins is how many stripe locks a worker tries before it sleeps.
const lockSpins = 4096

func (w *worker) begin(flags command.Flags) {
	if flags&command.WholeDB != 0 {
		w.txn.BeginAll(w.d.store, w.nowMs)
		return
	}
	w.txn.Begin(w.d.store, w.nowMs, w.slots...)
	w.tellSpot()
}

func (w *worker) tryLock(flags command.Flags) bool {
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

// ExcludeScripts lets the handler of c, and what it gives to AfterUnlock, wait for all stripes on the event loop. It waits for the
// running scripts to end, and keeps new ones from starting until the request has finished. It returns BUSY if a script has exceeded
// busy-reply-threshold. REQUIRES: the node is not in cluster mode, so a script on another loop holds every stripe.
func ExcludeScripts(c *command.Ctx) resp.Error {
	w, ok := c.Host.(*worker)
	if !ok {
		return ""
	}
	for stripe := range w.d.store.Stripes() {
		if w.txn.HoldsStripe(stripe) { // in EXEC; any other script is still waiting for this stripe
			w.waits.Store(true)
			return ""
		}
	}
	w.d.scripts.AddStarving(1)
	defer w.d.scripts.AddStarving(-1)
	for wait := calls.MinBackoff; !w.noScript(0); wait = min(2*wait, calls.MaxBackoff) {
		if w.within || w.d.gates.Closed()&GateBusy != 0 {
			return w.d.scripts.BusyError()
		}
		time.Sleep(wait) // a script does not signal its end
	}
	return ""
}
