package admin

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/admin/internal/replay"
)

const (
	// recheckKeyBytes is the size above which only the first pass of a recheck reads a key, because DUMP blocks the source.
	recheckKeyBytes = 1 << 20
	// recheckPauseShare is the inverse of the part of MaxPause that a recheck may use.
	recheckPauseShare = 4
)

// recheck asks a follower to verify the keys that have changed since they were last verified, in passes that continue into the
// write pause. It has settled when a pass no longer halves their number; the cutover can then begin.
type recheck struct {
	// Immutable.
	deadline time.Time
	wake     chan<- struct{} // notified when it settles

	// Safe for concurrent use.
	settled       atomic.Bool
	pauseDeadline atomic.Pointer[time.Time] // nil unless the source is paused

	// Owned by the follower.
	start    int64 // the source's offset at the request; -1 until it is known
	passes   int
	passKeys int // the changed keys at the start of the latest pass
}

func (r *recheck) settle() {
	if !r.settled.Swap(true) {
		select {
		case r.wake <- struct{}{}:
		default:
		}
	}
}

func (r *recheck) expired() bool {
	now, pause := time.Now(), r.pauseDeadline.Load()
	return now.After(r.deadline) || pause != nil && now.After(*pause)
}

// startRechecks reports whether it has started them.
func (im *importer) startRechecks(wake chan<- struct{}) (started bool) {
	for _, f := range im.followers {
		if f.verifyCopies && f.recheck.Load() == nil {
			f.recheck.Store(&recheck{deadline: time.Now().Add(im.MaxRecheck), wake: wake, start: -1})
			started = true
		}
	}
	return started
}

func (im *importer) stopRechecks() {
	for _, f := range im.followers {
		f.recheck.Store(nil)
	}
}

func (im *importer) setPauseDeadline(deadline *time.Time) {
	for _, f := range im.followers {
		if r := f.recheck.Load(); r != nil {
			r.pauseDeadline.Store(deadline)
		}
	}
}

// noteChange records the keys of a step that ends at offset.
func (f *follower) noteChange(step replay.Step, offset int64) {
	if !f.verifyCopies {
		return
	}
	switch {
	case step.Argv == nil || step.Argv[0] == "VADD" || f.exceptions.Skips(step.Key, offset): // a copy replaces the result
	case step.Argv[0] == "UNLINK":
		f.changes.Remove(step.Key)
	default:
		f.changes.Add(step.Key)
	}
	if step.Move != nil {
		f.changes.Add(step.Move.To)
	}
}

// scheduleRecheck starts or abandons a pass. REQUIRES: nothing is queued for the target.
func (f *follower) scheduleRecheck(ctx context.Context) error {
	r := f.recheck.Load()
	if v := f.verification; v != nil && v.recheck != nil && (v.recheck != r || r.expired()) {
		f.abandonVerification()
	}
	if r == nil || f.verification != nil {
		return nil
	}
	if r.expired() {
		r.settle()
		return nil
	}
	if r.start < 0 {
		head, err := f.source.head(ctx)
		if err != nil {
			return err
		}
		r.start = head
	}
	if f.offset < r.start {
		return nil
	}
	first, n := r.passes == 0, f.changes.Len()
	if !first && (n <= fetchKeys || n > r.passKeys/2) {
		r.settle()
	}
	if r.passes, r.passKeys = r.passes+1, n; r.settled.Load() {
		n = fetchKeys // listing all keys would lengthen the pause
	}
	if first && f.changes.Incomplete {
		r.passKeys = math.MaxInt // at least one more pass follows
		return f.startScan(ctx, r)
	}
	if keys := f.changes.List(n, first); len(keys) > 0 {
		f.verification = &verification{keys: keys, recheck: r, smallOnly: !first}
	} else {
		r.settle()
	}
	return nil
}

// expectSmall is expect for the keys of at most recheckKeyBytes. The others remain unverified.
func (f *follower) expectSmall(ctx context.Context, keys []replay.Key) ([]replay.Key, error) {
	sizes, err := f.source.sizes(ctx, firstBatch(keys))
	var small []replay.Key
	for i, size := range sizes {
		if size > recheckKeyBytes {
			f.changes.MarkLarge(keys[i])
		} else {
			small = append(small, keys[i])
		}
	}
	if len(small) > 0 {
		small, err = f.expect(ctx, small, false)
	}
	keys = keys[len(sizes)-len(small):]
	copy(keys, small)
	return keys, err
}
