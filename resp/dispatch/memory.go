package dispatch

import (
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/internal/budget"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/stat"
)

// limits holds maxmemory and the related settings, and tracks the periods above it. Any goroutine may use it.
type limits struct {
	// Immutable.
	store  *store.Store
	gates  *gate.Word
	clock  func() int64
	other  func() int64 // Options.OtherBytes
	overNs *stat.Counter

	working *budget.Budget // immutable

	maxMemory atomic.Int64 // bytes; 0: no bound
	allowance atomic.Int64 // see SetAllowance
	samples   atomic.Int32 // maxmemory-samples
	policy    atomic.Uint32
	onReplica atomic.Bool
	evictNs   atomic.Int64 // how long a call evicts at most
	since     atomic.Int64 // when the current period above maxmemory began; 0 if there is none
	until     atomic.Int64 // when the last period above maxmemory ended
	baseline  atomic.Pointer[baseline]
}

// used returns the memory that counts towards maxmemory.
func (l *limits) used() int64 { return l.store.UsedBytes() + l.other() }

// setOver records whether the node is above maxmemory.
func (l *limits) setOver(over bool) {
	if over == (l.since.Load() != 0) {
		return
	}
	if now := l.clock(); over {
		l.since.CompareAndSwap(0, now)
	} else if since := l.since.Swap(0); since != 0 {
		l.overNs.Add(now - since)
		l.until.Store(now)
	}
}

// OverMemory is for how long the node has been above maxmemory now, and in all, because eviction could not keep up or nothing
// may go.
func (d *Dispatcher) OverMemory() (current, total time.Duration) {
	if since := d.limits.since.Load(); since != 0 {
		current = time.Duration(d.clock() - since)
	}
	return current, current + time.Duration(d.Stats.OverNs.Load())
}

// Memory is what maxmemory and its kin say.
type Memory struct {
	MaxBytes     int64 // maxmemory; 0: no bound
	Policy       store.Policy
	Samples      int           // maxmemory-samples
	EvictFor     time.Duration // how long one call, or one round of housekeeping, evicts at most
	LFULogFactor int
	LFUDecay     int  // minutes
	OnReplica    bool // replica-ignore-maxmemory no
	Compression  bool // value-compression
}

// SetMemory puts m in force, here and in the store, whose access clocks follow the policy.
func (d *Dispatcher) SetMemory(m Memory) {
	d.store.SetEviction(m.Policy, m.LFULogFactor, m.LFUDecay)
	d.store.SetCompression(m.Compression)
	d.limits.maxMemory.Store(m.MaxBytes)
	d.tracking.SetMaxBytes((m.MaxBytes + 1) / 2) // tracked keys must not displace all data
	d.limits.onReplica.Store(m.OnReplica)
	d.limits.samples.Store(int32(m.Samples))
	d.limits.policy.Store(uint32(m.Policy))
	d.limits.evictNs.Store(int64(m.EvictFor))
	d.gates.Set(GateMemory, m.MaxBytes > 0)
	if m.MaxBytes == 0 {
		d.limits.setOver(false)
	}
}

// evicts reports whether this node enforces maxmemory. By default a replica leaves that to its primary.
func (l *limits) evicts() bool {
	return l.gates.View() == store.ViewPrimary || l.onReplica.Load() && l.gates.Closed()&GateLoading == 0
}

// SetAllowance lets the node exceed maxmemory by bytes before it evicts. Any goroutine.
func (d *Dispatcher) SetAllowance(bytes int64) { d.limits.allowance.Store(bytes) }
