package dispatch

import (
	"github.com/sextantdb/sextant/resp/internal/housekeep"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/store"
)

func (w *worker) expiryDue(stripe int) bool {
	d := w.d
	return d.store.NextExpire(stripe) < w.nowMs &&
		d.view() == store.ViewPrimary && d.expire.Load() && Gate(d.gates.Load())&(GateLoading|GatePause) == 0
}

// expire removes some expired keys and hash fields, on a primary.
func (w *worker) expire(stripe int) housekeep.Result {
	if !w.txn.TryBeginStripe(w.d.store, w.nowMs, stripe) {
		return housekeep.Locked
	}
	if !w.expiryDue(stripe) { // a pause or a demotion may have passed its fence before the lock was taken
		w.txn.End()
		return housekeep.Done
	}
	_, more := w.txn.ContinueExpiry(expireStep)
	w.publishExpired()
	w.fireEvents()
	w.conclude()
	return progress(more, w.d.store.NextExpire(stripe) < w.nowMs-expireLagMs)
}

func (d *Dispatcher) countExpiry(ns int64, exhausted bool) {
	if exhausted {
		d.Stats.ExpireStopped.Inc()
	}
	d.Stats.ExpireNs.Add(ns)
	d.observer.Worked(observe.EventExpireCycle, ns)
}
