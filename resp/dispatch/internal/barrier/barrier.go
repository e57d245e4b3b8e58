// Package barrier delays commands before they run. It owns the conditions that cause a delay, such as a pause or a frozen slot, and
// the queue of the delayed commands. It runs no command and knows no connection: it asks a Client to retry.
//
// # Adding a condition
//
// The model is ThrottleWrites, which delays the writes that would add to a snapshot's memory.
//
//  1. In rules.go, add a reason and its row of waitRules, and widen Reasons if it has no free bit. The row names the commands that wait,
//     the event after which they retry, and whether the server stops reading from a client that keeps sending. Add it to TestWaitRules.
//  2. In throttles.go, add a field to Throttles and a method that sets it with changeThrottles, which retries the waiting commands.
//  3. Return the reason from On if it concerns a slot, or else from OnKeys. The request path tests these two before it calls a checkpoint,
//     and Delays applies them to cross-shard transactions and other background writers.
//  4. If the commands that wait need a new Access, widen that type and compute the bit in resp/dispatch/checkpoint.go. A running script
//     continues, unless you add a check to scripts/keys.go.
//  5. Forward the method in resp/dispatch/components.go, and raise the limit of Dispatcher in integration/arch by that one method.
package barrier

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// Barrier is the set of active conditions and the commands that wait for them. The dispatcher has one, and any goroutine may use it.
// waitRules decides which commands a condition delays. load.go, pause.go, throttles.go, holds.go and moving.go begin and end the
// conditions.
//
// No wakeup is lost, because a command is checked and queued in one critical section, and a condition ends under the same mutex.
// Each condition also sets an atomic, so that commands take the mutex only while one may concern them.
type Barrier struct {
	// Immutable.
	gates  *gate.Word // gate.Fresh, gate.Pause and gate.Moving change under mu
	store  *store.Store
	routes func() uint64 // the version of the routes

	// Written under mu.
	throttles atomic.Pointer[Throttles] // nil if there are none
	holdCount atomic.Int32              // len(mu.holds.all)

	mu struct {
		sync.Mutex
		waitTimer *time.Timer // runs while commands wait for a load
		pause     pause
		holds     holdTable
		moving    MovingKeys

		queue waitQueue
		// retrying counts the commands that a hold has released and that have not run yet; see MayHold.
		retrying      counts[wakeup]
		holdsPossible func() // see OnHoldsPossible
	}
}

// New returns a barrier without conditions. routes returns the version of the routes. Only migrations need it.
func New(gates *gate.Word, s *store.Store, routes func() uint64) *Barrier {
	return &Barrier{gates: gates, store: s, routes: routes}
}

// Client is a connection whose command can wait. Any goroutine may call the methods, which must not block.
type Client interface {
	// Retry runs the delayed command again on the client's event loop. With ignoreHolds, it does not wait for holds as a scan.
	Retry(ignoreHolds bool)
	// Post calls f on that loop after a preceding Retry, even if the client has disconnected.
	Post(f func())
	// AfterPipeline calls f on that loop once the client has executed the requests that it has already sent.
	AfterPipeline(f func())
}

// Waiter is a client's entry in the queue. A client has at most one delayed command.
type Waiter struct {
	Client   Client // immutable
	waitsFor wakeup // guarded by Barrier.mu
}

// Probe is the input of Check: the conditions to test, and the command's access and slots.
type Probe struct {
	Reasons Reasons // those to check
	Access  Access
	Slots   []slot.Slot

	Sentinel bool // with PauseReasons: it is a Sentinel's hello
	// With migrationReasons: the values read when the command was routed. Newer throttles must not let it pass, because a slot is
	// unfrozen when it has a new owner.
	Throttles *Throttles
	Version   uint64
	UsesKey   func(MovingKeys) bool // with KeyMoving: whether it may use one of these keys
}

// Delay describes why a command waits.
type Delay struct {
	// Backpressure asks the server to stop reading from the client, instead of closing it at the query buffer limit.
	Backpressure bool
	// Held says that a Hold on one of the command's slots is the cause.
	Held bool
}

// Check reports whether a command must wait. It then also queues c, unless c is nil.
// REQUIRES: the command's stripes are held if p has HoldReasons or KeyMoving. Both begin under the stripes.
func (b *Barrier) Check(p *Probe, c *Waiter) (_ Delay, delayed bool) {
	if !p.Reasons.Delay(p.Access) {
		return Delay{}, false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	active, held := b.activeLocked(p)
	rule := decide(active, p.Access)
	delayed = rule.until != noEvent
	if !delayed || c == nil {
		return Delay{}, delayed
	}
	on := wakeup{event: rule.until}
	if on.event == slotUnlocked {
		on.slot = held
	} else if on.event == pauseEnded && p.Sentinel {
		on.event = pauseEnding
	}
	b.mu.queue.push(c, on, b.mu.holds.seq)
	if rule.reason&migrationReasons != 0 && (b.throttles.Load() != p.Throttles || b.routes() != p.Version) {
		b.wakeLocked(throttlesChanged) // the event came before the command was queued
	}
	return Delay{Backpressure: rule.backpressure, Held: rule.until == slotUnlocked}, true
}

// Blocks is Check for a command that cannot be queued.
func (b *Barrier) Blocks(p *Probe) bool {
	_, delayed := b.Check(p, nil)
	return delayed
}

// activeLocked returns those of p's reasons that are active, and the first slot whose holds delay the command.
func (b *Barrier) activeLocked(p *Probe) (active Reasons, held slot.Slot) {
	m := &b.mu
	active = WindowFull | LoadReasons.When(m.waitTimer != nil) | m.pause.active() | m.holds.anySlot() |
		b.throttles.Load().OnKeys() | KeyMoving.When(p.Reasons&KeyMoving != 0 && p.UsesKey(m.moving))
	if p.Reasons&migrationReasons != 0 {
		active |= p.Throttles.On(p.Slots[0])
	}
	for _, s := range p.Slots {
		if r := m.holds.on(s); r.Delay(p.Access) {
			active, held = active|r, s
			break
		}
	}
	return active & p.Reasons, held
}

// wakeLocked retries the commands that wait for e, oldest first, and returns them.
func (b *Barrier) wakeLocked(e event) []entry {
	woken := b.mu.queue.take(wakeup{event: e})
	for _, w := range woken {
		w.c.Client.Retry(false)
	}
	return woken
}

// Dequeue removes a client whose command will not be retried.
func (b *Barrier) Dequeue(c *Waiter) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.queue.remove(c)
	if b.holdCount.Load() > 0 {
		b.notifyHoldsPossibleLocked()
	}
}

// HasHolds reports whether any slot has a Hold. It takes no lock.
func (b *Barrier) HasHolds() bool { return b.holdCount.Load() != 0 }

// SuspectedHolds returns HoldReasons unless no hold can concern a command. It takes no lock. REQUIRES: the stripes are held.
func (b *Barrier) SuspectedHolds(slots []slot.Slot, flags command.Flags) Reasons {
	return HoldReasons.When(b.HasHolds() && (flags&command.WholeDB != 0 || slices.ContainsFunc(slots, b.store.Held)))
}
