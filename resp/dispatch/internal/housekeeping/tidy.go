package housekeeping

import (
	"cmp"
	"math"

	"github.com/sextantdb/sextant/resp/internal/housekeep"
	"github.com/sextantdb/sextant/store"
)

// While large values are being written, some free memory stays resident, so that the next values need no page faults.
const (
	residentMax   = 8 << 20
	residentShare = 64  // of maxmemory: the share of free memory that the arena of a full node tolerates anyway
	residentNs    = 1e9 // after the last large allocation
)

// tidier frees deleted data, compacts the arena and returns free memory to the system. It changes no key. Owned by one event loop.
type tidier struct {
	host   Host
	store  *store.Store
	clock  func() int64
	defrag *defragTimer

	data          housekeep.Trend // of the size of the data
	rest          compactionRest
	release       int64 // bytes to give back to the system in this tick
	largeAllocs   int64 // Store.LargeAllocations at the last tick
	residentUntil int64 // see residentNs
}

// free frees some deleted data.
func (t *tidier) free(stripe int) housekeep.Result {
	txn := t.host.TryStripe(stripe)
	if txn == nil {
		return housekeep.Locked
	}
	defer txn.End()
	return progress(txn.Reclaim(reclaimStep) > 0, true)
}

// A compaction pass that finds no work is repeated after restTicks, or when memory use has changed by restBytes.
const (
	restTicks = 10
	restBytes = 256 << 10
)

// compactionRest keeps a few writes from causing a scan of every stripe in every tick.
type compactionRest struct {
	ticks       int   // since the last pass
	worked      bool  // that pass found work or a locked stripe
	used, arena int64 // bytes at its start
}

func (r *compactionRest) tick(used, arena int64) {
	r.ticks++
	if r.worked || r.ticks == restTicks || max(used-r.used, r.used-used, arena-r.arena) >= restBytes {
		*r = compactionRest{used: used, arena: arena}
	}
}

// compactionDue waits for the end of a mass deletion, during which compaction would move the remaining keys many times.
func (t *tidier) compactionDue(stripe int) bool {
	return t.rest.ticks == 0 && !t.data.Shrinking() && t.store.DefragDue(stripe)
}

// compact moves some blocks out of sparse slabs.
func (t *tidier) compact(stripe int) housekeep.Result {
	txn := t.host.TryStripe(stripe)
	if txn == nil {
		t.rest.worked = true
		return housekeep.Locked
	}
	defer txn.End()
	moved, more := txn.Defrag(defragStep)
	t.rest.worked = t.rest.worked || moved > 0 || more
	if moved > 0 {
		t.defrag.note(t.clock())
	}
	return progress(more, more && txn.Fragmented(t.store.UsedBytes()))
}

// compress compresses some existing values. It keeps pace with the holes that they leave, because compactionDue waits while the data
// shrinks.
func (t *tidier) compress(stripe int) housekeep.Result {
	return t.shrink(stripe, func(txn *store.Txn) (more, urgent bool) { return txn.Recompress(stripe, compressStep), false })
}

// compressIdle is compress for the collections that commands have left plain.
func (t *tidier) compressIdle(stripe int) housekeep.Result {
	return t.shrink(stripe, func(txn *store.Txn) (more, urgent bool) { return txn.CompressIdle(stripe, compressStep) })
}

func (t *tidier) shrink(stripe int, step func(*store.Txn) (more, urgent bool)) housekeep.Result {
	txn := t.host.TryStripe(stripe)
	if txn == nil {
		return housekeep.Locked
	}
	defer txn.End()
	if txn.Fragmented(t.store.UsedBytes()) {
		txn.Defrag(defragStep)
	}
	return progress(step(txn))
}

// convertClocks converts some access clocks. It is urgent, because eviction misjudges the remaining keys.
func (t *tidier) convertClocks(stripe int) housekeep.Result {
	txn := t.host.TryStripe(stripe)
	if txn == nil {
		return housekeep.Locked
	}
	defer txn.End()
	return progress(txn.ConvertClocks(stripe, convertStep), true)
}

// planRelease decides how much free memory goes back to the system in this tick.
func (t *tidier) planRelease(nowNs, maxMemory int64) {
	if n := t.store.LargeAllocations(); n != t.largeAllocs {
		t.largeAllocs, t.residentUntil = n, nowNs+residentNs
	}
	dirty, reserve := t.store.Stats().DirtyBytes, int64(0)
	t.release = max(releaseMin, dirty/releaseShare)
	if nowNs < t.residentUntil {
		reserve = min(residentMax, cmp.Or(maxMemory, math.MaxInt64)/residentShare)
		t.release = min(t.release, dirty-reserve)
	}
	t.store.SetFreeReserve(reserve)
}

// releaseFree gives one step of free memory back to the system and reports whether more is due in this tick.
func (t *tidier) releaseFree() (more bool) {
	if t.release > 0 {
		given := t.store.ReleaseFree(releaseStep)
		t.release -= given
		if given < releaseStep {
			t.release = 0
		}
	}
	return t.release > 0
}
