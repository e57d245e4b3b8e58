package housekeeping

import (
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/internal/housekeep"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/store"
)

const (
	// Writes may exceed maxmemory by overshootMin bytes or by 1/overshootShare of it before they wait for eviction.
	overshootMin   = 1 << 20
	overshootShare = 128

	// For every compactEvery bytes evicted, a fragmented stripe gets up to compactSteps steps of compaction.
	compactEvery = 32 << 10
	compactSteps = 16
	compactBurst = 8 << 20 // the most evicted bytes that one call compacts for
)

// Room is the result of MakeRoom.
type Room uint8

const (
	// Fits admits writes.
	Fits Room = iota
	// Held delays writes: a command, a snapshot, a transaction or a slot move holds the data that must be freed next.
	Held
	// Full refuses writes: the policy allows nothing to be evicted that could make room.
	Full
)

// Evictor enforces maxmemory for one worker, which owns it. Before a command, it evicts for a limited time and leaves the rest as a
// backlog to the loop's Keeper. A write that is more than a small overshoot ahead of eviction waits for it, unless a
// pause keeps eviction from making progress.
type Evictor struct {
	host    Host
	in      *Inputs
	notices *noticeSources

	scheduled bool // housekeeping calls step
	enforces  bool // it also evicts while no command does

	victims    victims
	flow       noticeFlow
	backlog    bool  // MakeRoom has left work to housekeeping
	couldEvict bool  // at the last tick
	level      int64 // see noteLevel
	maxMemory  int64 // the limit at the last noteLevel
	evicted    int64 // bytes evicted since compactAfterEviction last worked
	unreleased int64 // bytes evicted since releaseAfterEviction last worked
	compacted  int   // the stripe that it works on
}

// NewEvictor returns an Evictor.
func (s *Shared) NewEvictor(host Host) *Evictor {
	return &Evictor{host: host, in: &s.in, notices: &s.notices}
}

func (e *Evictor) tick() {
	e.noteLevel()
	e.couldEvict = e.maxMemory > 0 && e.in.Limits.Evicts() && e.in.Gates.Closed()&(gate.Loading|gate.Pause|gate.Import|gate.Standby) == 0 &&
		e.in.Store.Evictable(e.in.Limits.Policy())
}

// reclaim frees one step of deleted data and reports whether it did. If not, locked reports whether there is deleted data in a
// stripe that it could not lock.
func (e *Evictor) reclaim() (freed, locked bool) {
	s := e.in.Store
	if !s.AnyReclaimable() {
		return false, false
	}
	for stripe := range s.Stripes() {
		if !s.Reclaimable(stripe) {
			continue
		}
		txn := e.host.LockStripe(stripe)
		if txn == nil {
			locked = true
			continue
		}
		left := txn.Reclaim(reclaimStep)
		txn.End()
		if left > 0 || !s.Reclaimable(stripe) { // otherwise a snapshot still needs it
			return true, false
		}
	}
	return false, locked
}

// compress compresses one step of the values that commands have left plain, and reports whether it did. If not, locked is a stripe
// with such values that it could not lock, or noStripe. It prefers one for which mustWait is true.
func (e *Evictor) compress(mustWait func(stripe int) bool) (compressed bool, locked int) {
	s, locked := e.in.Store, noStripe
	for stripe := range s.Stripes() {
		if !s.CompressIdleDue(stripe) {
			continue
		}
		txn := e.host.LockStripe(stripe)
		if txn == nil {
			if locked == noStripe || mustWait(stripe) {
				locked = stripe
			}
			continue
		}
		_, urgent := txn.CompressIdle(stripe, compressStep)
		txn.End()
		if urgent || !s.CompressIdleDue(stripe) {
			return true, noStripe
		}
	}
	return false, locked
}

// MakeRoom evicts keys until the node is within maxmemory, or until it has taken as long as it may: then housekeeping goes
// on.
func (e *Evictor) MakeRoom() Room {
	limit := e.in.Limits.Max()
	if limit != 0 {
		limit += e.in.Limits.Allowance()
	}
	if limit == 0 || e.in.Limits.Used() <= limit || !e.in.Limits.Evicts() {
		e.in.Limits.SetOver(false)
		return Fits
	}
	return e.evictDownTo(limit)
}

