package dispatch

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/internal/housekeep"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/store"
)

// expirer removes the expired keys that no command touches. Owned by one event loop.
type expirer struct {
	host     taskHost
	store    *store.Store
	gates    *gate.Word
	enabled  *atomic.Bool // see SetActiveExpire
	own      *ownExpiry
	stats    *Stats
	observer Observer
}

func (e *expirer) due(stripe int) bool {
	return e.store.NextExpire(stripe) < e.host.now() &&
		e.gates.View() == store.ViewPrimary && e.enabled.Load() && e.gates.Closed()&(GateLoading|GatePause|gate.Standby) == 0
}

// step removes some expired keys and hash fields, on a primary.
func (e *expirer) step(stripe int) housekeep.Result {
	txn := e.host.tryStripe(stripe)
	if txn == nil {
		return housekeep.Locked
	}
	if !e.due(stripe) { // a pause or a demotion may have passed its fence before the lock was taken
		txn.End()
		return housekeep.Done
	}
	_, more := txn.ContinueExpiry(expireStep)
	e.host.commitExpired()
	return progress(more, e.store.NextExpire(stripe) < e.host.now()-expireLagMs)
}

func (e *expirer) count(ns int64, exhausted bool) {
	if exhausted {
		e.stats.ExpireStopped.Inc()
	}
	e.stats.ExpireNs.Add(ns)
	e.observer.Worked(observe.EventExpireCycle, ns)
}
