package dispatch

import (
	"cmp"
	"math"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/internal/housekeep"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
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

// While large values are being written, some free memory stays resident, so that the next values need no page faults.
const (
	residentMax   = 8 << 20
	residentShare = 64  // of maxmemory: the share of free memory that the arena of a full node tolerates anyway
	residentNs    = 1e9 // after the last large allocation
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

// planRelease decides how much free memory goes back to the system in this tick.
func (w *worker) planRelease() {
	d, k := w.d, &w.keeper
	if n := d.store.LargeAllocations(); n != k.largeAllocs {
		k.largeAllocs, k.residentUntil = n, w.mono+residentNs
	}
	dirty, reserve := d.store.Stats().DirtyBytes, int64(0)
	if k.release = max(releaseMin, dirty/releaseShare); w.mono < k.residentUntil {
		reserve = min(residentMax, cmp.Or(d.limits.maxMemory.Load(), math.MaxInt64)/residentShare)
		k.release = min(k.release, dirty-reserve)
	}
	d.store.SetFreeReserve(reserve)
}

func (w *worker) expiryDue(stripe int) bool {
	d := w.d
	return d.store.NextExpire(stripe) < w.nowMs &&
		d.view() == store.ViewPrimary && d.expire.Load() && Gate(d.gates.Load())&(GateLoading|GatePause) == 0
}

// expire removes some expired keys and hash fields, on a primary.
func (w *worker) expire(stripe int) housekeep.Result {
	if !w.txn.TryBeginStripe(w.d.store, w.nowMs, stripe) {
		return housekeep.Locked
	}
	if !w.expiryDue(stripe) { // a pause or a demotion may have passed its fence before the lock was taken
		w.txn.End()
		return housekeep.Done
	}
	_, more := w.txn.ContinueExpiry(expireStep)
	w.publishExpired()
	w.fireEvents()
	w.conclude()
	return progress(more, w.d.store.NextExpire(stripe) < w.nowMs-expireLagMs)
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

func (d *Dispatcher) countExpiry(ns int64, exhausted bool) {
	if exhausted {
		d.Stats.ExpireStopped.Inc()
	}
	d.Stats.ExpireNs.Add(ns)
	d.observer.Worked(observe.EventExpireCycle, ns)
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

// free frees some deleted data.
func (w *worker) free(stripe int) housekeep.Result {
	if !w.txn.TryBeginStripe(w.d.store, w.nowMs, stripe) {
		return housekeep.Locked
	}
	defer w.txn.End()
	return progress(w.txn.Reclaim(reclaimStep) > 0, true)
}

// compactionDue waits for the end of a mass deletion, during which compaction would move the remaining keys many times.
func (w *worker) compactionDue(stripe int) bool {
	return !w.keeper.data.Shrinking() && w.d.store.DefragDue(stripe)
}

// compact moves some blocks out of sparse slabs.
func (w *worker) compact(stripe int) housekeep.Result {
	d := w.d
	if !w.txn.TryBeginStripe(d.store, w.nowMs, stripe) {
		return housekeep.Locked
	}
	defer w.txn.End()
	moved, more := w.txn.Defrag(defragStep)
	if moved > 0 {
		d.defrag.note(d.clock())
	}
	return progress(more, more && w.txn.Fragmented(d.store.UsedBytes()))
}

// evictionDue reports whether this loop has a backlog. The first loop also enforces maxmemory while no command does.
func (w *worker) evictionDue(int) bool {
	k := &w.keeper
	return k.short || w.index == 0 && k.maxMemory > 0 && (k.level > k.maxMemory && w.d.evicts() || w.d.limits.since.Load() != 0)
}

// evictBacklog evicts for as long as one command may.
func (w *worker) evictBacklog(int) housekeep.Result {
	w.keeper.short = false
	if Gate(w.d.gates.Load())&(GateMemory|GateLoading|GatePause) == GateMemory {
		w.makeRoom()
	}
	return progress(w.keeper.short && !w.listenersBehind(), false)
}

// releaseFree gives one step of free memory back to the system and reports whether more is due in this tick.
func (w *worker) releaseFree() (more bool) {
	k := &w.keeper
	if k.release > 0 {
		given := w.d.store.ReleaseFree(releaseStep)
		if k.release -= given; given < releaseStep {
			k.release = 0
		}
	}
	return k.release > 0
}
