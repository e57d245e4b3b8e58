package dispatch

import (
	"github.com/sextantdb/sextant/store"
)

// Blocking commands, WATCH, subscriptions and XREADGROUP must work on a full node, because consumers use them to drain it.
// They also add state, so they are limited by one rule: a client may always hold clientAllowance, and may hold more while the
// node stays within a margin above maxmemory.
const (
	clientAllowance  = 256 << 10
	stateMarginMin   = 2 << 20
	stateMarginShare = 32  // of maxmemory
	keptNameBytes    = 200 // estimate for one watched, awaited or subscribed name, without its text
)

// Headroom implements command.Ctx.Headroom.
func (w *worker) Headroom(held, wanted int64) int64 {
	d := w.d
	limit := d.limits.maxMemory.Load()
	if limit == 0 || wanted <= clientAllowance-held || w.client.trusted || !d.evicts() {
		return wanted
	}
	margin := d.limits.allowance.Load() + max(stateMarginMin, limit/stateMarginShare)
	excess := max(limit, d.store.UsedBytes()+d.other()+wanted-margin) - limit
	if excess == 0 || w.room && d.store.Evictable(store.Policy(d.limits.policy.Load())) {
		return wanted
	}
	return max(0, clientAllowance-held, wanted-excess)
}

// MayKeep implements command.Ctx.MayKeep.
func (w *worker) MayKeep(names [][]byte) bool {
	if w.again != nil {
		return true // a blocked command that blocks again adds nothing
	}
	c := w.client
	held := c.sess.Bytes()
	if s := c.subs.Load(); s != nil {
		held += s.Bytes()
	}
	if cache := c.cache.Load(); cache != nil {
		held += cache.Bytes()
	}
	var added int64
	for _, name := range names {
		added += keptNameBytes + 2*int64(len(name))
	}
	return w.Headroom(held, added) == added
}
