package dispatch

import (
	"cmp"
	"math"

	"github.com/sextantdb/sextant/resp/internal/housekeep"
)

// While large values are being written, some free memory stays resident, so that the next values need no page faults.
const (
	residentMax   = 8 << 20
	residentShare = 64  // of maxmemory: the share of free memory that the arena of a full node tolerates anyway
	residentNs    = 1e9 // after the last large allocation
)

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
