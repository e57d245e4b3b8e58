package dispatch

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/store/slot"
)

// barrier owns the conditions that delay a command before it runs, and the queue of the delayed commands. waitRules decides which
// commands a condition delays. load.go, pause.go, slothold.go, unithold.go and moving.go begin and end the conditions.
//
// No wakeup is lost, because a command is checked and queued in one critical section, and a condition ends under the same mutex.
// Each condition also sets an atomic, so that commands take the mutex only while one may concern them.
type barrier struct {
	// Immutable.
	gates    *gateWord                    // GateFresh, GatePause and GateMoving change under mu
	router   Router                       // nil outside cluster mode
	markHeld func(s slot.Slot, held bool) // see store.Store.SetHeld
	groups   func() *slot.Groups

	// Written under mu.
	throttles atomic.Pointer[throttles] // nil if there are none
	holdCount atomic.Int32              // len(mu.holds.all)

	mu struct {
		sync.Mutex
		patience *time.Timer // runs while commands wait for a load
		pause    pause
		holds    holdTable
		moving   movingKeys

		queue waitQueue
		// retrying counts the commands that a hold has released and that have not run yet; see MayHold.
		retrying      counts[wakeup]
		holdsPossible func() // see OnHoldsPossible
	}
}

// probe describes a command to the barrier.
type probe struct {
	reasons reasons // those to check
	access  access
	slots   []slot.Slot

	sentinel bool // with pauseReasons: it is a Sentinel's hello
	// With migrationReasons: the values read when the command was routed. Newer throttles must not let it pass, because a slot is
	// unfrozen when it has a new owner.
	throttles *throttles
	version   uint64
	usesKey   func(movingKeys) bool // with keyMoving: whether it may use one of these keys
}

// check returns the rule that delays a command, if there is one. It then also queues c, unless c is nil.
// REQUIRES: the command's stripes are held if p has holdReasons or keyMoving. Both begin under the stripes.
func (b *barrier) check(p *probe, c *client) (rule waitRule, delayed bool) {
	if !p.reasons.delay(p.access) {
		return rule, false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	active, held := b.activeLocked(p)
	rule = decide(active, p.access)
	if delayed = rule.until != noEvent; !delayed || c == nil {
		return rule, delayed
	}
	on := wakeup{event: rule.until}
	if on.event == slotUnlocked {
		on.slot = held
	} else if on.event == pauseEnded && p.sentinel {
		on.event = pauseEnding
	}
	b.mu.queue.push(c, on, b.mu.holds.seq)
	if rule.reason&migrationReasons != 0 && (b.throttles.Load() != p.throttles || b.router.Version() != p.version) {
		b.wakeLocked(throttlesChanged) // the event came before the command was queued
	}
	return rule, true
}

// blocks is check for a command that cannot be queued.
func (b *barrier) blocks(p *probe) bool {
	_, delayed := b.check(p, nil)
	return delayed
}

// activeLocked returns those of p's reasons that are active, and the first slot whose holds delay the command.
func (b *barrier) activeLocked(p *probe) (active reasons, held slot.Slot) {
	m := &b.mu
	active = loadReasons.when(m.patience != nil) | m.pause.reasons() | m.holds.anySlot() |
		b.throttles.Load().onKeys() | keyMoving.when(p.reasons&keyMoving != 0 && p.usesKey(m.moving))
	if p.reasons&migrationReasons != 0 {
		active |= p.throttles.on(p.slots[0])
	}
	for _, s := range p.slots {
		if r := m.holds.on(s); r.delay(p.access) {
			active, held = active|r, s
			break
		}
	}
	return active & p.reasons, held
}

// wakeLocked retries the commands that wait for e, oldest first, and returns them.
func (b *barrier) wakeLocked(e event) []waiter {
	woken := b.mu.queue.take(wakeup{event: e})
	for _, w := range woken {
		w.c.conn.Do(w.c.retry)
	}
	return woken
}

// dequeue removes a client whose command will not be retried.
func (b *barrier) dequeue(c *client) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.queue.remove(c)
	if b.holdCount.Load() > 0 {
		b.notifyHoldsPossibleLocked()
	}
}

// restrictsSlots is the inlined fast path of awaitSlots.
func (b *barrier) restrictsSlots(t *throttles) bool { return t != nil || b.holdCount.Load() != 0 }

// restrictsKeys is the inlined fast path of awaitKeys.
func (b *barrier) restrictsKeys(gates Gate) bool {
	t := b.throttles.Load()
	return gates&GateMoving != 0 || t != nil && (t.writes || t.backlog != nil)
}
