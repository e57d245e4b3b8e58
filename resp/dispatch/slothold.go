package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// throttles are the delays that atomic slot migrations, snapshots and indexes ask for. A published value is immutable, and nil is empty.
type throttles struct {
	frozen    slot.Set // all commands wait
	throttled slot.Set // writes wait
	writes    bool     // see ThrottleWrites
	backlog   Backlog  // see SetBacklog
}

// FreezeSlots replaces the set of slots on which no command runs. If the caller holds their stripes, none is running either.
func (b *barrier) FreezeSlots(slots *slot.Set) {
	b.changeThrottles(func(t *throttles) { t.frozen = *slots })
}

// ThrottleSlots replaces the set of slots whose writes wait. It is backpressure only: a running script may still write.
func (b *barrier) ThrottleSlots(slots *slot.Set) {
	b.changeThrottles(func(t *throttles) { t.throttled = *slots })
}

func (b *barrier) changeThrottles(change func(*throttles)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := new(throttles)
	if old := b.throttles.Load(); old != nil {
		*next = *old
	}
	if change(next); *next == (throttles{}) {
		next = nil
	}
	b.throttles.Store(next)
	b.wakeLocked(throttlesChanged)
}

// Rerouted retries the commands that wait for a slot. Call it after the router's version has changed.
func (b *barrier) Rerouted() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wakeLocked(throttlesChanged)
}

func (t *throttles) freezes(s slot.Slot) bool { return t != nil && t.frozen.Has(s) }

// on returns the migrationReasons of a slot.
func (t *throttles) on(s slot.Slot) reasons {
	if t == nil {
		return 0
	}
	return slotFrozen.when(t.frozen.Has(s)) | slotThrottled.when(t.throttled.Has(s))
}

// onKeys returns the reasons that depend on the keys of a write.
func (t *throttles) onKeys() reasons {
	if t == nil {
		return 0
	}
	return snapshotFull.when(t.writes) | backlogFull.when(t.backlog != nil)
}

// handingOff reports whether v refuses a frozen slot only because its new owner has not learned of the handoff yet.
func (t *throttles) handingOff(s slot.Slot, v command.Verdict) bool {
	return t.freezes(s) && v.Err == resp.ErrTryAgain
}

// ThrottleWrites makes the writes that would add to the memory of the running snapshot wait, or lets them continue. Other
// commands, expiry and eviction go on, and so does a running script. The caller may hold stripes.
func (b *barrier) ThrottleWrites(on bool) {
	b.changeThrottles(func(t *throttles) { t.writes = on })
}

// Frozen reports whether s is among the slots of FreezeSlots.
func (b *barrier) Frozen(s slot.Slot) bool { return b.throttles.Load().freezes(s) }

// FrozenSlots returns the argument of FreezeSlots.
func (b *barrier) FrozenSlots() (slots slot.Set) {
	if t := b.throttles.Load(); t != nil {
		slots = t.frozen
	}
	return slots
}
