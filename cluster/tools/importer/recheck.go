package importer

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
)

const (
	// recheckKeyBytes is the size above which the repeated passes of a recheck skip a key, because DUMP blocks the source.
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

// expired applies the pause's own deadline during a pause, even if the recheck ran out of time before it.
func (r *recheck) expired() bool {
	if pause := r.pauseDeadline.Load(); pause != nil {
		return time.Now().After(*pause)
	}
	return time.Now().After(r.deadline)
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
		for _, r := range f.rules.Of(step.Key) {
			_, destination := r.Keys()
			f.changes.Add(destination)
		}
	}
	if step.Move != nil && !f.isLeftOut(step.Move.To) {
		f.changes.Add(step.Move.To)
	}
}

func (f *follower) readCounters(ctx context.Context) (map[string]string, error) {
	return f.source.primary.Info(ctx, countersQuery...)
}

var countersQuery = append([]string{"INFO"}, replay.UnreplicatedSections...)

// sampleHead returns the source's offset. When the stream reaches it, all keys count as changed if an earlier command may have
// modified one without being replicated.
func (f *follower) sampleHead(ctx context.Context) (int64, error) {
	info, err := f.readCounters(ctx)
	if err != nil {
		return 0, err
	}
	if f.unreplicated.Sample(info) {
		f.changes.AddUnknown()
	}
	return f.source.head(ctx)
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
		head, err := f.sampleHead(ctx)
		if err != nil {
			return err
		}
		r.start = head
	}
	if f.pos.Offset < r.start {
		return nil
	}
	return f.startPass(ctx, r)
}

// startPass compares the recorded keys in the first pass, and scans for any others in the second.
func (f *follower) startPass(ctx context.Context, r *recheck) error {
	r.passes++
	early := !r.settled.Load() && r.pauseDeadline.Load() == nil
	if early && r.passes == 2 && f.changes.Overflow != nil {
		r.passKeys = math.MaxInt // at least one more pass follows
		return f.startScan(ctx, r)
	}
	first, n := early && r.passes == 1, f.changes.Len()
	if !first && (n <= fetchKeys || n > r.passKeys/2) {
		r.settle()
	}
	r.passKeys = n
	if r.settled.Load() {
		n = fetchKeys // listing all keys would lengthen the pause
	}
	if keys := f.changes.List(n, first); len(keys) > 0 || first {
		f.verification = &verification{keys: keys, recheck: r, smallOnly: !first}
	} else {
		r.settle()
	}
	return nil
}

// describeUnverified returns one line for each recorded key that has changed since its last comparison.
func (f *follower) describeUnverified() (lines []string) {
	for _, key := range f.changes.List(f.changes.Len(), true) {
		lines = append(lines, fmt.Sprintf("key %q in database %d was not verified after its last write", key.Name, key.DB))
	}
	return lines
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
