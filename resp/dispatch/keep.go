package dispatch

import (
	"math"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/internal/housekeep"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// How much of the time between two ticks housekeeping may take. At 10 ticks a second 20 ms
// are a fifth of one core, and only while there is that much to do.
const (
	expireBudgetNs = 20e6    // with active-expire-effort 1
	expireEffortNs = 5e6     // what each further step of it adds
	tidyBudgetNs   = 5e6     // each for freeing and compaction
	expireLagMs    = 5000    // expiry is behind when keys are overdue by this much
	expireStep     = 256     // keys looked at per lock hold
	reclaimStep    = 512     // keys freed per lock hold
	defragStep     = 128     // blocks moved per lock hold
	releaseStep    = 1 << 20 // bytes given back to the system between two rounds
	releaseMin     = 8 << 20 // and per tick,
	releaseShare   = 16      // or this fraction of what is free, if that is more
)

// keeper is where a worker's housekeeping stands. Owned by the worker.
type keeper struct {
	scheduler *housekeep.Scheduler // nil unless this is the worker of a loop
	eviction  *housekeep.Task
	notices   noticeFlow
	data      housekeep.Trend

	release       int64 // bytes to give back to the system in this tick
	largeAllocs   int64 // Store.LargeAllocations at the last tick
	residentUntil int64 // see residentNs
	level         int64 // memory in use after the last eviction or at the last tick
	maxMemory     int64 // the limit at the last noteLevel
	scriptWaitNs  int64 // how long eviction has waited for a script without freeing anything
	evicted       int64 // bytes evicted since compactAfterEviction last worked
	compacted     int   // the stripe that it worked on
	evictor       store.Evictor
	short         bool // makeRoom has left a backlog to housekeeping
	large         bool // see worthPrefetching
}

// scheduleHousekeeping gives the worker of a loop its tasks, for its share of the stripes.
func (w *worker) scheduleHousekeeping() {
	d, k := w.d, &w.keeper
	var stripes []int
	for stripe := w.index; stripe < d.store.Stripes(); stripe += len(d.workers) {
		stripes = append(stripes, stripe)
	}
	tidyBudget := func() int64 { return tidyBudgetNs }
	unlimited := func() int64 { return math.MaxInt64 }
	k.eviction = &housekeep.Task{Parts: []int{0}, BudgetNs: unlimited, Due: w.evictionDue, Step: w.evictBacklog}
	k.scheduler = housekeep.New(d.clock,
		&housekeep.Task{Parts: stripes, BudgetNs: d.expireBudget.Load, Due: w.expiryDue, Step: w.expire, Ran: d.countExpiry},
		&housekeep.Task{Parts: stripes, BudgetNs: d.expireBudget.Load, Due: d.ownExpiryDue, Step: w.expireOwn},
		&housekeep.Task{Parts: stripes, BudgetNs: tidyBudget, Due: d.store.ReclaimDue, Step: w.free},
		&housekeep.Task{Parts: stripes, BudgetNs: tidyBudget, Due: w.compactionDue, Step: w.compact},
		k.eviction)
}

// Housekeeping implements server.Handler.
func (d *Dispatcher) Housekeeping(l *server.Loop, tick bool) {
	if w := d.workers[l.Index()]; tick || w.keeper.scheduler.Pending() || w.keeper.release > 0 || w.keeper.short {
		w.keep(l, tick)
	}
	d.shipper.Ship()
	d.pace()
	if d.fill() {
		l.Again()
	}
}

func (w *worker) keep(l *server.Loop, tick bool) {
	k := &w.keeper
	w.loop, w.nowMs, w.mono = l, l.NowMs, l.Mono
	if tick {
		w.tick()
	}
	if k.short && w.listenersBehind() {
		l.WakeAt(l.Mono + noticePollNs)
	} else if k.short {
		k.eviction.Wake()
	}
	if k.scheduler.Pending() {
		k.scheduler.Run(l.RoundNs())
		l.Again() // also after the last slice, to send its notifications
	}
	w.d.flushInvalidations(l)
	if w.releaseFree() {
		l.Again()
	}
}

func (w *worker) tick() {
	d, k := w.d, &w.keeper
	w.noteLevel()
	k.data.Sample(d.store.UsedBytes())
	if !d.store.AnyReclaimable() {
		k.scriptWaitNs = 0
	}
	k.large = d.worthPrefetching()
	w.ctx.Effects.Shrink()
	w.spare.Shrink()
	w.prefetch.begin() // its keys keep input buffers alive
	w.trimScratch()
	w.redirectParked()
	if w.index == 0 {
		d.tracking.Trim(w.loop)
		d.store.ReviewPool()
		w.planRelease()
		k.notices.enforceLimit(w.loop, k.maxMemory)
	}
	k.scheduler.Tick()
}

func progress(more, behind bool) housekeep.Result {
	switch {
	case !more:
		return housekeep.Done
	case behind:
		return housekeep.Behind
	}
	return housekeep.More
}

// publishExpired sends the deletions of what the Txn found expired. REQUIRES: stripes held.
func (w *worker) publishExpired() {
	e := &w.ctx.Effects
	e.Clear()
	e.Off = !w.d.sink.Active()
	e.AppendExpired(&w.txn, w.d.deletion())
	command.EachExpiredWithFields(&w.txn, w.note)
	w.txn.ClearExpired()
	if !e.Empty() {
		e.Apart = true
		w.publish(e)
	}
}

// evict deletes one key, and reports whether it did. allowed is false when writes were paused, or the node became a
// replica, in the meantime.
func (w *worker) evict(db int, key []byte) (gone, allowed bool) {
	e := &w.ctx.Effects
	if !w.reach(slot.Of(key)) {
		return false, true // a script has it; others may go
	}
	if Gate(w.d.gates.Load())&GatePause != 0 || !w.d.evicts() {
		w.txn.End()
		return false, false
	}
	if w.d.store.Held(slot.Of(key)) {
		w.txn.End()
		return false, true
	}
	w.txn.SelectDB(db)
	e.Clear()
	e.Off = !w.d.sink.Active()
	if gone = w.txn.Evict(key); gone {
		w.d.Stats.Evicted.Inc()
		e.Append(db, w.d.evictWord(), key)
		w.note(command.EventEvicted, "evicted", db, key)
	}
	if w.txn.HasExpired() { // its time had come
		w.settleExpired(0, 0)
		gone = true
	}
	if !e.Empty() {
		w.publish(e)
	}
	w.fireEvents()
	w.conclude()
	if gone && w.d.tracking.Prefixes() > 0 {
		w.d.notices.gathered.Store(true)
	}
	return gone, true
}
