package dispatch

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// This file connects package housekeeping to the event loops and to the journal.

// Housekeeping implements server.Handler.
func (d *Dispatcher) Housekeeping(l *server.Loop, tick bool) {
	w := d.workers[l.Index()]
	if w.keeper.ReviewListeners(l); tick || w.keeper.Pending() {
		w.enterRound(l)
		if tick {
			w.tick()
			w.keeper.Tick(l)
		}
		w.keeper.Run(l)
		w.unshipped = true
	}
	if w.unshipped { // otherwise it would only send, or wait for, parts of the rounds of other loops
		d.shipper.Ship()
	}
	d.pace()
	if d.fill() {
		l.Again()
	}
}

// tick does the periodic work of the request path itself.
func (w *worker) tick() {
	d := w.d
	w.prefetch.worthwhile = d.worthPrefetching()
	w.ctx.Effects.Shrink()
	w.spare.Shrink()
	w.prefetch.begin() // its keys keep input buffers alive
	w.trimScratch()
	if d.router != nil && d.Stats.BlockingKeys.Load() != 0 && !d.handingOver() {
		w.waker.Redirect(w.index, len(d.workers))
	}
}

// keeperHost implements housekeeping.Host.
type keeperHost struct{ *worker }

func (w keeperHost) Now() int64              { return w.nowMs }
func (w keeperHost) EventLoop() *server.Loop { return w.loop }

func (w keeperHost) TryStripe(stripe int) *store.Txn {
	if w.token.Excluded(w.nowMs) || !w.txn.TryBeginStripe(w.d.store, w.nowMs, stripe) {
		return nil
	}
	return &w.txn
}

// LockStripe also takes a reserved stripe, so that eviction can run between the slow commands that queue for it.
func (w keeperHost) LockStripe(stripe int) *store.Txn {
	if w.TryStripe(stripe) == nil && !w.reach(slot.Slot(stripe)) { // slot n lies in stripe n
		return nil
	}
	return &w.txn
}

func (w keeperHost) ScriptHolds(stripe int) bool { return w.d.scripts.HoldsStripe(stripe) }

func (w keeperHost) CommitExpired() {
	e := &w.ctx.Effects
	e.Clear()
	e.Off = !w.d.sink.Active()
	e.AppendExpired(&w.txn, w.d.deletion())
	command.EachExpired(&w.txn, w.note)
	w.txn.ClearExpired()
	if !e.Empty() {
		e.Apart = true
		w.publish(e)
	}
	w.fireEvents()
	w.conclude()
}

func (w keeperHost) Evict(db int, key []byte) (gone, allowed bool) {
	e := &w.ctx.Effects
	if w.d.gates.Closed()&(GatePause|gate.Standby) != 0 || !w.d.limits.Evicts() {
		w.txn.End()
		return false, false
	}
	if at := w.d.store.Slot(key); !w.txn.Holds(at) || w.d.store.Held(at) { // the key groups may have changed
		w.txn.End()
		return false, true
	}
	w.txn.SelectDB(db)
	e.Clear()
	e.Off = !w.d.sink.Active()
	if gone = w.txn.Evict(key); gone {
		w.d.Stats.Evicted.Inc()
		if f := w.d.replicaEvicted; f != nil && w.d.gates.View() != store.ViewPrimary {
			f()
		}
		e.Append(db, w.d.evictWord(), key)
		w.note(command.EventEvicted, "evicted", db, key)
	}
	if w.txn.HasExpired() { // its time had come
		w.settleExpired(0, 0)
		gone = true
	}
	if !e.Empty() {
		w.publish(e)
	}
	w.fireEvents()
	w.conclude()
	return gone, true
}
