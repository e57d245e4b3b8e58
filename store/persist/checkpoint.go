package persist

import (
	"sync"
	"sync/atomic"
	"time"
)

// checkpoints tracks the saves that the server asks for on its own. Clients do not expect such a save, so it gives way to SAVE,
// BGSAVE and full syncs, and its failure does not stop writes.
type checkpoints struct {
	requested, done atomic.Uint64 // any successful save completes the requests made before its cut
	forced          atomic.Uint64 // the last request that needs no save points
	retryAt         time.Time     // guarded by Saver.mu
	suspended       int           // guarded by Saver.mu; see SuspendCheckpoints
	preempted       uint64        // guarded by Saver.mu; requested, when SuspendCheckpoints last cancelled a checkpoint
}

// RequestCheckpoint makes Cron save in the background, while there are save points, until the file is newer than this call.
func (p *Saver) RequestCheckpoint() { p.checkpoints.requested.Add(1) }

// ForceCheckpoint is RequestCheckpoint that also saves without save points.
func (p *Saver) ForceCheckpoint() { p.checkpoints.forced.Store(p.checkpoints.requested.Add(1)) }

// CheckpointPending reports whether the file is older than the last RequestCheckpoint. It takes no lock.
func (p *Saver) CheckpointPending() bool {
	return p.checkpoints.done.Load() < p.checkpoints.requested.Load()
}

// SuspendCheckpoints starts no checkpoint until resume is first called. It cancels a running one, but only once per request, so that
// repeated full syncs cannot starve it. The request stays pending. REQUIRES: as Cancel.
func (p *Saver) SuspendCheckpoints() (resume func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.checkpoints.suspended++
	if request := p.checkpoints.requested.Load(); p.job != nil && p.job.checkpoint && p.checkpoints.preempted < request {
		p.checkpoints.preempted = request
		p.preemptCheckpoint()
	}
	return sync.OnceFunc(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.checkpoints.suspended--
	})
}

// PrepareAdopt returns Adopt for the snapshot that is being cut. That function also completes the checkpoints requested before the
// cut. REQUIRES: all stripes.
func (p *Saver) PrepareAdopt() (adopt func(rename func() error) error) {
	changes, covers := p.o.Store.Stats().Changes, p.checkpoints.requested.Load()
	return func(rename func() error) error {
		completes := false
		err := p.Adopt(changes, func() error {
			done := p.checkpoints.done.Load()
			completes = covers > done
			if covers < done { // the current file has a later marker
				return nil
			}
			return rename()
		})
		if err != nil || !completes {
			return err
		}
		if err := p.o.FS.SyncDir(p.o.Settings().Dir); err != nil {
			p.o.Listener(DirSyncFailed{Err: err})
			return nil // the checkpoint stays pending
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.checkpoints.done.Store(max(covers, p.checkpoints.done.Load()))
		return nil
	}
}

// checkpointing reports whether the running save is a checkpoint.
func (p *Saver) checkpointing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.job != nil && p.job.checkpoint
}

// preemptCheckpoint cancels a running checkpoint and waits for its end. REQUIRES: mu, which it releases meanwhile.
func (p *Saver) preemptCheckpoint() {
	for j := p.job; j != nil && j.checkpoint; j = p.job {
		p.mu.Unlock()
		j.cancel(errCancelled)
		<-j.done
		p.mu.Lock()
	}
}
