package transfer

import (
	"context"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// slotSize is the memory of some keys. growth is how much more they need on a target, for its search indexes and because of its
// value-compression.
type slotSize struct{ keys, bytes, growth int64 }

func (s slotSize) onTarget() int64 { return s.bytes + s.growth }

// SlotBytes returns the memory that each of slots needs on a target that does or does not compress, indexed by slot.
func (e *Engine) SlotBytes(ctx context.Context, slots *slot.Set, compresses bool) ([]int64, error) {
	bytes := make([]int64, slot.Count)
	e.measureSlots(ctx, slots, compresses, func(s slot.Slot, size slotSize) { bytes[s] = size.onTarget() })
	return bytes, ctx.Err()
}

// measureSlots walks the keys in short steps, until ctx ends.
func (e *Engine) measureSlots(ctx context.Context, slots *slot.Set, compresses bool, measured func(slot.Slot, slotSize)) {
	e.measureKeys(ctx, slots, compresses, func(int, store.Entry) bool { return true }, measured)
}

// measureKeys is measureSlots for the keys that match.
func (e *Engine) measureKeys(ctx context.Context, slots *slot.Set, compresses bool, match func(int, store.Entry) bool, measured func(slot.Slot, slotSize)) {
	var t store.Txn
	var estimator store.CompressionEstimator
	var size slotSize
	count := func(entry store.Entry) {
		if !match(t.DB(), entry) {
			return
		}
		size.keys, size.bytes = size.keys+1, size.bytes+entry.MemoryUsage()
		size.growth += e.IndexBytes(t.DB(), entry)
		if compresses {
			size.growth -= estimator.FurtherSaving(entry)
		} else {
			size.growth += entry.SavedBytes()
		}
	}
	for s := range slots.All {
		size = slotSize{}
		for db, pos, more := 0, uint64(0), true; more && ctx.Err() == nil; {
			t.Begin(e.Store, 0, s)
			more = selectNonEmpty(&t, s, db)
			if more {
				pos = t.WalkSlot(s, pos, stepKeys, count)
				db = t.DB()
				if pos == 0 {
					db++
				}
			}
			t.End()
		}
		measured(s, size)
	}
}
