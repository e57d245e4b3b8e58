package dispatch

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp/command"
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

// Hold is a unit's claim on slots.
type Hold struct {
	slots []slot.Slot
	mode  HoldMode
	seq   uint64
}

// Slots returns the held slots, which the caller must not modify.
func (h *Hold) Slots() []slot.Slot { return h.slots }

// slotUse exists while a slot is held or has waiters.
type slotUse struct {
	holds [holdModes]int
	waitQueue
}

func (u *slotUse) locked() bool { return u.holds[HoldShared]+u.holds[HoldExclusive] > 0 }

// waitQueue keeps new holds out until its clients have run, so that a stream of units cannot starve them.
type waitQueue struct {
	waiting aside
	waking  int // clients whose retry has not run yet
}

func (q *waitQueue) idle() bool { return len(q.waiting) == 0 && q.waking == 0 }

// scanner is a client that reads the whole database. It waits only for the exclusive holds that it found.
type scanner struct {
	c    *client
	upTo uint64
}

// unitHolds is the table of holds.
type unitHolds struct {
	count atomic.Int32 // len(mu.all)

	mu struct {
		sync.Mutex
		all      map[*Hold]struct{}
		seq      uint64
		slots    map[slot.Slot]*slotUse
		waitedOn map[slot.Slot]*slotUse // those with waiting clients
		flushers waitQueue              // clients that write to the whole database
		scanners []scanner
		resume   func()
	}
}

// OnHoldsPossible sets the function that is called when a refused Hold may succeed. It must not block.
func (d *Dispatcher) OnHoldsPossible(resume func()) {
	d.units.mu.Lock()
	defer d.units.mu.Unlock()
	d.units.mu.resume = resume
}

// MayHold reports whether no client is waiting for one of slots.
func (d *Dispatcher) MayHold(slots []slot.Slot) bool {
	t := &d.units.mu
	t.Lock()
	defer t.Unlock()
	return t.flushers.idle() && !slices.ContainsFunc(slots, func(s slot.Slot) bool { return t.slots[s] != nil && !t.slots[s].idle() })
}

// Hold makes commands on slots wait until Release. It does not check for conflicts between holds. REQUIRES: the stripes are held.
func (d *Dispatcher) Hold(slots []slot.Slot, mode HoldMode) *Hold {
	t := &d.units.mu
	t.Lock()
	defer t.Unlock()
	if t.all == nil {
		t.all, t.slots, t.waitedOn = map[*Hold]struct{}{}, map[slot.Slot]*slotUse{}, map[slot.Slot]*slotUse{}
	}
	t.seq++
	h := &Hold{slots: slots, mode: mode, seq: t.seq}
	t.all[h] = struct{}{}
	d.units.count.Add(1)
	for _, s := range slots {
		u := t.slots[s]
		if u == nil {
			u = new(slotUse)
			t.slots[s] = u
		}
		u.holds[mode]++
		d.store.SetHeld(s, u.locked())
	}
	return h
}

// Release ends h, unless it has ended, and retries the commands that waited for it.
func (d *Dispatcher) Release(h *Hold) {
	d.units.mu.Lock()
	defer d.units.mu.Unlock()
	d.releaseLocked(h)
}

// ReleaseAll ends every hold.
func (d *Dispatcher) ReleaseAll() {
	d.units.mu.Lock()
	defer d.units.mu.Unlock()
	for h := range d.units.mu.all {
		d.releaseLocked(h)
	}
}

// HasHold reports whether s has a hold of any mode.
func (d *Dispatcher) HasHold(s slot.Slot) bool {
	if d.units.count.Load() == 0 {
		return false
	}
	d.units.mu.Lock()
	defer d.units.mu.Unlock()
	u := d.units.mu.slots[s]
	return u != nil && u.holds != [holdModes]int{}
}

