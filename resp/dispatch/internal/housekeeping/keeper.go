// Package housekeeping does the work on the keyspace that no command asks for: expiry, eviction, freeing, compaction and compression.
// It decides what to delete and when. Its Host locks the stripes, and journals and announces each deletion.
package housekeeping

import (
	"math"

	"github.com/sextantdb/sextant/resp/internal/housekeep"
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

// Host is the worker that runs a Keeper or an Evictor. Its methods are called on that worker's goroutine.
type Host interface {
	// Now returns the Unix time of the round in milliseconds.
	Now() int64
	// EventLoop returns nil for a background worker.
	EventLoop() *server.Loop
	// TryStripe locks a stripe, or returns nil if it is locked. A step then returns housekeep.Locked, so that the scheduler repeats it.
	TryStripe(stripe int) *store.Txn
	// LockStripe waits for a stripe. On an event loop, it returns nil if that takes more than some microseconds.
	LockStripe(stripe int) *store.Txn
	// ScriptHolds reports whether a running script has locked a stripe.
	ScriptHolds(stripe int) bool
	// CommitExpired journals and announces the deletion of what the open Txn found expired, and unlocks.
	CommitExpired()
	// Evict deletes one key, journals and announces that, and unlocks. allowed is false if writes have been paused, or the node
	// has become a replica. REQUIRES: LockStripe has locked the key's stripe.
	Evict(db int, key []byte) (gone, allowed bool)
}

// Keeper schedules the housekeeping of one event loop, which owns it. Each stripe belongs to exactly one Keeper.
type Keeper struct {
	shared    *Shared
	first     bool // it also does the work that concerns the whole store
	scheduler *housekeep.Scheduler
	evictor   *Evictor
	eviction  *housekeep.Task
	tidier    tidier
}

// NewKeeper returns the Keeper of a loop. evictor must be that of the loop's worker.
func (s *Shared) NewKeeper(loop int, evictor *Evictor) *Keeper {
	k := &Keeper{shared: s, first: loop == 0, evictor: evictor}
	var stripes []int
	for stripe := loop; stripe < s.in.Store.Stripes(); stripe += s.in.Loops {
		stripes = append(stripes, stripe)
	}
	tidyBudget := func() int64 { return tidyBudgetNs }
	unlimited := func() int64 { return math.MaxInt64 }
	e := &expirer{host: evictor.host, in: &s.in, enabled: &s.expire, own: &s.own}
	k.tidier = tidier{host: evictor.host, store: s.in.Store, clock: s.in.Clock, defrag: &s.defrag}
	evictor.scheduled, evictor.enforces = true, k.first
	k.eviction = &housekeep.Task{Parts: []int{0}, BudgetNs: unlimited, Due: evictor.due, Step: evictor.step}
	k.scheduler = housekeep.New(s.in.Clock,
		&housekeep.Task{Parts: stripes, BudgetNs: s.expireBudget.Load, Due: e.due, Step: e.step, Ran: e.count},
		&housekeep.Task{Parts: stripes, BudgetNs: s.expireBudget.Load, Due: e.ownDue, Step: e.stepOwn},
		&housekeep.Task{Parts: stripes, BudgetNs: tidyBudget, Due: s.in.Store.ReclaimDue, Step: k.tidier.free},
		&housekeep.Task{Parts: stripes, BudgetNs: tidyBudget, Due: k.tidier.compactionDue, Step: k.tidier.compact},
		&housekeep.Task{Parts: stripes, BudgetNs: func() int64 { return compressBudgetNs }, Due: s.in.Store.RecompressDue, Step: k.tidier.compress},
		&housekeep.Task{Parts: stripes, BudgetNs: func() int64 { return compressBudgetNs }, Due: s.in.Store.CompressIdleDue, Step: k.tidier.compressIdle},
		&housekeep.Task{Parts: stripes, BudgetNs: tidyBudget, Due: s.in.Store.ConvertClocksDue, Step: k.tidier.convertClocks},
		k.eviction)
	return k
}

// ReviewListeners applies the limits on unsent notices. Call it after every round.
func (k *Keeper) ReviewListeners(l *server.Loop) {
	working := k.shared.in.Limits.Budget()
	working.ReviewNotices(l.Server().UnsentNoticeBytes(), k.shared.in.Clock)
	limitPushes(l.Server(), working)
}

// Pending reports whether Run has work before the next tick.
func (k *Keeper) Pending() bool {
	return k.scheduler.Pending() || k.tidier.release > 0 || k.evictor.backlog
}

// Tick renews the time budgets and looks for work.
func (k *Keeper) Tick(l *server.Loop) {
	in := &k.shared.in
	k.evictor.tick()
	k.tidier.data.Sample(in.Store.UsedBytes())
	k.tidier.rest.tick(in.Store.UsedBytes(), in.Store.ArenaBytes())
	if k.first {
		in.Tracking.Trim(l)
		in.Store.ReviewPool()
		in.Store.ReviewDictionaries()
		in.Limits.ReviewCompression()
		k.tidier.planRelease(l.Mono, in.Limits.Max())
	}
	k.scheduler.Tick()
}

// Run works for one slice between two rounds.
func (k *Keeper) Run(l *server.Loop) {
	if k.evictor.backlog && k.evictor.listenersBehind() {
		l.WakeAt(l.Mono + noticePollNs)
	} else if k.evictor.backlog {
		k.eviction.Wake()
	}
	if k.scheduler.Pending() {
		k.scheduler.Run(l.RoundNs())
		l.Again() // also after the last slice, to send its notifications
	}
	k.shared.FlushInvalidations(l)
	if k.tidier.releaseFree() {
		l.Again()
	}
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
