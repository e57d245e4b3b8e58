package persist

import (
	"sync/atomic"
	"time"
)

// checkpoints tracks the saves that the server asks for on its own. Clients do not expect such a save, so it gives way to SAVE
// and BGSAVE, and its failure does not stop writes.
type checkpoints struct {
	requested, done atomic.Uint64 // any successful save completes the requests made before its cut
	retryAt         time.Time     // guarded by Saver.mu
}

// RequestCheckpoint makes Cron save in the background, while there are save points, until the file is newer than this call.
func (p *Saver) RequestCheckpoint() { p.checkpoints.requested.Add(1) }

// CheckpointPending reports whether the file is older than the last RequestCheckpoint. It takes no lock.
func (p *Saver) CheckpointPending() bool {
	return p.checkpoints.done.Load() < p.checkpoints.requested.Load()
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
