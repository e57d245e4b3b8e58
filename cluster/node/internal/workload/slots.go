package workload

import (
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

type slotCounters struct{ commands, nanos, bytesIn, bytesOut atomic.Int64 }

func (k *slotCounters) add(c cost) {
	k.commands.Add(1)
	k.nanos.Add(c.nanos)
	k.bytesIn.Add(c.bytesIn)
	k.bytesOut.Add(c.bytesOut)
}

func (k *slotCounters) reset() {
	k.commands.Store(0)
	k.nanos.Store(0)
	k.bytesIn.Store(0)
	k.bytesOut.Store(0)
}

type slotTable [slot.Count]slotCounters

type slotStats struct {
	counting atomic.Pointer[slotTable] // table while counting is on, else nil; written under mu

	mu      sync.Mutex
	enabled config.SlotStats // guarded by mu
	table   *slotTable       // guarded by mu; allocated when counting is first enabled
	owned   slot.Set         // guarded by mu; maintained once table exists
}

// EnableSlots applies cluster-slot-stats-enabled. Disabling keeps the counts.
func (r *Recorder) EnableSlots(which config.SlotStats) {
	s := &r.slots
	s.mu.Lock()
	defer s.mu.Unlock()
	s.enabled = which
	if r.View == nil || which&(config.SlotStatsCPU|config.SlotStatsNet) == 0 {
		s.counting.Store(nil)
		return
	}
	if s.table == nil {
		s.table, s.owned = new(slotTable), r.ownedSlots()
	}
	s.counting.Store(s.table)
}

// TopologyChanged zeroes the counters of slots that the shard has gained or lost.
func (r *Recorder) TopologyChanged() {
	s := &r.slots
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.table == nil {
		return
	}
	owned := r.ownedSlots()
	for sl := range slot.Slot(slot.Count) {
		if owned.Has(sl) != s.owned.Has(sl) {
			s.table[sl].reset()
		}
	}
	s.owned = owned
}

// ResetSlots zeroes all slot counters.
func (r *Recorder) ResetSlots() {
	if _, table := r.slots.state(); table != nil {
		for i := range table {
			table[i].reset()
		}
	}
}

func (s *slotStats) state() (config.SlotStats, *slotTable) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.enabled, s.table
}

// memoryBudget is about how many keys one request measures. Measuring on request keeps accounting out of the write path.
const memoryBudget = 128 << 10

// slotMemory sums MEMORY USAGE over about limit keys of a slot and extrapolates to the rest. The walk is in hash order, so the
// sample is unbiased.
func slotMemory(t *store.Txn, sl slot.Slot, limit int) int64 {
	var seen int
	var bytes int64
	for pos := uint64(0); seen < limit; {
		pos = t.WalkSlot(sl, pos, limit-seen, func(e store.Entry) {
			seen++
			bytes += e.MemoryUsage()
		})
		if pos == 0 {
			return bytes
		}
	}
	return int64(float64(bytes) / float64(seen) * float64(t.CountInSlot(sl)))
}

// memoryOfSlots divides budget among the slots by their key counts. The result is exact if they hold no more keys than that.
func memoryOfSlots(t *store.Txn, slots []slot.Slot, budget int) []int64 {
	keys := 0
	for range t.EachDB {
		for _, sl := range slots {
			keys += t.CountInSlot(sl)
		}
	}
	return perSlot(func(sl slot.Slot) (bytes int64) {
		for range t.EachDB {
			bytes += slotMemory(t, sl, 1+t.CountInSlot(sl)*budget/max(keys, 1))
		}
		return bytes
	})(slots)
}
