package housekeeping

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/dispatch/internal/maxmemory"
	"github.com/sextantdb/sextant/resp/tracking"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/stat"
)

// Inputs are the parts of the node that housekeeping uses. All fields are required.
type Inputs struct {
	Store    *store.Store
	Gates    *gate.Word
	Limits   *maxmemory.Limits
	Tracking *tracking.Table
	Loops    int
	Clock    func() int64 // in nanoseconds
	// Recount updates the memory outside the keyspace, before a write is refused for lack of memory.
	Recount func()
	// Worked reports the duration of a latency event.
	Worked func(event string, ns int64)

	ExpireStopped *stat.Counter // slices of active expiry that used up their budget
	ExpireNs      *stat.Counter // time spent in active expiry
	OwnExpires    *stat.Level   // keys that a writable replica expires itself
}

// Shared is the state that the Keepers and Evictors of a node share. The dispatcher has one, and any goroutine may use it.
type Shared struct {
	in Inputs // immutable

	expire       atomic.Bool  // see SetActiveExpire
	expireBudget atomic.Int64 // nanoseconds per tick; see SetExpireEffort
	own          ownExpiry
	notices      noticeSources
	defrag       defragTimer
}

// New returns the shared state, with active expiry on.
func New(in Inputs) *Shared {
	s := &Shared{in: in}
	s.own = ownExpiry{store: in.Store, count: in.OwnExpires, keys: make([]map[ownKey]struct{}, in.Store.Stripes())}
	s.notices.evicting = make([]paddedCount, 1+in.Loops)
	s.SetActiveExpire(true)
	s.SetExpireEffort(1)
	return s
}

// SetActiveExpire switches the active removal of expired keys.
func (s *Shared) SetActiveExpire(on bool) { s.expire.Store(on) }

// SetExpireEffort applies active-expire-effort, 1 to 10.
func (s *Shared) SetExpireEffort(n int64) {
	s.expireBudget.Store(expireBudgetNs + (n-1)*expireEffortNs)
}

// TrackOwnExpiry makes a writable replica delete the keys whose expiry time its own clients set. The caller may hold stripes.
func (s *Shared) TrackOwnExpiry(on bool) { s.own.track(on) }

// Wrote notes the keys that a client of this node has changed in txn.
func (s *Shared) Wrote(txn *store.Txn) {
	if s.own.on.Load() {
		s.own.update(txn)
	}
}
