package transfer

import (
	"context"
	"runtime"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard/slots"
	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// stepKeys is about how many keys are copied, applied or deleted in one lock hold.
	stepKeys = 128
	// cleanSlice is how long the cleaner deletes keys before it looks for frozen slots to release. It is also the delay before
	// the cleaner retries blocked work: the agent announces neither a lease nor a map version that changes no route.
	cleanSlice = 20 * time.Millisecond
)

func (e *Engine) wakeCleaner() { wake(e.wake) }

func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// cleaner performs the plans of the slot table. It is the only code that deletes keys because of the owner of their slot. Its
// goroutine owns it.
type cleaner struct {
	*Engine
	units *dispatch.Units
	batch words
	swept int // keys of orphaned slots that were deleted and not yet reported
}

func (e *Engine) runCleaner() {
	c := &cleaner{Engine: e, units: e.disp.NewUnits()}
	for e.lifetime.Err() == nil {
		if e.surveyDue.Swap(false) {
			c.survey()
		}
		e.mu.Lock()
		awaitsMap := e.freezeLocked()
		term, plan := e.term, e.table.Plan(e.inputLocked())
		e.mu.Unlock()
		if c.swept > 0 && plan.Sweep.Empty() {
			e.Listen(Event{Kind: Swept, Keys: c.swept})
			c.swept = 0
		}
		if c.perform(term, &plan) {
			continue
		}
		var retry <-chan time.Time
		if awaitsMap || plan.Pending {
			retry = time.After(cleanSlice)
		}
		select {
		case <-e.lifetime.Done():
		case <-e.wake:
		case <-retry:
		}
	}
}

// perform does the most urgent part of a plan, and reports whether it made progress. Clients wait for the frozen slots, so those
// come first. They can read the keys of orphaned slots but not those of obsolete ones, so the sweep precedes the trim.
func (c *cleaner) perform(term context.Context, p *slots.Plan) bool {
	return p.Adopt && c.adopt(term) || c.fence(term, &p.Fence) || c.release(term, &p.Release) ||
		c.sweep(term, &p.Sweep) || c.trim(term, &p.Trim)
}

func (c *cleaner) adopt(term context.Context) bool {
	err := c.changeTransit(term, func(_ *store.Txn, t *topology.Transit) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.table.Adopt(t)
		return nil
	})
	if err == nil {
		c.dropLogged()
	}
	return err == nil
}

func (c *cleaner) fence(term context.Context, inDoubt *slot.Set) bool {
	if inDoubt.Empty() || c.ask(core.Admin{Kind: core.AdminFenceSlots}) != nil {
		return false
	}
	c.Listen(Event{Kind: Recovering, Slots: inDoubt.Brief()})
	c.mu.Lock()
	defer c.mu.Unlock()
	if term.Err() == nil {
		c.table.Settle(inDoubt)
	}
	return true
}

func (c *cleaner) release(term context.Context, done *slot.Set) bool {
	return !done.Empty() && c.changeTransit(term, func(_ *store.Txn, t *topology.Transit) error { t.Release(done); return nil }) == nil
}

// sweep deletes keys of orphaned slots. Clients could see them, so each deletion is a keyspace event.
func (c *cleaner) sweep(term context.Context, orphaned *slot.Set) bool {
	emptied, progress := c.deleteKeys(term, orphaned, func(unit *command.Ctx, s slot.Slot) (int, error) {
		keys := deleteSome(unit, s, &c.batch)
		for _, key := range keys {
			unit.Notify(command.EventGeneric, "del", key)
		}
		c.swept += len(keys)
		return len(keys), nil
	})
	if !emptied.Empty() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.table.Swept(&emptied)
	}
	return progress
}

// trim deletes the hidden keys of obsolete slots. It yields to a snapshot, which would keep them in memory anyway.
func (c *cleaner) trim(term context.Context, obsolete *slot.Set) bool {
	emptied, progress := c.deleteKeys(term, obsolete, func(unit *command.Ctx, s slot.Slot) (int, error) {
		if unit.Txn.Snapshotting() {
			return 0, errSnapshot
		}
		deleted := len(deleteSome(unit, s, &c.batch))
		c.trimmedKeys.Add(int64(deleted))
		return deleted, nil
	})
	return c.release(term, &emptied) || progress
}

// deleteKeys repeats step on each slot until it deletes nothing, for about cleanSlice. It asks the slot table for permission in
// each lock hold. It waits for the backlog of the search indexes like any writer, but only until the end of the slice, because frozen
// slots may need the cleaner. progress is false if there are no slots or a step was refused.
func (c *cleaner) deleteKeys(term context.Context, from *slot.Set, step func(*command.Ctx, slot.Slot) (int, error)) (emptied slot.Set, progress bool) {
	slice, cancel := context.WithTimeout(c.lifetime, cleanSlice)
	defer cancel()
	for s := range from.All {
		for only, deleted := oneSlot(s), 1; deleted > 0; runtime.Gosched() {
			c.disp.AwaitBacklog(slice.Done())
			if slice.Err() != nil {
				return emptied, true
			}
			err := write(term, c.units, 0, &only, func(unit *command.Ctx) (err error) {
				if !c.mayDelete(s) {
					return protocol.ErrReassign
				}
				deleted, err = step(unit, s)
				return err
			})
			progress = err == nil
			if !progress {
				return emptied, false
			}
		}
		emptied.Add(s)
	}
	return emptied, progress
}

func (e *Engine) mayDelete(s slot.Slot) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !e.Groups.Changing() && e.table.MayDelete(e.inputLocked(), s)
}

// deleteSome deletes about stepKeys keys of s from the first database that has any, which it leaves selected, and returns them.
func deleteSome(c *command.Ctx, s slot.Slot, batch *words) [][]byte {
	c.Txn.SetView(store.ViewStream)
	if !selectNonEmpty(c.Txn, s, 0) {
		return nil
	}
	batch.begin("UNLINK")
	for pos := uint64(0); len(batch.argv) <= stepKeys/2; { // unlike EachInSlot, WalkSlot prefetches
		pos = c.Txn.WalkSlot(s, pos, stepKeys, func(entry store.Entry) { batch.add(entry.Key()) })
		if pos == 0 {
			break
		}
	}
	for _, key := range batch.argv[1:] {
		c.Txn.Delete(key)
	}
	c.Effects.Append(c.Txn.DB(), batch.argv...)
	return batch.argv[1:]
}

// selectNonEmpty selects the first database from db on that has keys in s.
func selectNonEmpty(t *store.Txn, s slot.Slot, db int) bool {
	for ; db < t.Store().Databases(); db++ {
		t.SelectDB(db)
		if t.CountInSlot(s) > 0 {
			return true
		}
	}
	return false
}
