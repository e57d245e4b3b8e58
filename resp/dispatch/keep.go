package dispatch

import (
	"cmp"
	"math"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
)

// How much of the time between two ticks housekeeping may take. At 10 ticks a second 20 ms
// are a fifth of one core, and only while there is that much to do.
const (
	expireBudgetNs  = 20e6 // with active-expire-effort 1
	expireEffortNs  = 5e6  // what each further step of it adds
	tidyBudgetNs    = 5e6
	tidySliceNs     = 200e3   // of it, between two rounds: what a request may wait for
	catchUpBudgetNs = 50e6    // replaces tidyBudgetNs while freeing or compaction is behind
	catchUpSliceNs  = 2e6     // the longest slice then; a slice takes as long as the round before it
	expireStep      = 256     // keys looked at per lock hold
	reclaimStep     = 512     // keys freed per lock hold
	defragStep      = 128     // blocks moved per lock hold
	releaseStep     = 1 << 20 // bytes given back to the system between two rounds
	releaseMin      = 8 << 20 // and per tick,
	releaseShare    = 16      // or this fraction of what is free, if that is more
)

// While large values are being written, some free memory stays resident, so that the next values need no page faults.
const (
	residentMax   = 8 << 20
	residentShare = 64  // of maxmemory: the share of free memory that the arena of a full node tolerates anyway
	residentNs    = 1e9 // after the last large allocation
)

// keeper is where a worker's housekeeping stands. Owned by the worker.
type keeper struct {
	stripe        int   // next stripe for tidying
	todo          int   // stripes to tidy before this tick's tidying is complete
	tidyNs        int64 // what it has taken in this tick
	tidiedAt      int64 // when its last slice ended
	behind        bool  // it may take catchUpBudgetNs
	release       int64 // bytes to give back to the system in this tick
	largeAllocs   int64 // Store.LargeAllocations at the last tick
	residentUntil int64 // see residentNs
	level         int64 // memory in use after the last eviction or at the last tick
	scriptWaitNs  int64 // how long eviction has waited for a script without freeing anything
	evicted       int64 // bytes evicted since compactAfterEviction last worked
	compacted     int   // the stripe that it worked on
	evictor       store.Evictor
	short         bool // makeRoom ran out of time
	large         bool // see worthPrefetching
}

// Housekeeping implements server.Handler: each loop looks after its share of the stripes.
func (d *Dispatcher) Housekeeping(l *server.Loop, tick bool) {
	if w := d.workers[l.Index()]; tick || w.keeper.todo > 0 || w.keeper.release > 0 || w.keeper.short {
		w.keep(l, tick)
	}
	d.shipper.Ship()
	d.pace()
	if d.fill() {
		l.Again()
	}
}

func (w *worker) keep(l *server.Loop, tick bool) {
	d := w.d
	w.loop, w.nowMs, w.mono = l, l.NowMs, l.Mono
	if tick {
		w.keeper.level = d.store.UsedBytes() + d.other()
		if !d.store.AnyReclaimable() {
			w.keeper.scriptWaitNs = 0
		}
		w.keeper.large = d.worthPrefetching()
		w.ctx.Effects.Shrink()
		w.spare.Shrink()
		w.prefetch.begin() // its keys keep input buffers alive
		w.trimScratch()
		w.redirectParked()
		w.expire()
		w.expireOwn()
		w.tidy(tidyBudgetNs - w.keeper.tidyNs) // rounds were few since the last tick, so nobody waits
		w.keeper.todo, w.keeper.tidyNs = (d.store.Stripes()-w.index+len(d.workers)-1)/len(d.workers), 0
		w.keeper.behind = false
	}
	slice := int64(tidySliceNs)
	if w.keeper.behind {
		slice = min(max(slice, d.clock()-w.keeper.tidiedAt), catchUpSliceNs)
	}
	if w.tidy(slice); w.keeper.behind && w.keeper.todo > 0 {
		l.Again()
	}
	d.tracking.Flush(l)
	if tick && w.index == 0 {
		d.tracking.Trim(l)
		w.planRelease()
	}
	if w.releaseFree() {
		l.Again()
	}
	if tick && w.index == 0 || w.keeper.short { // nobody may be asking, and still the bound holds (CONFIG SET maxmemory)
		w.keeper.short = false
		if Gate(d.gates.Load())&(GateMemory|GateLoading|GatePause) == GateMemory {
			w.makeRoom()
		}
		if w.keeper.short {
			l.Again()
		}
	}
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

// expire removes keys whose time has come, on a primary.
func (w *worker) expire() {
	d := w.d
	if d.view() != store.ViewPrimary || !d.expire.Load() || Gate(d.gates.Load())&(GateLoading|GatePause) != 0 {
		return
	}
	start, budget := d.clock(), d.expireBudget.Load()
	for stripe := w.index; stripe < d.store.Stripes(); stripe += len(d.workers) {
		for more := d.store.NextExpire(stripe) <= w.nowMs; more; {
			if !w.txn.TryBeginStripe(d.store, w.nowMs, stripe) {
				break // somebody has it, perhaps a script, for long: at the next tick
			}
			if Gate(d.gates.Load())&(GateLoading|GatePause) != 0 || d.view() != store.ViewPrimary {
				w.txn.End() // changed since: whoever fenced after that counts on nothing going on
				return
			}
			_, more = w.txn.ActiveExpire(expireStep)
			w.publishExpired()
			w.fireEvents()
			w.conclude()
			if d.clock()-start > budget {
				d.Stats.ExpireStopped.Inc()
				w.expiredFor(start)
				return
			}
		}
	}
	w.expiredFor(start)
}

// expiredFor counts an expire cycle that began at start.
func (w *worker) expiredFor(start int64) {
	spent := w.d.clock() - start
	w.d.Stats.ExpireNs.Add(spent)
	w.d.observer.Worked(observe.EventExpireCycle, spent)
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

// tidy frees what was flushed and moves blocks together, for about ns nanoseconds.
func (w *worker) tidy(ns int64) {
	d, k := w.d, &w.keeper
	mine := (d.store.Stripes() - w.index + len(d.workers) - 1) / len(d.workers)
	for start := d.clock(); k.todo > 0; {
		if !w.txn.TryBeginStripe(d.store, w.nowMs, w.index+k.stripe*len(d.workers)) {
			k.behind = false // do not spin while a script holds the stripe
			return
		}
		left := w.txn.Reclaim(reclaimStep)
		moved, more := w.txn.Defrag(defragStep)
		if moved > 0 {
			d.defrag.note(d.clock())
		}
		k.behind = k.behind || left > 0 || more && w.txn.Fragmented(d.store.UsedBytes())
		w.txn.End()
		if left == 0 && !more {
			k.stripe = (k.stripe + 1) % mine
			k.todo--
		}
		k.tidiedAt = d.clock()
		if spent := k.tidiedAt - start; spent > ns {
			if k.tidyNs += spent; k.tidyNs >= catchUpBudgetNs || k.tidyNs >= tidyBudgetNs && !k.behind {
				k.todo = 0 // go on with the same stripe at the next tick
			}
			return
		}
	}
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
