package dispatch

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// Units runs work of the node itself that is no client's call: handing over keys ends with
// their deletion. It is owned by one goroutine.
type Units struct{ w *worker }

// NewUnits returns a Units.
func (d *Dispatcher) NewUnits() *Units { return &Units{d.newBackgroundWorker()} }

// Run has f work on slots of a database as one unit: with their stripes held, its effects in the
// stream, its events after. Of its Ctx, f may use Txn, Effects and Notify. False, and f is not run,
// when the node is no primary or holds writes back.
func (u *Units) Run(nowMs int64, db int, slots *slot.Set, f func(*command.Ctx)) bool {
	w, d := u.w, u.w.d
	w.nowMs = nowMs
	w.txn.BeginSet(d.store, nowMs, slots)
	if d.gates.Closed()&(GatePause|GateLoading) != 0 || d.gates.View() != store.ViewPrimary {
		w.txn.End()
		return false
	}
	w.txn.SelectDB(db)
	e := &w.ctx.Effects
	e.Clear()
	e.Off = !d.sink.Active()
	f(&w.ctx)
	if w.txn.HasExpired() {
		w.settleExpired(0, 0)
	}
	if !e.Empty() {
		w.publish(e)
	}
	w.fireEvents()
	w.conclude()
	d.shipper.Ship()
	return true
}
