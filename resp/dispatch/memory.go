package dispatch

import (
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/store"
)

// limits are what GateMemory compares.
type limits struct {
	maxMemory atomic.Int64 // bytes; 0: no bound
	allowance atomic.Int64 // see SetAllowance
	samples   atomic.Int32 // maxmemory-samples
	policy    atomic.Uint32
	onReplica atomic.Bool
	evictNs   atomic.Int64 // how long a call evicts at most
	since     atomic.Int64 // when makeRoom did not come to an end; 0: it has
	until     atomic.Int64 // when the last period above maxmemory ended
	baseline  atomic.Pointer[baseline]
}

// over notes whether the node is above maxmemory.
func (d *Dispatcher) over(is bool) {
	if is == (d.limits.since.Load() != 0) {
		return
	}
	if now := d.clock(); is {
		d.limits.since.CompareAndSwap(0, now)
	} else if since := d.limits.since.Swap(0); since != 0 {
		d.Stats.OverNs.Add(now - since)
		d.limits.until.Store(now)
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
}

// SetMemory puts m in force, here and in the store, whose access clocks follow the policy.
func (d *Dispatcher) SetMemory(m Memory) {
	d.store.SetEviction(m.Policy, m.LFULogFactor, m.LFUDecay)
	d.limits.maxMemory.Store(m.MaxBytes)
	d.tracking.SetMaxBytes((m.MaxBytes + 1) / 2) // tracked keys must not displace all data
	d.limits.onReplica.Store(m.OnReplica)
	d.limits.samples.Store(int32(m.Samples))
	d.limits.policy.Store(uint32(m.Policy))
	d.limits.evictNs.Store(int64(m.EvictFor))
	d.gates.set(GateMemory, m.MaxBytes > 0)
	if m.MaxBytes == 0 {
		d.over(false)
	}
}

// evicts reports whether this node enforces maxmemory. By default a replica leaves that to its primary.
func (d *Dispatcher) evicts() bool {
	return d.view() == store.ViewPrimary || d.limits.onReplica.Load() && Gate(d.gates.Load())&GateLoading == 0
}

// SetAllowance lets the node exceed maxmemory by bytes before it evicts. Any goroutine.
func (d *Dispatcher) SetAllowance(bytes int64) { d.limits.allowance.Store(bytes) }
