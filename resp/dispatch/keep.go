package dispatch

import (
	"math"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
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
	convertStep    = 512     // access clocks converted per lock hold
	defragStep     = 128     // blocks moved per lock hold
	releaseStep    = 1 << 20 // bytes given back to the system between two rounds
	releaseMin     = 8 << 20 // and per tick,
	releaseShare   = 16      // or this fraction of what is free, if that is more
)

const (
	compressBudgetNs = 20e6
	compressStep     = 32 // keys, or kilobytes, compressed per lock hold
)

// taskHost is what expirer, evictor and tidier need from the worker that runs them.
type taskHost interface {
	// now returns the Unix time of the round in milliseconds.
	now() int64
	// eventLoop returns nil for a background worker.
	eventLoop() *server.Loop
	// tryStripe locks a stripe, or returns nil if it is locked.
	tryStripe(stripe int) *store.Txn
	// lockStripe waits for a stripe, or returns nil if a script may hold it.
	lockStripe(stripe int) *store.Txn
	// commitExpired journals and announces the deletion of what the open Txn found expired, and unlocks.
	commitExpired()
	// evict deletes one key, and journals and announces that. REQUIRES: no stripe is held.
	evict(db int, key []byte) (gone, allowed bool)
}

// keeper schedules the housekeeping of one event loop, which owns it.
type keeper struct {
	scheduler *housekeep.Scheduler
	eviction  *housekeep.Task
	tidier    tidier
	large     bool // see worthPrefetching
	unshipped bool // the worker may have appended to the journal since BeforeWrite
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
	e := &expirer{host: w, store: d.store, gates: &d.gates, enabled: &d.expire, own: &d.ownExpiry, stats: &d.Stats, observer: d.observer}
	k.tidier = tidier{host: w, store: d.store, clock: d.clock, defrag: &d.defrag}
	w.evictor.scheduled, w.evictor.enforces = true, w.index == 0
	k.eviction = &housekeep.Task{Parts: []int{0}, BudgetNs: unlimited, Due: w.evictor.due, Step: w.evictor.step}
	k.scheduler = housekeep.New(d.clock,
		&housekeep.Task{Parts: stripes, BudgetNs: d.expireBudget.Load, Due: e.due, Step: e.step, Ran: e.count},
		&housekeep.Task{Parts: stripes, BudgetNs: d.expireBudget.Load, Due: e.ownDue, Step: e.stepOwn},
		&housekeep.Task{Parts: stripes, BudgetNs: tidyBudget, Due: d.store.ReclaimDue, Step: k.tidier.free},
		&housekeep.Task{Parts: stripes, BudgetNs: tidyBudget, Due: k.tidier.compactionDue, Step: k.tidier.compact},
		&housekeep.Task{Parts: stripes, BudgetNs: func() int64 { return compressBudgetNs }, Due: d.store.RecompressDue, Step: k.tidier.compress},
		&housekeep.Task{Parts: stripes, BudgetNs: tidyBudget, Due: d.store.ConvertClocksDue, Step: k.tidier.convertClocks},
		k.eviction)
}

// Housekeeping implements server.Handler.
func (d *Dispatcher) Housekeeping(l *server.Loop, tick bool) {
	w := d.workers[l.Index()]
	d.Budget().ReviewNotices(l.Server().UnsentNoticeBytes(), d.clock)
	w.evictor.flow.enforceLimit(l, d.Budget())
	if tick || w.keeper.scheduler.Pending() || w.keeper.tidier.release > 0 || w.evictor.backlog {
		w.keep(l, tick)
		w.keeper.unshipped = true
	}
	if w.keeper.unshipped { // otherwise it would only send, or wait for, parts of the rounds of other loops
		d.shipper.Ship()
	}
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
	if w.evictor.backlog && w.evictor.listenersBehind() {
		l.WakeAt(l.Mono + noticePollNs)
	} else if w.evictor.backlog {
		k.eviction.Wake()
	}
	if k.scheduler.Pending() {
		k.scheduler.Run(l.RoundNs())
		l.Again() // also after the last slice, to send its notifications
	}
	w.d.flushInvalidations(l)
	if k.tidier.releaseFree() {
		l.Again()
	}
}

func (w *worker) tick() {
	d, k := w.d, &w.keeper
	w.evictor.tick()
	k.tidier.data.Sample(d.store.UsedBytes())
	k.tidier.rest.tick(d.store.UsedBytes(), d.store.ArenaBytes())
	k.large = d.worthPrefetching()
	w.ctx.Effects.Shrink()
	w.spare.Shrink()
	w.prefetch.begin() // its keys keep input buffers alive
	w.trimScratch()
	if !d.Budget().Contended() {
		w.oversized = nil
	}
	if d := w.d; d.router != nil && d.Stats.BlockingKeys.Load() != 0 && !d.handingOver() {
		w.waker.redirect(len(d.workers))
	}
	if w.index == 0 {
		d.tracking.Trim(w.loop)
		d.store.ReviewPool()
		d.store.ReviewDictionaries()
		k.tidier.planRelease(w.mono, d.limits.maxMemory.Load())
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

func (w *worker) now() int64              { return w.nowMs }
func (w *worker) eventLoop() *server.Loop { return w.loop }

func (w *worker) tryStripe(stripe int) *store.Txn {
	if !w.txn.TryBeginStripe(w.d.store, w.nowMs, stripe) {
		return nil
	}
	return &w.txn
}

func (w *worker) lockStripe(stripe int) *store.Txn {
	if !w.reach(slot.Slot(stripe)) { // slot n lies in stripe n
		return nil
	}
	return &w.txn
}

func (w *worker) commitExpired() {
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
	w.fireEvents()
	w.conclude()
}

// evict deletes one key, and reports whether it did. allowed is false when writes were paused, or the node became a
// replica, in the meantime.
func (w *worker) evict(db int, key []byte) (gone, allowed bool) {
	e := &w.ctx.Effects
	if !w.reach(w.d.store.Slot(key)) {
		return false, true // a script has it; others may go
	}
	if w.d.gates.Closed()&(GatePause|gate.Standby) != 0 || !w.d.limits.evicts() {
		w.txn.End()
		return false, false
	}
	if at := w.d.store.Slot(key); !w.txn.Holds(at) || w.d.store.Held(at) { // the key groups may have changed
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