// noteLevel records the memory in use, which commands must not raise while housekeeping evicts a backlog. Only a new limit,
// or a time without eviction, adds to the backlog. Large writes would otherwise get further ahead with every tick.
func (e *Evictor) noteLevel() {
	maxMemory, used := e.in.Limits.Max(), e.in.Limits.Used()
	if maxMemory == e.maxMemory && e.couldEvict {
		used = min(used, max(e.level, maxMemory+e.in.Limits.Allowance()))
	}
	e.maxMemory, e.level = maxMemory, used
}

// listenersBehind reports whether the eviction of a backlog should wait for its notices to be sent.
func (e *Evictor) listenersBehind() bool {
	l := e.host.EventLoop()
	return l != nil && (e.in.Limits.Budget().Paused() || e.flow.congested(l.Server().UnsentNoticeBytes(), l.Mono))
}

// evictDownTo is MakeRoom for a node above the limit.
func (e *Evictor) evictDownTo(limit int64) Room {
	start, most := e.in.Clock(), e.in.Limits.EvictNs()
	before := e.in.Store.UsedBytes()
	if e.maxMemory != e.in.Limits.Max() {
		e.noteLevel() // all that exceeds a new limit is backlog
	}
	// The time limit spreads a backlog, as after CONFIG SET maxmemory, over many calls. It must not let writes outrun eviction.
	ceiling := max(e.level, limit+max(overshootMin, limit/overshootShare))
	canWait := func() bool { return e.in.Limits.Used() <= ceiling }
	// Once housekeeping has the backlog, a command evicts only what writes have added. A pipeline would otherwise take the time
	// limit for each of its commands before the loop sends any output.
	scheduled := e.backlog && e.scheduled
	outOfTime := func() bool { return (scheduled || e.in.Clock()-start > most) && canWait() }
	evicting := e.notices.on(e.host.EventLoop())
	evicting.Add(1)
	returnFreed := func() {
		freed := max(before-e.in.Store.UsedBytes(), 0)
		before -= freed
		e.compactAfterEviction(freed)
		e.releaseAfterEviction(freed)
	}
	defer func() {
		evicting.Add(-1)
		returnFreed()
		e.noteLevel()
		e.in.Worked(observe.EventEvictionCycle, e.in.Clock()-start)
		e.in.Limits.SetOver(e.in.Limits.Used() > limit)
	}()
	held := func() Room {
		if canWait() {
			return Fits
		}
		return Held
	}
	// Eviction waits for a locked stripe that others cannot stand in for. A script can run for any length of time, so eviction waits
	// for it only while that delays no write.
	mustWait := func(stripe int) bool {
		return !e.maySkip(stripe) && (canWait() || !e.host.ScriptHolds(stripe))
	}
	// Values that wait for compression give up their memory before any key is evicted or any write is refused.
	exhausted := Full // the result if nothing can be evicted
	for e.in.Store.Compresses() && e.in.Limits.Used() > limit {
		compressed, locked := e.compress(mustWait)
		if locked != noStripe {
			if mustWait(locked) {
				return held()
			}
			exhausted = held()
		}
		if !compressed {
			break
		}
		e.backlog = outOfTime()
		if e.backlog {
			return Fits
		}
	}
	for tries, evicted := 0, 0; e.in.Limits.Used() > limit; {
		if !e.in.Limits.Evicts() {
			return Fits
		}
		policy := e.in.Limits.Policy()
		searched := tries > 2*e.in.Store.Stripes()
		// This check avoids a search in each call. It precedes reclaim, which then notices a flush that has removed the keys.
		noKeys := (tries == 0 || searched) && !e.in.Store.Evictable(policy)
		// Deleted data, including the rest of a large evicted value, goes before live keys.
		switch freed, locked := e.reclaim(); {
		case freed:
			e.backlog = outOfTime()
			if e.backlog {
				return Fits
			}
			tries = 0
			continue
		case locked:
			return held()
		}
		suspended := e.in.Gates.Closed()&(gate.Import|gate.Standby) != 0
		// Waiting for held keys is futile if they could not make room either.
		futile := searched && e.in.Limits.Used()-e.in.Store.UsedBytes() > limit
		if suspended || futile || noKeys {
			// Nothing that the policy allows to go. What is held beside the keys may have gone since.
			e.in.Recount()
			if e.in.Limits.Used() <= limit {
				return Fits
			}
			if !e.in.Tracking.Shed(e.host.EventLoop()) { // clients can read tracked keys again, which is better than refusing a write
				return exhausted
			}
			e.backlog = outOfTime()
			if e.backlog {
				return Fits
			}
			continue
		}
		if searched {
			return held()
		}
		if e.paused() || (scheduled || e.listenersBehind()) && canWait() {
			e.backlog = true
			return Fits
		}
		sampled, found, locked := e.victims.lockNext(e.host, e.in, policy)
		if sampled {
			tries++
		}
		if locked != noStripe && mustWait(locked) {
			return held()
		}
		db, key := e.victims.take()
		if !found {
			continue
		}
		gone, allowed := e.host.Evict(db, key)
		if !allowed {
			return Fits
		}
		if !gone {
			continue
		}
		if e.in.Tracking.Prefixes() > 0 {
			e.notices.gathered.Store(true)
		}
		tries = 0
		evicted++
		if evicted%16 != 0 {
			continue
		}
		if outOfTime() {
			e.backlog = true
			return Fits
		}
		// Other loops can take the freed memory at once, which prolongs this call.
		if before-e.in.Store.UsedBytes() >= compactBurst {
			returnFreed()
		}
	}
	return Fits
}

