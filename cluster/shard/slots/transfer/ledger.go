package transfer

import (
	"time"

	"github.com/sextantdb/sextant/cluster/shard/slots"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
)

// This file keeps the migration ledger in step with the cluster view and the replication stream.

// WriteMarks replicates the marks of open slots if they have changed. During a handover the stream must not advance and no slot
// can be opened, so call it again when the handover ends.
func (e *Engine) WriteMarks() {
	e.marksMu.Lock()
	defer e.marksMu.Unlock()
	e.mu.Lock()
	primary, v := e.term.Err() == nil, e.table.Newest()
	e.mu.Unlock()
	if primary && v.Role == topology.RolePrimary && !e.Shard.Paused() && e.Ledger.WriteMarks(v) {
		e.Shard.Barrier() // an ASK must not leave before every possible successor has the mark
	}
}

// Apply applies a record from the primary or from a data file. Marks are taken only from the primary: after a restart, the
// cluster state file has newer ones than the data files.
func (e *Engine) Apply(record []byte, fromPrimary bool) error {
	transit := e.Ledger.Transit()
	marks, err := e.Ledger.Apply(record)
	if e.Ledger.Transit() != transit {
		e.refresh()
		if fromPrimary {
			e.logOutgoing()
		}
	}
	if err != nil || marks == nil || !fromPrimary {
		return err
	}
	return e.inheritMarks(marks)
}

// Replace installs the record that came with a full sync. It is nil if there was none.
func (e *Engine) Replace(record []byte) error {
	if err := e.inheritMarks(nil); err != nil {
		return err
	}
	if record == nil {
		e.Clear()
		return nil
	}
	e.Ledger.ClearSlots()
	e.refresh()
	return e.Apply(record, true)
}

// Snapshot returns the ledger as one record, or nil if it is empty. REQUIRES: all stripes are held.
func (e *Engine) Snapshot() []byte { return e.Ledger.Snapshot() }

// Clear empties the ledger on this node only, because its data is being replaced.
func (e *Engine) Clear() {
	e.Ledger.Clear()
	e.Ledger.ClearSlots()
	e.refresh()
}

// inheritMarks returns once the marks are in force. Until then the replica must not apply or acknowledge what follows them.
// The agent refuses a command when its queue is full, and does not signal when there is room.
func (e *Engine) inheritMarks(marks *topology.Marks) error {
	return await(e.lifetime, func() bool { return e.cluster.InheritMarks(marks) })
}

// DiscardCopy is Ledger.DiscardCopy for the slots that this shard owns.
func (e *Engine) DiscardCopy(c *command.Ctx, key []byte) bool {
	return e.cluster.View().MyShardOwns(e.Store.Slot(key)) && e.Ledger.DiscardCopy(c, key)
}

// ticker is the state of the periodic work. The caller of Tick owns it.
type ticker struct {
	units     *dispatch.Units
	storedFor time.Time // the last change that storeWhenIdle has acted on
}

// Tick does the periodic work. One goroutine calls it, several times a second.
func (e *Engine) Tick() {
	if !e.cleanerIdle() { // waking the cleaner would be a tenth of an idle node's CPU time
		e.surveyDue.Store(true) // not for each view: slots that move one by one would keep the cleaner locking every stripe
		e.wakeCleaner()
	}
	e.storeWhenIdle()
	e.maintainUnconfirmed()
}

// storeWhenIdle brings the data files up to date when migrations have ended. That stores the writes that a target received after
// its last save, and lets a source drop the exported keys and its export log.
func (e *Engine) storeWhenIdle() {
	changedAt, idle := e.idleSince()
	if !idle || changedAt.Equal(e.ticker.storedFor) {
		return
	}
	e.ticker.storedFor = changedAt
	if e.Files.Logged() {
		e.spawn(func() error { return e.Files.Store(e.lifetime) }) // the persistence layer logs a failure
	} else {
		e.Files.ScheduleSave()
	}
}

// maintainUnconfirmed makes a primary drop the unconfirmed keys of the slots that it no longer has.
func (e *Engine) maintainUnconfirmed() {
	if e.Ledger.Len() == 0 || !e.Shard.Leading() {
		return
	}
	anySlot := oneSlot(0)
	e.ticker.units.Run(nowMs(), 0, &anySlot, func(*command.Ctx) {
		v := e.cluster.View()
		e.Ledger.Maintain(func(s slot.Slot) bool { return v.Leading && slots.Elsewhere(v, s) })
	})
}
