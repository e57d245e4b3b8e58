package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp/internal/housekeep"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// Writes may exceed maxmemory by overshootMin bytes or by 1/overshootShare of it before they wait for eviction.
	overshootMin   = 1 << 20
	overshootShare = 128

	// For every compactEvery bytes evicted, a fragmented stripe gets up to compactSteps steps of compaction.
	compactEvery = 32 << 10
	compactSteps = 16
	compactBurst = 8 << 20 // the most evicted bytes that one call compacts for

	// scriptWaitMaxNs bounds a worker's wait for a script that holds deleted data. It is the default busy-reply-threshold, so it
	// matters where that is 0 or higher.
	scriptWaitMaxNs = 5e9
)

// reclaim frees one step of deleted data and reports whether it did. If not, locked reports whether there is deleted data in a
// stripe that a script may hold.
func (w *worker) reclaim() (freed, locked bool) {
	s := w.d.store
	if !s.AnyReclaimable() {
		return false, false
	}
	for stripe := range s.Stripes() {
		if !s.Reclaimable(stripe) {
			continue
		}
		if !w.reach(slot.Slot(stripe)) {
			locked = true
			continue
		}
		left := w.txn.Reclaim(reclaimStep)
		w.txn.End()
		if left > 0 || !s.Reclaimable(stripe) { // otherwise a snapshot still needs it
			return true, false
		}
	}
	return false, locked
}

// makeRoom evicts keys until the node is within maxmemory, or until it has taken as long as it may: then housekeeping goes
// on. It reports false when nothing may go that would make room.
func (w *worker) makeRoom() bool {
	d := w.d
	limit := d.limits.maxMemory.Load()
	if limit != 0 {
		limit += d.limits.allowance.Load()
	}
	if limit == 0 || d.store.UsedBytes()+d.other() <= limit || !d.evicts() {
		d.over(false)
		return true
	}
	return w.evictDownTo(limit)
}

// noteLevel records the memory in use, which commands must not raise while housekeeping evicts a backlog.
func (w *worker) noteLevel() {
	w.keeper.maxMemory = w.d.limits.maxMemory.Load()
	w.keeper.level = w.d.store.UsedBytes() + w.d.other()
}

// listenersBehind reports whether the eviction of a backlog should wait for its notices to be sent.
func (w *worker) listenersBehind() bool {
	return w.loop != nil && w.keeper.notices.congested(w.loop.Server().UnsentNoticeBytes(), w.loop.Mono)
}

// evictDownTo is makeRoom for a node above the limit.
func (w *worker) evictDownTo(limit int64) bool {
	d, k := w.d, &w.keeper
	start, most := d.clock(), d.limits.evictNs.Load()
	before := d.store.UsedBytes()
	if k.maxMemory != d.limits.maxMemory.Load() {
		w.noteLevel() // all that exceeds a new limit is backlog
	}
	// The time limit spreads a backlog, as after CONFIG SET maxmemory, over many calls. It must not let writes outrun eviction.
	ceiling := max(k.level, limit+max(overshootMin, limit/overshootShare))
	canWait := func() bool { return d.store.UsedBytes()+d.other() <= ceiling }
	// Once housekeeping has the backlog, a command evicts only what writes have added. A pipeline would otherwise take the time
	// limit for each of its commands before the loop sends any output.
	scheduled := k.short && k.scheduler != nil
	outOfTime := func() bool { return (scheduled || d.clock()-start > most) && canWait() }
	evicting := d.notices.on(w.loop)
	evicting.Add(1)
	defer func() {
		evicting.Add(-1)
		w.compactAfterEviction(before - d.store.UsedBytes())
		w.noteLevel()
		d.observer.Worked(observe.EventEvictionCycle, d.clock()-start)
		d.over(k.level > limit)
	}()
	backoff := lockWaitLeast
	for tries, evicted := 0, 0; d.store.UsedBytes()+d.other() > limit; {
		if !d.evicts() {
			return true
		}
		// Deleted data, including the rest of a large evicted value, goes before live keys.
		freed, locked := w.reclaim()
		if !locked {
			k.scriptWaitNs = 0
		}
		switch {
		case freed:
			if k.short = outOfTime(); k.short {
				return true
			}
			tries = 0
			continue
		case locked && k.scriptWaitNs >= scriptWaitMaxNs: // refuse writes, so that the loop can serve other commands
			return false
		case locked:
			// Above the ceiling, wait for the script. Either gate stops writes, and the loop must then serve SCRIPT KILL or a failover.
			if d.store.UsedBytes()+d.other() <= ceiling || w.within || Gate(d.gates.Load())&(GateBusy|GatePause) != 0 {
				return true
			}
			began := d.clock()
			time.Sleep(backoff) // a script does not signal its end
			k.scriptWaitNs += d.clock() - began
			backoff = min(2*backoff, lockWaitMost)
			continue
		}
		policy := store.Policy(d.limits.policy.Load())
		suspended := Gate(d.gates.Load())&GateImport != 0
		if suspended || tries > 2*d.store.Stripes() || tries == 0 && !d.store.Evictable(policy) { // no search where there is nothing: each call would make it
			// Nothing that the policy allows to go. What is held beside the keys may have gone since.
			if d.recount(); d.store.UsedBytes()+d.other() <= limit {
				return true
			}
			if !d.tracking.Shed(w.loop) { // clients can read tracked keys again, which is better than refusing a write
				return false
			}
			if k.short = outOfTime(); k.short {
				return true
			}
			continue
		}
		if (scheduled || w.listenersBehind()) && canWait() {
			k.short = true
			return true
		}
		if k.evictor.Wants(policy) {
			tries++
			// Wait for the stripe (slot n lies in stripe n): it may hold the only evictable keys.
			if w.reach(slot.Slot(k.evictor.Next(d.store, policy))) {
				k.evictor.Sample(&w.txn, int(d.limits.samples.Load()))
				w.txn.End()
			}
		}
		db, key, ok := k.evictor.Best()
		if !ok {
			continue
		}
		gone, allowed := w.evict(db, key)
		if !allowed {
			return true
		}
		if !gone {
			continue
		}
		tries = 0
		if evicted++; evicted%16 == 0 && outOfTime() {
			k.short = true
			return true
		}
	}
	return true
}

// compactAfterEviction applies backpressure when housekeeping cannot keep up with fragmentation. Evicted keys leave holes
// that only values of the same size can reuse, so the process would grow whenever the sizes in a workload change.
func (w *worker) compactAfterEviction(freed int64) {
	s, k := w.d.store, &w.keeper
	for k.evicted = min(k.evicted+max(freed, 0), compactBurst); k.evicted >= compactEvery; k.evicted -= compactEvery {
		k.compacted = (k.compacted + 1) % s.Stripes()
		if !w.txn.TryBeginStripe(s, w.nowMs, k.compacted) {
			continue
		}
		for step, more := 0, true; step < compactSteps && more && w.txn.Fragmented(s.UsedBytes()); step++ {
			_, more = w.txn.Defrag(defragStep)
		}
		w.txn.End()
	}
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
