package barrier

import (
	"github.com/sextantdb/sextant/store/slot"
)

// Throttles are the delays that atomic slot migrations, snapshots and indexes ask for. A published value is immutable, and nil is empty.
type Throttles struct {
	frozen    slot.Set // all commands wait
	throttled slot.Set // writes wait
	writes    bool     // see ThrottleWrites
	backlog   Backlog  // see SetBacklog
}

// Throttles returns the current throttles, which are nil if there are none.
func (b *Barrier) Throttles() *Throttles { return b.throttles.Load() }

// FreezeSlots replaces the set of slots on which no command runs. If the caller holds their stripes, none is running either.
func (b *Barrier) FreezeSlots(slots *slot.Set) {
	b.changeThrottles(func(t *Throttles) { t.frozen = *slots })
}

// ThrottleSlots replaces the set of slots whose writes wait. It is backpressure only: a running script may still write.
func (b *Barrier) ThrottleSlots(slots *slot.Set) {
	b.changeThrottles(func(t *Throttles) { t.throttled = *slots })
}

func (b *Barrier) changeThrottles(change func(*Throttles)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := new(Throttles)
	if old := b.throttles.Load(); old != nil {
		*next = *old
	}
	change(next)
	if *next == (Throttles{}) {
		next = nil
	}
	b.throttles.Store(next)
	b.wakeLocked(throttlesChanged)
}

// Rerouted retries the commands that wait for a slot. Call it after the router's version has changed.
func (b *Barrier) Rerouted() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wakeLocked(throttlesChanged)
}

// FreezesAny reports whether any slot is frozen.
func (t *Throttles) FreezesAny() bool { return t != nil && t.frozen != (slot.Set{}) }

// Backlog returns the argument of SetBacklog. REQUIRES: OnKeys has BacklogFull.
func (t *Throttles) Backlog() Backlog { return t.backlog }

// Freezes reports whether a slot is frozen.
func (t *Throttles) Freezes(s slot.Slot) bool { return t != nil && t.frozen.Has(s) }

// On returns the migrationReasons of a slot.
func (t *Throttles) On(s slot.Slot) Reasons {
	if t == nil {
		return 0
	}
	return SlotFrozen.When(t.frozen.Has(s)) | slotThrottled.When(t.throttled.Has(s))
}

// OnKeys returns the reasons that depend on the keys of a write.
func (t *Throttles) OnKeys() Reasons {
	if t == nil {
		return 0
	}
	return SnapshotFull.When(t.writes) | BacklogFull.When(t.backlog != nil)
}

// ThrottleWrites makes the writes that would add to the memory of the running snapshot wait, or lets them continue. Other
// commands, expiry and eviction go on, and so does a running script. The caller may hold stripes.
func (b *Barrier) ThrottleWrites(on bool) {
	b.changeThrottles(func(t *Throttles) { t.writes = on })
}

// Frozen reports whether s is among the slots of FreezeSlots.
func (b *Barrier) Frozen(s slot.Slot) bool { return b.throttles.Load().Freezes(s) }

// FrozenSlots returns the argument of FreezeSlots.
func (b *Barrier) FrozenSlots() (slots slot.Set) {
	if t := b.throttles.Load(); t != nil {
		slots = t.frozen
	}
	return slots
}
