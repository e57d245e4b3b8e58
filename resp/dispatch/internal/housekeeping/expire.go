package housekeeping

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/internal/housekeep"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/store"
)

// expirer removes the expired keys that no command touches. Owned by one event loop.
type expirer struct {
	host    Host
	in      *Inputs
	enabled *atomic.Bool // see SetActiveExpire
	own     *ownExpiry
}

func (e *expirer) due(stripe int) bool {
	return e.in.Store.NextExpire(stripe) < e.host.Now() &&
		e.in.Gates.View() == store.ViewPrimary && e.enabled.Load() && e.in.Gates.Closed()&(gate.Loading|gate.Pause|gate.Standby) == 0
}

// step removes some expired keys and hash fields, on a primary.
func (e *expirer) step(stripe int) housekeep.Result {
	txn := e.host.TryStripe(stripe)
	if txn == nil {
		return housekeep.Locked
	}
	if !e.due(stripe) { // a pause or a demotion may have passed its fence before the lock was taken
		txn.End()
		return housekeep.Done
	}
	_, more := txn.ContinueExpiry(expireStep)
	e.host.CommitExpired()
	return progress(more, e.in.Store.NextExpire(stripe) < e.host.Now()-expireLagMs)
}

func (e *expirer) count(ns int64, exhausted bool) {
	if exhausted {
		e.in.ExpireStopped.Inc()
	}
	e.in.ExpireNs.Add(ns)
	e.in.Worked(observe.EventExpireCycle, ns)
}