// maySkip reports whether eviction continues in other stripes while this one is locked. Compaction must then continue there too.
func (e *Evictor) maySkip(stripe int) bool {
	return e.victims.candidates.MaySkip(e.in.Store, e.in.Limits.Policy(), stripe)
}

// compactAfterEviction applies backpressure when housekeeping cannot keep up with fragmentation. Evicted keys leave holes
// that only values of the same size can reuse, so the process would grow whenever the sizes in a workload change. It stays with a
// stripe until that has caught up, because one hash tag can hold all the holes.
func (e *Evictor) compactAfterEviction(freed int64) {
	for e.evicted = min(e.evicted+freed, compactBurst); e.evicted >= compactEvery; e.evicted -= compactEvery {
		txn := e.host.TryStripe(e.compacted)
		if txn == nil && !e.maySkip(e.compacted) && !e.host.ScriptHolds(e.compacted) {
			return // the next eviction continues here; a script may take too long for that
		}
		if txn == nil || !e.compact(txn) {
			e.compacted = (e.compacted + 1) % e.in.Store.Stripes()
		}
	}
}

// compact takes up to compactSteps steps in the stripe of txn, ends txn, and reports whether the stripe needs more.
func (e *Evictor) compact(txn *store.Txn) bool {
	defer txn.End()
	for range compactSteps {
		if !txn.Fragmented(e.in.Store.UsedBytes()) {
			return false
		}
		if _, more := txn.Defrag(defragStep); !more {
			return false
		}
	}
	return true
}

// releaseAfterEviction returns the pages of evicted keys to the system if working memory has taken their place. That is on the Go heap,
// so it cannot reuse them, and it can grow faster than housekeeping returns them.
func (e *Evictor) releaseAfterEviction(freed int64) {
	e.unreleased += freed
	if e.unreleased < releaseStep {
		return
	}
	e.unreleased = 0
	if e.in.Limits.Budget().Used() > releaseMin {
		if excess := e.in.Store.Stats().DirtyBytes - releaseStep; excess > 0 {
			e.in.Store.ReleaseFree(min(excess, max(2*freed, releaseMin)))
		}
	}
}

// due reports whether this loop has a backlog. The first loop also enforces maxmemory while no command does.
func (e *Evictor) due(int) bool {
	return e.backlog || e.enforces && e.maxMemory > 0 && (e.in.Limits.Used() > e.maxMemory && e.in.Limits.Evicts() || e.in.Limits.Over())
}

// step evicts for as long as one command may.
func (e *Evictor) step(int) housekeep.Result {
	e.backlog = false
	if e.in.Gates.Closed()&(gate.Memory|gate.Loading|gate.Pause) == gate.Memory {
		e.MakeRoom()
	}
	return progress(e.backlog && !e.listenersBehind(), false)
}
