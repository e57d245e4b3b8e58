package housekeeping

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/internal/housekeep"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/stat"
)

// ownExpiry remembers the keys whose expiry time a client of a writable replica has set. A replica otherwise leaves expiry to its
// primary, which does not know these keys.
type ownExpiry struct {
	store *store.Store
	count *stat.Level // of keys

	on   atomic.Bool
	keys []map[ownKey]struct{} // by stripe, and guarded by it
}

type ownKey struct {
	db  int
	key string
}

// track starts or stops remembering keys. Any goroutine may call it, even under stripes, but an open Txn may miss its own writes.
func (o *ownExpiry) track(on bool) {
	if o.on.Swap(on) != on {
		n := -1
		if on {
			n = 1
		}
		o.store.NoteTouched(n)
	}
}

// update remembers the keys that txn changed if they have an expiry time, and forgets them otherwise.
func (o *ownExpiry) update(txn *store.Txn) {
	db, view := txn.DB(), txn.View()
	txn.SetView(store.ViewStream)
	for _, n := range txn.Touched(0) {
		if n.Key == nil || n.DB >= o.store.Databases() {
			continue
		}
		stripe := o.store.Stripe(o.store.Slot(n.Key))
		if txn.SelectDB(n.DB); hasExpiry(txn, n.Key) {
			o.remember(stripe, ownKey{n.DB, string(n.Key)})
		} else {
			o.forget(stripe, ownKey{n.DB, string(n.Key)})
		}
	}
	txn.SelectDB(db)
	txn.SetView(view)
}

// hasExpiry reports whether key exists and has an expiry time, even a past one. REQUIRES: ViewStream.
func hasExpiry(txn *store.Txn, key []byte) bool {
	e, ok := txn.Lookup(key, store.NoTouch|store.NoStats)
	return ok && e.ExpireAt() != store.NoExpire
}

func (o *ownExpiry) remember(stripe int, k ownKey) {
	if _, known := o.keys[stripe][k]; !known {
		if o.keys[stripe] == nil {
			o.keys[stripe] = map[ownKey]struct{}{}
		}
		o.keys[stripe][k] = struct{}{}
		o.count.Add(1)
	}
}

func (o *ownExpiry) forget(stripe int, k ownKey) {
	if _, known := o.keys[stripe][k]; known {
		delete(o.keys[stripe], k)
		o.count.Add(-1)
	}
}

func (e *expirer) ownDue(int) bool { return e.own.count.Load() > 0 && e.enabled.Load() }

// stepOwn removes some remembered keys that have expired.
func (e *expirer) stepOwn(stripe int) housekeep.Result {
	txn := e.host.LockStripe(stripe)
	if txn == nil {
		return housekeep.Locked
	}
	o, budget := e.own, expireStep
	on := o.on.Load() && e.in.Gates.Closed()&(gate.Loading|gate.Pause) == 0
	for k := range o.keys[stripe] { // another order each time
		if budget--; budget < 0 {
			break
		}
		key := []byte(k.key)
		txn.SelectDB(k.db)
		txn.SetView(store.ViewStream)
		switch {
		case !o.on.Load() || !txn.Holds(o.store.Slot(key)) || !hasExpiry(txn, key):
			o.forget(stripe, k)
		case on:
			txn.SetView(store.ViewPrimary)
			if !txn.Exists(key) {
				o.forget(stripe, k)
			}
		}
	}
	e.host.CommitExpired()
	return housekeep.Done
}
