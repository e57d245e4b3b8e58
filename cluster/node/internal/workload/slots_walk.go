package workload

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	walkStepKeys = 256
	maxWalks     = 2  // on one event loop
	walkRowBytes = 64 // about the memory of one slot or table in a memoryWalk
)

// memoryWalk is the command.Job of CLUSTER SLOT-STATS with PROTECTED. It measures every key, because the tools decide by the result
// whether data fits, and a sample can miss or multiply one large key. Other clients run between its steps.
type memoryWalk struct {
	caches     store.DatabaseSet
	withCaches bool // it also measures the cache databases
	reply      func(*command.Ctx)

	slots   map[slot.Slot]slotUsage
	pending []slotInDatabase
	pos     uint64 // in pending[0]
}

type slotUsage struct{ keys, bytes, protectedBytes int64 }

type slotInDatabase struct {
	slot slot.Slot
	db   int
}

// metrics returns the columns that are valid once the walk is done.
func (w *memoryWalk) metrics() (metrics []slotMetric) {
	if w.withCaches {
		metrics = append(metrics, slotMetric{"memory-bytes", perSlot(func(sl slot.Slot) int64 { return w.slots[sl].bytes })})
	}
	return append(metrics, slotMetric{"protected-bytes", perSlot(func(sl slot.Slot) int64 { return w.slots[sl].protectedBytes })})
}

// run measures slots, and then calls reply, which must not use keys.
func (w *memoryWalk) run(c *command.Ctx, slots []slot.Slot, reply func(*command.Ctx)) {
	w.reply, w.slots = reply, map[slot.Slot]slotUsage{}
	anyBlessed := c.Txn.Store().HasBlessedKeys()
	for _, sl := range slots {
		w.slots[sl] = slotUsage{keys: int64(c.Txn.TotalInSlot(sl))}
		for db := range c.Txn.EachDB {
			if c.Txn.CountInSlot(sl) > 0 && (w.withCaches || anyBlessed || !w.caches.Has(db)) {
				w.pending = append(w.pending, slotInDatabase{sl, db})
			}
		}
	}
	c.RunJob(w, command.JobOptions{Limit: maxWalks})
}

func (w *memoryWalk) Step(t *store.Txn, _ *resp.Writer) int {
	if len(w.pending) > 0 {
		w.measureNext(t)
	}
	if len(w.pending) == 0 {
		return command.JobDone
	}
	return int(w.pending[0].slot) // a slot names its stripe
}

func (w *memoryWalk) measureNext(t *store.Txn) {
	at := w.pending[0]
	defer t.SelectDB(t.DB())
	t.SelectDB(at.db)
	usage := w.slots[at.slot]
	w.pos = t.WalkSlot(at.slot, w.pos, walkStepKeys, func(e store.Entry) {
		bytes := e.MemoryUsage()
		usage.bytes += bytes
		if e.Blessed() || !w.caches.Has(at.db) {
			usage.protectedBytes += bytes
		}
	})
	w.slots[at.slot] = usage
	if w.pos == 0 {
		w.pending = w.pending[1:]
	}
}

func (w *memoryWalk) Detach(*store.Txn) bool { return true }

func (w *memoryWalk) Bytes() int64 { return int64(len(w.slots)+len(w.pending)) * walkRowBytes }

func (w *memoryWalk) Reply(c *command.Ctx) { w.reply(c) }

func (w *memoryWalk) Close() {}
