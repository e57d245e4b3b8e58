package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// slotHolds are the commands that wait for an atomic slot migration or a snapshot. A published value is immutable.
type slotHolds struct {
	frozen    slot.Set // all commands wait
	throttled slot.Set // writes wait
	writes    bool     // see ThrottleWrites
}

// FreezeSlots replaces the set of slots on which no command runs. If the caller holds their stripes, none is running either.
func (d *Dispatcher) FreezeSlots(slots *slot.Set) {
	d.changeHolds(func(h *slotHolds) { h.frozen = *slots })
}

// ThrottleSlots replaces the set of slots whose writes wait. It is backpressure only: a running script may still write.
func (d *Dispatcher) ThrottleSlots(slots *slot.Set) {
	d.changeHolds(func(h *slotHolds) { h.throttled = *slots })
}

func (d *Dispatcher) changeHolds(change func(*slotHolds)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := new(slotHolds)
	if old := d.holds.Load(); old != nil {
		*next = *old
	}
	if change(next); *next == (slotHolds{}) {
		next = nil
	}
	d.holds.Store(next)
	d.mu.slotWaiters.walkAnew()
}

// Rerouted retries the commands that wait for a slot. Call it after the router's version has changed.
func (d *Dispatcher) Rerouted() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.slotWaiters.walkAnew()
}

func (h *slotHolds) freezes(s slot.Slot) bool { return h != nil && h.frozen.Has(s) }

// delays reports whether a command that was routed here must wait.
func (h *slotHolds) delays(s slot.Slot, flags command.Flags) bool {
	return h != nil && (h.frozen.Has(s) || flags&(command.Write|command.MayReplicate) != 0 && h.throttled.Has(s))
}

// handingOff reports whether v refuses a frozen slot only because its new owner has not learned of the handoff yet.
func (h *slotHolds) handingOff(s slot.Slot, v command.Verdict) bool {
	return h.freezes(s) && v.Err == resp.ErrTryAgain
}

// awaitSlot postpones a command until the holds or the routes differ from those that it was judged by. A Debugger has no
// connection and retries by itself.
func (w *worker) awaitSlot(c *client, argv [][]byte, holds *slotHolds, version uint64) {
	if !c.policy.mayWait {
		return
	}
	d := w.d
	d.mu.Lock()
	defer d.mu.Unlock()
	w.setAside(c, argv)
	c.conn.LimitInput()
	d.mu.slotWaiters.add(c)
	if d.holds.Load() != holds || d.router.Version() != version {
		d.mu.slotWaiters.walkAnew()
	}
}

// ThrottleWrites makes the writes that would add to the memory of the running snapshot wait, or lets them continue. Other
// commands, expiry and eviction go on, and so does a running script. The caller may hold stripes.
func (d *Dispatcher) ThrottleWrites(on bool) {
	d.changeHolds(func(h *slotHolds) { h.writes = on })
}

// Frozen reports whether s is among the slots of FreezeSlots.
func (d *Dispatcher) Frozen(s slot.Slot) bool { return d.holds.Load().freezes(s) }
