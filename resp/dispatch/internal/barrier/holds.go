package barrier

import (
	"slices"

	"github.com/sextantdb/sextant/store/slot"
)

// This file makes commands wait for the slots that cross-shard units hold. A hold begins under the stripes of its slots, and a
// command checks under its stripes, so no command runs on a held slot. Without holds the check is one atomic load.

// HoldMode says which commands wait for a Hold.
type HoldMode uint8

const (
	// HoldShared delays writes, expiry and eviction.
	HoldShared HoldMode = iota
	// HoldExclusive also delays reads.
	HoldExclusive
	// HoldOwner delays only the commands by which a migration finds that an open slot is empty.
	HoldOwner
	holdModes
)

// Hold is a cross-shard transaction's lock on slots. Conflicting commands wait until Release.
type Hold struct {
	slots []slot.Slot
	mode  HoldMode
	seq   uint64
}

// Slots returns the held slots, which the caller must not modify.
func (h *Hold) Slots() []slot.Slot { return h.slots }

// holdCounts counts holds by mode.
type holdCounts [holdModes]int32

func (n holdCounts) locked() bool { return n[HoldShared]+n[HoldExclusive] > 0 }

// holdTable lists the holds. Guarded by Barrier.mu.
type holdTable struct {
	all   map[*Hold]struct{}
	seq   uint64 // of the newest hold
	total holdCounts
	slots *[slot.Count]holdCounts // nil until the first hold
}

// on returns the reasons that the holds of s give.
func (t *holdTable) on(s slot.Slot) Reasons {
	if t.slots == nil {
		return 0
	}
	n := t.slots[s]
	return slotExclusive.When(n[HoldExclusive] > 0) | slotShared.When(n[HoldShared] > 0) | slotHeld.When(n != holdCounts{})
}

// anySlot returns the reasons that apply to commands on the whole database.
func (t *holdTable) anySlot() Reasons {
	return anySlotLocked.When(t.total.locked()) | anySlotExclusive.When(t.total[HoldExclusive] > 0)
}

// oldestExclusive returns the sequence number of the oldest exclusive hold, or else that of the next hold.
func (t *holdTable) oldestExclusive() uint64 {
	oldest := t.seq + 1
	for h := range t.all {
		if h.mode == HoldExclusive {
			oldest = min(oldest, h.seq)
		}
	}
	return oldest
}

// OnHoldsPossible sets the function that is called when a refused Hold may succeed. It must not block.
func (b *Barrier) OnHoldsPossible(resume func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.holdsPossible = resume
}

// MayHold reports whether no client is waiting for one of slots. A released client counts until its command has run, so that a
// stream of transactions cannot starve it.
func (b *Barrier) MayHold(slots []slot.Slot) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.mu.queue.lists)+len(b.mu.retrying) == 0 {
		return true
	}
	awaited := func(on wakeup) bool { return b.mu.queue.has(on) || b.mu.retrying[on] > 0 }
	return !awaited(wakeup{event: allUnlocked}) &&
		!slices.ContainsFunc(slots, func(s slot.Slot) bool { return awaited(wakeup{slotUnlocked, s}) })
}

// Hold makes commands on slots wait until Release. It does not check for conflicts between holds. REQUIRES: the stripes are held.
func (b *Barrier) Hold(slots []slot.Slot, mode HoldMode) *Hold {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := &b.mu.holds
	if t.all == nil {
		t.all, t.slots = map[*Hold]struct{}{}, new([slot.Count]holdCounts)
	}
	t.seq++
	h := &Hold{slots: slots, mode: mode, seq: t.seq}
	t.all[h] = struct{}{}
	b.countHoldLocked(h, 1)
	return h
}

// Release ends h, unless it has ended, and retries the commands that waited for it.
func (b *Barrier) Release(h *Hold) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.releaseLocked(h)
}

// ReleaseAll ends every hold.
func (b *Barrier) ReleaseAll() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for h := range b.mu.holds.all {
		b.releaseLocked(h)
	}
}

// HasHold reports whether s has a hold of any mode.
func (b *Barrier) HasHold(s slot.Slot) bool {
	if b.holdCount.Load() == 0 {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.holds.on(s) != 0
}

// Delays reports whether a migration, a snapshot or a Backlog keeps a new hold off s. A MIGRATE in progress also keeps shared holds off,
// because it deletes its keys without checking for holds. REQUIRES: the stripe is held.
func (b *Barrier) Delays(s slot.Slot, write bool) bool {
	t, a := b.throttles.Load(), AccessAny
	if write {
		a |= accessWrite | AccessSnapshot
		if t.OnKeys()&BacklogFull != 0 && t.backlog.Overdue() {
			a |= AccessBacklog
		}
	}
	return (t.On(s) | t.OnKeys()).Delay(a) || b.MovesKeyIn(func(at slot.Slot) bool { return at == s })
}

// countHoldLocked adds h to the counts (delta 1) or removes it (-1).
func (b *Barrier) countHoldLocked(h *Hold, delta int32) {
	t := &b.mu.holds
	b.holdCount.Add(delta)
	t.total[h.mode] += delta
	for _, s := range h.slots {
		t.slots[s][h.mode] += delta
		b.store.SetHeld(s, t.slots[s].locked())
	}
}

func (b *Barrier) releaseLocked(h *Hold) {
	t, q := &b.mu.holds, &b.mu.queue
	if _, held := t.all[h]; !held {
		return
	}
	delete(t.all, h)
	b.countHoldLocked(h, -1)
	if len(q.lists) == 0 {
		return
	}
	var released []entry
	if !t.total.locked() {
		released = q.take(wakeup{event: allUnlocked})
	}
	for _, s := range h.slots {
		if !t.slots[s].locked() {
			released = append(released, q.take(wakeup{slotUnlocked, s})...)
		}
	}
	if scans := (wakeup{event: olderHoldsEnded}); q.has(scans) {
		released = append(released, q.takeBefore(scans, t.oldestExclusive())...)
	}
	slices.SortFunc(released, byArrival)
	for _, w := range released {
		b.retryReleasedLocked(w)
	}
}

// retryReleasedLocked retries a command that waited for holds. New holds must not starve it: a scan ignores them, and any other
// command keeps them out until it has run.
func (b *Barrier) retryReleasedLocked(w entry) {
	if w.event == olderHoldsEnded {
		w.c.Client.Retry(true)
		return
	}
	b.mu.retrying.add(w.wakeup, 1)
	w.c.Client.Retry(false)
	w.c.Client.Post(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.mu.retrying.add(w.wakeup, -1)
		if b.mu.retrying[w.wakeup] == 0 {
			b.notifyHoldsPossibleLocked()
		}
	})
}

func (b *Barrier) notifyHoldsPossibleLocked() {
	if notify := b.mu.holdsPossible; notify != nil {
		notify()
	}
}

// HasExclusiveHold reports whether a cross-shard unit holds a slot for writing.
func (b *Barrier) HasExclusiveHold() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.holds.total[HoldExclusive] > 0
}

// CurrentWriters returns a function that reports whether the exclusive holds that exist now have ended.
func (b *Barrier) CurrentWriters() (ended func() bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	newest := b.mu.holds.seq
	return func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.mu.holds.oldestExclusive() > newest
	}
}
