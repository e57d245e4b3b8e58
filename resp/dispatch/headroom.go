package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/store"
)

// Clients need blocking commands, WATCH, subscriptions, consumer groups and ACL changes to drain or repair a full node, so
// these commands are admitted although they add state. All such state shares one reserve above maxmemory. Any holder may use the
// first half. The second half is kept for holders that stay within a small share, so that a greedy client cannot starve the rest.
//
// The reserve limits the growth of that state, not used_memory. It is therefore intact when a large value, a reply buffer or a
// lowered maxmemory has put the node far above its limit.
const (
	minReserve   = 4 << 20
	reserveShare = 64  // of maxmemory
	holderShare  = 256 // of the reserve

	// connectionAllowance is the state that a connection may hold without the reserve. maxclients bounds the total.
	connectionAllowance = 4 << 10
)

// baseline is the size of client state at the start of a period above maxmemory. Immutable.
type baseline struct {
	since int64 // limits.since of that period
	bytes int64
}

// stateBytes is the memory of all state that the reserve limits. Consumers are counted among the headers of collections.
func (d *Dispatcher) stateBytes() int64 {
	return d.connectionState.Load() + d.store.PendingEntryBytes() + d.store.HeaderBytes() + d.acl.Bytes()
}

// ReserveUsed is the growth of client state since the node became full, or 0 if it is not full. Any goroutine.
func (d *Dispatcher) ReserveUsed() int64 {
	if b := d.limits.baseline.Load(); b != nil && b.since == d.limits.since.Load() {
		return max(0, d.stateBytes()-b.bytes)
	}
	return 0
}

// stateGrowth is the change of client state since the node became full. REQUIRES: the node is above maxmemory.
func (d *Dispatcher) stateGrowth() int64 {
	d.limits.setOver(true) // makeRoom does not run while clients are paused
	since, now := d.limits.since.Load(), d.stateBytes()
	b := d.limits.baseline.Load()
	if b != nil && b.since == since {
		return now - b.bytes
	}
	d.limits.baseline.CompareAndSwap(b, &baseline{since, now})
	return 0
}

func (d *Dispatcher) canEvict() bool {
	return d.gates.Closed()&(GateImport|gate.Standby) == 0 && d.store.Evictable(store.Policy(d.limits.policy.Load()))
}

// Full reports whether the node is above maxmemory and has no key to evict. Any goroutine.
func (d *Dispatcher) Full() bool { return d.limits.since.Load() != 0 && !d.canEvict() }

// OutOfMemory reports whether clients' writes are failing for lack of memory. A full node falls below maxmemory whenever a buffer
// is freed or a key expires, so it still counts while it stays within 1% of the limit and was above it recently. Any goroutine.
func (d *Dispatcher) OutOfMemory() bool {
	const recently = 30 * time.Second
	limit, until := d.limits.maxMemory.Load(), d.limits.until.Load()
	if limit == 0 || !d.limits.evicts() || d.canEvict() {
		return false
	}
	free := limit + d.limits.allowance.Load() - d.store.UsedBytes() - d.limits.other()
	return free < 0 || free < limit/100 && until != 0 && d.clock()-until < int64(recently)
}

// Headroom implements command.Ctx.Headroom.
func (w *worker) Headroom(held, wanted int64) int64 {
	d := w.d
	limit := d.limits.maxMemory.Load()
	if limit == 0 || !w.client.policy.checked || !d.limits.evicts() {
		return wanted
	}
	reserve := max(minReserve, limit/reserveShare)
	spent := d.limits.used() - d.limits.allowance.Load() - d.limits.overdraft(&w.client.sess) - limit // negative below maxmemory
	if spent <= 0 && wanted <= reserve/2-spent || d.canEvict() {
		return wanted
	}
	if spent > 0 {
		spent = d.stateGrowth()
	}
	return min(wanted, max(0, reserve/2-spent, min(reserve-spent, reserve/holderShare-held)))
}

// MayKeep implements command.Ctx.MayKeep.
func (w *worker) MayKeep(bytes int64) bool {
	held := w.client.stateBytes()
	wanted := min(bytes, held+bytes-connectionAllowance)
	return wanted <= 0 || w.Headroom(held, wanted) == wanted
}

// ordinaryGrowth is the growth that MayAllocate leaves to the check that precedes every write.
const ordinaryGrowth = 64 << 10

// volatileShare limits what MayAllocate expects a volatile-* policy to free, as a share of maxmemory. The store does not track the
// size of keys with an expiry, so this bounds the excess if they are small.
const volatileShare = 10

// MayAllocate implements command.Ctx.MayAllocate.
func (w *worker) MayAllocate(bytes int64) bool {
	d := w.d
	limit := d.limits.maxMemory.Load()
	if limit == 0 || bytes <= ordinaryGrowth || !w.client.policy.checked || !d.limits.evicts() {
		return true
	}
	room := limit + d.limits.allowance.Load() + d.limits.overdraft(&w.client.sess) - d.limits.other()
	switch {
	case !d.canEvict():
		room -= w.txn.UsedBytes()
	case !store.Policy(d.limits.policy.Load()).AllKeys():
		room = min(room, room-w.txn.UsedBytes()+limit/volatileShare)
	}
	return bytes <= room
}

// OutOfMemory reports whether the running call was admitted although no room could be made.
func (w *worker) OutOfMemory() bool {
	return !w.room && w.client.policy.checked && w.d.gates.Closed()&GateMemory != 0
}
