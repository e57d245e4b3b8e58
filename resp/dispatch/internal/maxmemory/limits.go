// Package maxmemory decides how a node stands against its memory limit: whether it must evict, whether it is full, and how much a
// client may still add. It deletes nothing; package housekeeping does.
package maxmemory

import (
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/internal/budget"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/stat"
)

// Inputs are what Limits observes. All fields are required, and any goroutine may call the functions.
type Inputs struct {
	Store *store.Store
	Gates *gate.Word
	Clock func() int64 // in nanoseconds
	// Other returns the memory outside the keyspace that counts towards maxmemory.
	Other func() int64
	// Queries returns the working memory that belongs to no connection.
	Queries func() int64
	// State returns the memory of the client state that the reserve limits.
	State func() int64
	// OverNs accumulates the periods above maxmemory that have ended.
	OverNs *stat.Counter
}

// Limits holds maxmemory and the related settings, and tracks the periods above it. The dispatcher has one, and any goroutine may
// use it. gate.Memory is closed exactly while a limit is set.
type Limits struct {
	// Immutable.
	in      Inputs
	working *budget.Budget

	maxMemory atomic.Int64 // bytes; 0: no bound
	allowance atomic.Int64 // see SetAllowance
	samples   atomic.Int32 // maxmemory-samples
	onReplica atomic.Bool
	evictNs   atomic.Int64 // how long a call evicts at most
	since     atomic.Int64 // when the current period above maxmemory began; 0 if there is none
	until     atomic.Int64 // when the last period above maxmemory ended
	baseline  atomic.Pointer[baseline]

	standbyRefused atomic.Bool // the last call of AdmitsStandbyWrite returned false
}

// New returns Limits without a bound.
func New(in Inputs) *Limits {
	l := &Limits{in: in}
	enforced := func() int64 {
		if !l.Evicts() {
			return 0
		}
		return l.Max()
	}
	l.working = budget.New(budget.Inputs{MaxMemory: enforced, Used: l.Used, Retained: in.Store.RetainedBytes, Queries: in.Queries})
	return l
}

// Budget returns the budget of working memory.
func (l *Limits) Budget() *budget.Budget { return l.working }

// Max returns maxmemory, or 0 if there is no bound.
func (l *Limits) Max() int64 { return l.maxMemory.Load() }

// Allowance returns the argument of SetAllowance.
func (l *Limits) Allowance() int64 { return l.allowance.Load() }

// Policy returns the policy by which the node evicts.
func (l *Limits) Policy() store.Policy { return l.in.Store.EvictionScope().Policy }

// Samples returns maxmemory-samples.
func (l *Limits) Samples() int { return int(l.samples.Load()) }

// EvictNs returns how long one call may evict.
func (l *Limits) EvictNs() int64 { return l.evictNs.Load() }

// Over reports the last argument of SetOver.
func (l *Limits) Over() bool { return l.since.Load() != 0 }

// Used returns the memory that counts towards maxmemory.
func (l *Limits) Used() int64 { return l.in.Store.UsedBytes() + l.in.Other() }

// SetOver records whether the node is above maxmemory.
func (l *Limits) SetOver(over bool) {
	if over == (l.since.Load() != 0) {
		return
	}
	if now := l.in.Clock(); over {
		l.since.CompareAndSwap(0, now)
	} else if since := l.since.Swap(0); since != 0 {
		l.in.OverNs.Add(now - since)
		l.until.Store(now)
	}
}

// OverMemory returns the length of the current period above maxmemory, and of all such periods.
func (l *Limits) OverMemory() (current, total time.Duration) {
	if since := l.since.Load(); since != 0 {
		current = time.Duration(l.in.Clock() - since)
	}
	return current, current + time.Duration(l.in.OverNs.Load())
}

// Settings are maxmemory and the related directives.
type Settings struct {
	MaxBytes     int64 // maxmemory; 0: no bound
	Policy       store.Policy
	Caches       store.DatabaseSet // if it is not empty, Policy applies only to these databases
	Samples      int               // maxmemory-samples
	EvictFor     time.Duration     // how long one call, or one round of housekeeping, evicts at most
	LFULogFactor int
	LFUDecay     int  // minutes
	OnReplica    bool // replica-ignore-maxmemory no
	Compression  bool // value-compression
}

// Set puts m in force, here and in the store, whose access clocks follow the policy.
func (l *Limits) Set(m Settings) {
	l.in.Store.SetEvictionScope(store.EvictionScope{Policy: m.Policy, Caches: m.Caches}, m.LFULogFactor, m.LFUDecay)
	l.in.Store.SetCompression(m.Compression)
	l.maxMemory.Store(m.MaxBytes)
	l.ReviewCompression()
	l.onReplica.Store(m.OnReplica)
	l.samples.Store(int32(m.Samples))
	l.evictNs.Store(int64(m.EvictFor))
	l.in.Gates.Set(gate.Memory, m.MaxBytes > 0)
	if m.MaxBytes == 0 {
		l.SetOver(false)
	}
}

// ReviewCompression tells a store that compresses how much of maxmemory is left for its data.
func (l *Limits) ReviewCompression() {
	var room int64
	if limit := l.Max(); limit > 0 && l.in.Store.Compresses() {
		room = max(limit-l.in.Other(), 1)
	}
	l.in.Store.SetCompressionLimit(room)
	// A replica relies on the evictions of its primary, which makes no room for expanded values if it still compresses them.
	l.in.Store.SuspendEviction(l.in.Gates.Closed()&(gate.Import|gate.Standby) != 0 || !l.Evicts() && l.Max() > 0 && l.Used() > l.Max())
}

// Evicts reports whether this node enforces maxmemory. No node does while it loads, and by default a replica leaves that to its primary.
func (l *Limits) Evicts() bool {
	return (l.in.Gates.View() == store.ViewPrimary || l.onReplica.Load()) && l.in.Gates.Closed()&gate.Loading == 0
}

// SetAllowance lets the node exceed maxmemory by bytes before it evicts. Any goroutine.
func (l *Limits) SetAllowance(bytes int64) { l.allowance.Store(bytes) }

// An overdraft is maxmemory divided by overdraftShare. minOverdraft covers the buffers of a load into a small node.
const overdraftShare, minOverdraft = 16, 16 << 20

// overdraft returns by how many bytes the writes of s may exceed maxmemory. The node evicts the excess after the last import stream
// has closed, so there is no overdraft without an eviction policy.
func (l *Limits) overdraft(s *session.Session) int64 {
	if !s.ImportOverdraft || l.Policy() == store.NoEviction {
		return 0
	}
	return max(l.maxMemory.Load()/overdraftShare, minOverdraft)
}

// WithinOverdraft reports whether the node is below maxmemory plus the overdraft of s.
func (l *Limits) WithinOverdraft(s *session.Session) bool {
	return l.Used() <= l.maxMemory.Load()+l.allowance.Load()+l.overdraft(s)
}
