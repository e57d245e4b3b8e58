package transfer

import (
	"context"
	"runtime"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// This file evicts the keys of a stopping cache that fit into no other shard.

// mayEvict reports whether the node may evict a key of database db.
func (e *Engine) mayEvict(db int, entry store.Entry) bool {
	return !entry.Blessed() && e.Store.EvictionScope().Allows(db, entry.ExpireAt() != store.NoExpire)
}

func (e *Engine) isPinned(db int, entry store.Entry) bool { return !e.mayEvict(db, entry) }

// PinnedBytes is SlotBytes for the keys that the node must not evict.
func (e *Engine) PinnedBytes(ctx context.Context, slots *slot.Set, compresses bool) ([]int64, error) {
	bytes := make([]int64, slot.Count)
	if !e.Store.EvictionScope().AllKeys() || e.Store.HasBlessedKeys() {
		e.measureKeys(ctx, slots, compresses, e.isPinned, func(s slot.Slot, size slotSize) { bytes[s] = size.onTarget() })
	}
	return bytes, ctx.Err()
}

// Shed evicts every key of slots that the node may evict, and returns their number, even after an error. It stops if this node
// is demoted.
func (e *Engine) Shed(ctx context.Context, slots *slot.Set) (dropped int64, err error) {
	e.mu.Lock()
	term, cancel := context.WithCancel(e.term)
	e.mu.Unlock()
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	units := e.disp.NewUnits()
	var batch words
	for s := range slots.All {
		only := oneSlot(s)
		for db, pos, more := 0, uint64(0), true; more; runtime.Gosched() {
			e.disp.AwaitBacklog(term.Done())
			err = write(term, units, 0, &only, func(c *command.Ctx) error {
				c.Txn.SetView(store.ViewStream)
				more = selectNonEmpty(c.Txn, s, db)
				if !more {
					return nil
				}
				if c.Txn.DB() != db {
					db, pos = c.Txn.DB(), 0
				}
				batch.begin("UNLINK")
				pos = c.Txn.WalkSlot(s, pos, stepKeys, func(entry store.Entry) {
					if e.mayEvict(db, entry) {
						batch.add(entry.Key())
					}
				})
				dropped += evictBatch(c, &batch)
				if pos == 0 {
					db++
				}
				return nil
			})
			if err != nil {
				return dropped, err
			}
		}
	}
	return dropped, nil
}

// evictBatch deletes the keys that follow the command name in batch, and journals the command.
func evictBatch(c *command.Ctx, batch *words) int64 {
	keys := batch.argv[1:]
	for _, key := range keys {
		c.Txn.Delete(key)
		c.Notify(command.EventEvicted, "evicted", key)
	}
	if len(keys) > 0 {
		c.Effects.Append(c.Txn.DB(), batch.argv...)
	}
	return int64(len(keys))
}
