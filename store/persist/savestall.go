package persist

import (
	"context"
	"errors"
	"time"

	"github.com/sextantdb/sextant/store/snapshot"
)

// A save is abandoned when writes wait for it while its disk accepts nothing. That is not a failure that stops writes, because the
// disk has refused nothing. Each further attempt starts later and waits longer, so that one finishes on a disk with long pauses.
const (
	firstStallTimeout = 8 * time.Second
	maxStallTimeout   = time.Minute
	maxStallDoublings = 6
)

// stallTimeout is how long writes wait for the disk after the given number of abandoned saves. Without save points there is no
// further attempt, so the first one waits longest.
func stallTimeout(abandoned int64, points []SavePoint) time.Duration {
	if len(points) == 0 {
		return maxStallTimeout
	}
	return min(firstStallTimeout<<min(abandoned, maxStallDoublings), maxStallTimeout)
}

// stallRetrySeconds is the time from the end of the last of that many abandoned saves to the next attempt.
func stallRetrySeconds(abandoned int64) int64 {
	return retryDelaySeconds << min(abandoned-1, maxStallDoublings)
}

// run writes j's file with save, and delivers the result. It delivers snapshot.ErrStalled as soon as the save is abandoned, because the
// job itself ends only when its call on the disk returns.
func (p *Saver) run(ctx context.Context, j *job, changes int64, save func() error) <-chan error {
	result, returned := make(chan error, 1), make(chan struct{})
	saved := snapshot.Go(j.background && !Lockstep(), func() error {
		defer close(returned)
		return save()
	})
	go func() {
		defer close(result)
		j.stalled = errors.Is(j.snap.AwaitAbort(returned), snapshot.ErrStalled)
		if j.stalled {
			p.noteAbandoned()
			result <- snapshot.ErrStalled
		}
		err := <-saved
		p.finish(ctx, j, changes, err)
		if !j.stalled {
			result <- err
		}
	}()
	return result
}

func (p *Saver) noteAbandoned() {
	p.o.Listener(SnapshotFailed{Reason: snapshot.ErrStalled})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed.Load() {
		p.abandoned = max(p.abandoned, 1) // this is not the first failure in a row
	}
	p.abandoned++
}