// Delays reports whether a migration or a snapshot keeps a new hold off s. A MIGRATE in progress also keeps shared holds off,
// because it deletes its keys without checking for holds. REQUIRES: the stripe is held.
func (d *Dispatcher) Delays(s slot.Slot, write bool) bool {
	h := d.holds.Load()
	if h.freezes(s) || write && h != nil && (h.writes || h.throttled.Has(s)) {
		return true
	}
	if Gate(d.gates.Load())&GateMoving == 0 {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for k := range d.mu.moving.keys {
		if slot.OfString(k.key) == s {
			return true
		}
	}
	return false
}

func (d *Dispatcher) releaseLocked(h *Hold) {
	t := &d.units.mu
	if _, held := t.all[h]; !held {
		return
	}
	delete(t.all, h)
	d.units.count.Add(-1)
	for _, s := range h.slots {
		u := t.slots[s]
		if u.holds[h.mode]--; !u.locked() {
			d.store.SetHeld(s, false)
			delete(t.waitedOn, s)
			d.wakeLocked(&u.waitQueue, func() { d.dropUnusedLocked(s) })
			d.dropUnusedLocked(s)
		}
	}
	if len(t.flushers.waiting)+len(t.scanners) == 0 {
		return
	}
	if _, locked := d.oldestLocked(HoldShared); !locked {
		d.wakeLocked(&t.flushers, func() {})
	}
	oldest, exclusive := d.oldestLocked(HoldExclusive)
	t.scanners = slices.DeleteFunc(t.scanners, func(s scanner) bool {
		if exclusive && oldest <= s.upTo {
			return false
		}
		s.c.conn.Do(func() {
			s.c.waitedForUnits = true
			s.c.w.retry(s.c)
			s.c.waitedForUnits = false
		})
		return true
	})
}

// oldestLocked returns the oldest hold that is exclusive or has the given mode.
func (d *Dispatcher) oldestLocked(mode HoldMode) (seq uint64, found bool) {
	for h := range d.units.mu.all {
		if (h.mode == mode || h.mode == HoldExclusive) && (!found || h.seq < seq) {
			seq, found = h.seq, true
		}
	}
	return seq, found
}

func (d *Dispatcher) dropUnusedLocked(s slot.Slot) {
	if u := d.units.mu.slots[s]; u != nil && u.idle() && u.holds == [holdModes]int{} {
		delete(d.units.mu.slots, s)
	}
}

// wakeLocked retries the commands in q. It calls ran under the table's lock when the last one has run.
func (d *Dispatcher) wakeLocked(q *waitQueue, ran func()) {
	t := &d.units.mu
	for _, c := range q.waiting {
		q.waking++
		c.conn.Do(func() { c.w.retry(c) })
		c.conn.Loop().Post(func() { // unlike Do, this also runs if the client has left
			t.Lock()
			defer t.Unlock()
			if q.waking--; q.waking == 0 {
				ran()
				d.resumeLocked()
			}
		})
	}
	q.waiting = nil
}

func (d *Dispatcher) resumeLocked() {
	if resume := d.units.mu.resume; resume != nil {
		resume()
	}
}

// forgetWaiter removes a client whose command will not be retried.
func (d *Dispatcher) forgetWaiter(c *client) {
	if d.units.count.Load() == 0 {
		return
	}
	t := &d.units.mu
	t.Lock()
	defer t.Unlock()
	t.flushers.waiting.forget(c)
	t.scanners = slices.DeleteFunc(t.scanners, func(s scanner) bool { return s.c == c })
	for _, u := range t.waitedOn {
		u.waiting.forget(c)
	}
	d.resumeLocked()
}

func writes(flags command.Flags) bool { return flags&(command.Write|command.MayReplicate) != 0 }

// delaysLocked reports whether a command on s must wait.
func (d *Dispatcher) delaysLocked(s slot.Slot, flags command.Flags) bool {
	u := d.units.mu.slots[s]
	return u != nil && (u.holds[HoldExclusive] > 0 || u.holds[HoldShared] > 0 && writes(flags))
}

// held reports whether a command on slots would have to wait. REQUIRES: their stripes are held.
func (d *Dispatcher) held(slots []slot.Slot, flags command.Flags) bool {
	if d.units.count.Load() == 0 || !slices.ContainsFunc(slots, d.store.Held) {
		return false
	}
	d.units.mu.Lock()
	defer d.units.mu.Unlock()
	return slices.ContainsFunc(slots, func(s slot.Slot) bool { return d.delaysLocked(s, flags) })
}

// awaitUnits sets a command aside if it meets a hold. A Debugger has no connection and retries by itself.
// REQUIRES: the command's stripes are held.
func (w *worker) awaitUnits(c *client, cmd *command.Command, flags command.Flags) bool {
	return w.d.units.count.Load() != 0 && w.joinWaiters(c, cmd, flags)
}

func (w *worker) joinWaiters(c *client, cmd *command.Command, flags command.Flags) bool {
	d, t := w.d, &w.d.units.mu
	if !c.policy.checked || flags&command.WholeDB == 0 && !slices.ContainsFunc(w.slots, d.store.Held) {
		return false
	}
	scans, flushes := w.wholeDatabaseUse(c, cmd)
	t.Lock()
	defer t.Unlock()
	var join func()
	if at := slices.IndexFunc(w.slots, func(s slot.Slot) bool { return d.delaysLocked(s, flags) || w.drains(cmd, s) }); at >= 0 {
		join = func() {
			u := t.slots[w.slots[at]]
			t.waitedOn[w.slots[at]] = u
			u.waiting.add(c)
		}
	} else if _, locked := d.oldestLocked(HoldShared); flushes && locked {
		join = func() { t.flushers.waiting.add(c) }
	} else if _, exclusive := d.oldestLocked(HoldExclusive); scans && exclusive && !c.waitedForUnits {
		join = func() { t.scanners = append(t.scanners, scanner{c, t.seq}) }
	}
	if join != nil && c.policy.mayWait {
		w.setAside(c, w.argv)
		c.conn.LimitInput()
		join()
	}
	return join != nil
}

// drains reports whether cmd lists the keys of a migrating slot that still has a hold. The slot gets no new holds, so once that
// command has found it empty, it may change its owner. REQUIRES: the table's lock.
func (w *worker) drains(cmd *command.Command, s slot.Slot) bool {
	u := w.d.units.mu.slots[s]
	return cmd.Scope == command.ScopeSlot && u != nil && u.holds != [holdModes]int{} &&
		w.d.router.Route(command.RouteQuery{Slot: s, Mono: w.mono}).Kind == command.Migrating
}
