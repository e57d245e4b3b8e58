package maxmemory

import (
	"time"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
)

// Clients need blocking commands, MULTI, WATCH, subscriptions, consumer groups and ACL changes to drain or repair a full node, so
// these commands are admitted although they add state. All such state shares one reserve above maxmemory. Any holder may use the
// first half. The second half is kept for holders that stay within a small share, so that a greedy client cannot starve the rest.
//
// The reserve limits the growth of that state, not used_memory. It is therefore intact when a large value, a reply buffer or a
// lowered maxmemory has put the node far above its limit.
const (
	minReserve   = 4 << 20
	reserveShare = 64  // of maxmemory
	holderShare  = 256 // of the reserve
)

// baseline is the size of client state at the start of a period above maxmemory. Immutable.
type baseline struct {
	since int64 // Limits.since of that period
	bytes int64
}

// ReserveUsed is the growth of client state since the node became full, or 0 if it is not full. Any goroutine.
func (l *Limits) ReserveUsed() int64 {
	if b := l.baseline.Load(); b != nil && b.since == l.since.Load() {
		return max(0, l.in.State()-b.bytes)
	}
	return 0
}

// stateGrowth is the change of client state since the node became full. REQUIRES: the node is above maxmemory.
func (l *Limits) stateGrowth() int64 {
	l.SetOver(true) // eviction does not run while clients are paused
	since, now := l.since.Load(), l.in.State()
	b := l.baseline.Load()
	if b != nil && b.since == since {
		return now - b.bytes
	}
	l.baseline.CompareAndSwap(b, &baseline{since, now})
	return 0
}

func (l *Limits) canEvict() bool {
	return l.in.Gates.Closed()&(gate.Import|gate.Standby) == 0 && l.in.Store.Evictable(l.Policy())
}

// Full reports whether the node is above maxmemory and has no key to evict. Any goroutine.
func (l *Limits) Full() bool { return l.since.Load() != 0 && !l.canEvict() }

// OutOfMemory reports whether clients' writes are failing for lack of memory. A full node falls below maxmemory whenever a buffer
// is freed or a key expires, so it still counts while it stays within 1% of the limit and was above it recently. On a standby, only
// the writes of its follower count. Any goroutine.
func (l *Limits) OutOfMemory() bool {
	const recently = 30 * time.Second
	limit, until := l.maxMemory.Load(), l.until.Load()
	if limit == 0 || !l.Evicts() || l.canEvict() {
		return false
	}
	appliesWrites := l.in.Gates.Closed()&gate.Standby != 0 && l.withinStandbyLimit() && !l.standbyRefused.Load()
	if appliesWrites {
		return false
	}
	free := limit + l.allowance.Load() - l.in.Store.UsedBytes() - l.in.Other()
	return free < 0 || free < limit/100 && until != 0 && l.in.Clock()-until < int64(recently)
}

func (l *Limits) withinStandbyLimit() bool { return l.Used()-l.Allowance()-l.Max() <= l.Max()/16 }

// AdmitsStandbyWrite reports whether a standby that is above maxmemory may apply a write. OutOfMemory remembers a refusal, because
// the node falls below the standby's limit again when it frees the refused request. Any goroutine.
func (l *Limits) AdmitsStandbyWrite() bool {
	admitted := l.withinStandbyLimit()
	l.standbyRefused.Store(!admitted)
	return admitted
}

// Headroom is command.Ctx.Headroom for the client of s.
func (l *Limits) Headroom(s *session.Session, held, wanted int64) int64 {
	limit := l.maxMemory.Load()
	if limit == 0 || !l.Evicts() {
		return wanted
	}
	reserve := max(minReserve, limit/reserveShare)
	spent := l.Used() - l.allowance.Load() - l.overdraft(s) - limit // negative below maxmemory
	if spent <= 0 && wanted <= reserve/2-spent || l.canEvict() {
		return wanted
	}
	if spent > 0 {
		spent = l.stateGrowth()
	}
	return min(wanted, max(0, reserve/2-spent, min(reserve-spent, reserve/holderShare-held)))
}

// ordinaryGrowth is the growth that MayAllocate leaves to the check that precedes every write.
const ordinaryGrowth = 64 << 10

// volatileShare limits what MayAllocate expects a volatile-* policy to free, as a share of maxmemory. The store does not track the
// size of keys with an expiry, so this bounds the excess if they are small.
const volatileShare = 10

// MayAllocate is command.Ctx.MayAllocate for the client of s.
func (l *Limits) MayAllocate(s *session.Session, txn *store.Txn, bytes int64) bool {
	limit := l.maxMemory.Load()
	if limit == 0 || bytes <= ordinaryGrowth || !l.Evicts() {
		return true
	}
	room := limit + l.allowance.Load() + l.overdraft(s) - l.in.Other()
	switch scope := l.in.Store.EvictionScope(); {
	case !l.canEvict():
		room -= txn.UsedBytes()
	case !scope.Caches.Empty():
		room = min(room, room-txn.UsedBytes()+l.in.Store.CacheBytes())
	case !scope.AllKeys():
		room = min(room, room-txn.UsedBytes()+limit/volatileShare)
	case l.in.Store.HasBlessedKeys():
		room -= l.in.Store.UnevictableBytes(scope.Policy)
	}
	return bytes <= room
}
