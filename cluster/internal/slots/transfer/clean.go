package transfer

import (
	"context"
	"runtime"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// stepKeys is about how many keys are copied, applied or deleted in one lock hold.
	stepKeys = 128
	// trimSlice is how long the cleaner deletes keys before it looks for frozen slots to release.
	trimSlice = 20 * time.Millisecond
)

func (e *Engine) wakeCleaner() { wake(e.wake) }

func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// runCleaner ends the transit of slots that no job claims: those of finished jobs, and those of an earlier primary or process.
func (e *Engine) runCleaner() {
	units := e.disp.NewUnits()
	for e.life.Err() == nil {
		var retry <-chan time.Time
		if awaitsMap, awaitsLease := e.thaw(), e.adoptInherited(); awaitsMap || awaitsLease {
			retry = time.After(trimSlice)
		}
		if term, settled, inDoubt := e.unclaimed(); term.Err() == nil && (!settled.Empty() || !inDoubt.Empty()) {
			if leads(e.cluster.View()) && (e.fence(term, &inDoubt) || e.clean(term, units, &settled)) {
				continue
			}
			retry = time.After(trimSlice)
		}
		select {
		case <-e.life.Done():
		case <-e.wake:
		case <-retry:
		}
	}
}

// thaw releases the slots that awaited a newer map, and reports whether some still do. A fence changes no route, so SetView does
// not announce it.
func (e *Engine) thaw() (awaitsMap bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.freezeLocked(e.Ledger.Transit())
}

// adoptInherited makes the slots of the export log outgoing, as they would be if the data files were complete. It reports whether
// it must be called again.
func (e *Engine) adoptInherited() (again bool) {
	e.mu.Lock()
	term, none := e.term, e.exports.inherited.Empty()
	e.mu.Unlock()
	if none || term.Err() != nil {
		return false
	}
	adopt := func(_ *store.Txn, t *topology.Transit) error {
		e.mu.Lock()
		defer e.mu.Unlock()
		inherited := e.inheritedLocked()
		t.Outgoing.Union(&inherited)
		return nil
	}
	if !leads(e.cluster.View()) || e.changeTransit(term, adopt) != nil {
		return true
	}
	e.dropInherited()
	return false
}

// leads is false for a restarted primary that may have been replaced. A shard without a record has no lease to wait for.
func leads(v *topology.View) bool { return v.Leading && (v.Serving || v.Rec.IsZero()) }

func (e *Engine) unclaimed() (term context.Context, settled, inDoubt slot.Set) {
	e.mu.Lock()
	defer e.mu.Unlock()
	settled = e.Ledger.Transit().Slots()
	for _, j := range e.jobs {
		if j.claims {
			settled.Subtract(&j.slots)
		}
	}
	inDoubt = settled
	inDoubt.Subtract(&e.settled)
	settled.Subtract(&inDoubt)
	return e.term, settled, inDoubt
}

// fence settles inherited slots, and reports whether it did.
func (e *Engine) fence(term context.Context, inDoubt *slot.Set) bool {
	if inDoubt.Empty() || e.ask(core.Admin{Kind: core.AdminFenceSlots}) != nil {
		return false
	}
	e.Listen(Event{Kind: Recovering, Slots: inDoubt.Brief()})
	e.mu.Lock()
	defer e.mu.Unlock()
	if term.Err() == nil {
		e.settled.Union(inDoubt)
	}
	return true
}

// clean releases the settled slots that the shard keeps, or else trims some of the others. It reports whether it made progress.
func (e *Engine) clean(term context.Context, units *dispatch.Units, settled *slot.Set) bool {
	v := e.cluster.View()
	done, foreign := *settled, e.Ledger.Transit().Foreign(v)
	done.Subtract(&foreign)
	progress := !done.Empty()
	if !progress {
		deadline := time.Now().Add(trimSlice)
		for s := range settled.All {
			if v.Giving.Has(s) { // its clients wait until the new owner knows
				continue
			}
			empty, err := e.trim(term, units, s, deadline)
			if progress = err == nil; !empty {
				break
			}
			done.Add(s)
		}
	}
	if done.Empty() {
		return progress
	}
	return e.changeTransit(term, func(_ *store.Txn, t *topology.Transit) error { t.Release(&done); return nil }) == nil
}

// trim deletes the keys of a hidden slot, and reports whether it finished before the deadline. It yields to a snapshot, which
// would keep the deleted keys in memory anyway.
func (e *Engine) trim(term context.Context, units *dispatch.Units, s slot.Slot, deadline time.Time) (empty bool, _ error) {
	var batch words
	for only := oneSlot(s); !empty && time.Now().Before(deadline); runtime.Gosched() {
		err := write(term, units, 0, &only, func(c *command.Ctx) error {
			if !e.Store.Hidden(s) {
				return errReassign
			}
			if c.Txn.Snapshotting() {
				return errSnapshot
			}
			deleted := len(deleteSome(c, s, &batch))
			e.trimmedKeys.Add(int64(deleted))
			empty = deleted == 0
			return nil
		})
		if err != nil {
			return false, err
		}
	}
	return empty, nil
}

// deleteSome deletes about stepKeys keys of s from the first database that has any, which it leaves selected, and returns them.
func deleteSome(c *command.Ctx, s slot.Slot, batch *words) [][]byte {
	c.Txn.SetView(store.ViewStream)
	if !selectNonEmpty(c.Txn, s, 0) {
		return nil
	}
	batch.begin("UNLINK")
	for pos := uint64(0); len(batch.argv) <= stepKeys/2; { // unlike EachInSlot, WalkSlot prefetches
		if pos = c.Txn.WalkSlot(s, pos, stepKeys, func(entry store.Entry) { batch.add(entry.Key()) }); pos == 0 {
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
		if t.SelectDB(db); t.CountInSlot(s) > 0 {
			return true
		}
	}
	return false
}
