package commit

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Host is the node around a Tracker. Its methods must not block.
type Host interface {
	// Disk returns the current progress of the AOF. It is called with the tracker's lock held.
	Disk() Disk
	// Release lets replies up to total leave. It is called with the tracker's lock held.
	Release(total int64)
	// ReportChanged announces Ready.Report. It is called with the tracker's lock held.
	ReportChanged()
	// Flush asks the AOF and the replicas for the progress that level needs.
	Flush(level Level)
}

// Tracker is a State that is safe for concurrent use and performs its own effects.
type Tracker struct {
	// Immutable.
	journal Journal
	host    Host
	epoch   time.Time // origin of the clock for Report

	// Copies for the request path, written under mu.
	repliesWait, fsync, holding, alone atomic.Bool
	leads                              atomic.Bool
	least, released                    atomic.Int64
	awaitsWrite                        atomic.Bool // some waiter has the level Written

	mu    sync.Mutex
	state *State // guarded by mu
}

// NewTracker returns a tracker in the state of NewState.
func NewTracker(j Journal, h Host) *Tracker {
	t := &Tracker{journal: j, host: h, epoch: time.Now(), state: NewState(j)}
	t.least.Store(NoWait)
	return t
}

// update applies change and performs its effects.
func (t *Tracker) update(change func(*State)) {
	for _, w := range t.advance(change) {
		w.Done(w.Result)
	}
}

// advance is the part of update that needs the lock. It returns the waiters that have ended.
func (t *Tracker) advance(change func(*State)) []*Waiter {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.state
	change(s)
	// Publish before reading the disk and the journal: a concurrent writer then either sees the flag or is seen.
	publish(&t.repliesWait, s.RepliesWait())
	publish(&t.fsync, s.fsync)
	publish(&t.holding, s.Holding())
	publish(&t.leads, s.Leads())
	publish(&t.alone, s.Alone())
	if t.least.Load() != s.Least() {
		t.least.Store(s.Least())
	}
	publish(&t.awaitsWrite, s.Awaits(Written))
	if s.Waiters() > 0 {
		s.SetDisk(t.host.Disk())
	}
	rd := s.Advance()
	if rd.Release != NoWait {
		t.host.Release(rd.Release)
		t.released.Store(rd.Release)
	}
	if rd.Report {
		t.host.ReportChanged()
	}
	return rd.Done
}

// publish avoids a redundant store, which would evict the flag from the caches of the event loops.
func publish(flag *atomic.Bool, v bool) {
	if flag.Load() != v {
		flag.Store(v)
	}
}

// Need returns the total that a reply to the caller's last append must wait for, or NoWait. It takes no lock.
func (t *Tracker) Need() int64 {
	if !t.repliesWait.Load() {
		return NoWait
	}
	total := t.journal.Need()
	// If replies have just stopped waiting, total may include later appends, which no event would release.
	if !t.repliesWait.Load() {
		return NoWait
	}
	return total
}

// Wait blocks until everything in the journal has reached level. It returns Result.Err or the error of ctx.
func (t *Tracker) Wait(ctx context.Context, level Level) error {
	t.mu.Lock()
	g := t.state.EndGoal(level)
	t.mu.Unlock()
	return t.WaitFor(ctx, g)
}

// Reached reports whether Wait would succeed at once.
func (t *Tracker) Reached(level Level) bool {
	t.mu.Lock()
	g := t.state.EndGoal(level)
	t.mu.Unlock()
	r, ended := t.Check(g)
	return ended && r.Err == nil
}

// WaitFor is Wait for any goal.
func (t *Tracker) WaitFor(ctx context.Context, g Goal) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	done := make(chan error, 1)
	w := &Waiter{Goal: g, Done: func(r Result) { done <- r.Err }}
	t.Watch(w)
	if len(done) == 0 {
		t.host.Flush(g.Level)
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		t.Cancel(w)
		return ctx.Err()
	}
}

// Watch adds a waiter, whose Done may be called before Watch returns. Unlike Wait, it does not call Host.Flush.
func (t *Tracker) Watch(w *Waiter) { t.update(func(s *State) { s.Watch(w) }) }

// Cancel removes a waiter. Its Done may still be called if the wait has just ended.
func (t *Tracker) Cancel(w *Waiter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.state.Cancel(w)
}

// Check is State.Check with the current progress of the AOF.
func (t *Tracker) Check(g Goal) (r Result, ended bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.state.SetDisk(t.host.Disk())
	return t.state.Check(g)
}

// Wrote announces that Disk.Written may have changed. It costs one atomic load unless a caller waits for that.
func (t *Tracker) Wrote() {
	if t.awaitsWrite.Load() {
		t.Refresh()
	}
}

// Refresh announces any other change of Host.Disk.
func (t *Tracker) Refresh() { t.update(func(*State) {}) }

// Synced calls State.Synced.
func (t *Tracker) Synced(total int64) { t.update(func(s *State) { s.Synced(total) }) }

// SetFsync calls State.SetFsync.
func (t *Tracker) SetFsync(on bool) { t.update(func(s *State) { s.SetFsync(on) }) }

// SetQuorum calls State.SetQuorum.
func (t *Tracker) SetQuorum(q Quorum) { t.update(func(s *State) { s.SetQuorum(q) }) }

// Require calls State.Require.
func (t *Tracker) Require(r Requirement) { t.update(func(s *State) { s.Require(r) }) }

// SetMinCopies calls State.SetMinCopies.
func (t *Tracker) SetMinCopies(n int) { t.update(func(s *State) { s.SetMinCopies(n) }) }

// Excuse calls State.Excuse.
func (t *Tracker) Excuse(id uint64) { t.update(func(s *State) { s.Excuse(id) }) }

// Hold calls State.Hold.
func (t *Tracker) Hold(lastWrite int64, barrier func() int64) {
	t.update(func(s *State) { s.Hold(lastWrite, barrier) })
}

// EndHold calls State.EndHold.
func (t *Tracker) EndHold() { t.update((*State).EndHold) }

// Barrier calls State.Barrier.
func (t *Tracker) Barrier() { t.update((*State).Barrier) }

// Lead calls State.Lead.
func (t *Tracker) Lead(barrier func() int64) { t.update(func(s *State) { s.Lead(barrier) }) }

// Follow calls State.Follow.
func (t *Tracker) Follow() { t.update((*State).Follow) }

// SetReplica calls State.SetReplica.
func (t *Tracker) SetReplica(r Replica) { t.update(func(s *State) { s.SetReplica(r) }) }

// RemoveReplica calls State.RemoveReplica.
func (t *Tracker) RemoveReplica(id int64) { t.update(func(s *State) { s.RemoveReplica(id) }) }

// Least is State.Least. It takes no lock.
func (t *Tracker) Least() int64 { return t.least.Load() }

// Released returns the last argument of Host.Release, or 0. It takes no lock.
func (t *Tracker) Released() int64 { return t.released.Load() }

// Fsync reports whether replies wait for the fsync. It takes no lock.
func (t *Tracker) Fsync() bool { return t.fsync.Load() }

// Holding is State.Holding. It takes no lock.
func (t *Tracker) Holding() bool { return t.holding.Load() }

// Leads is State.Leads. It takes no lock.
func (t *Tracker) Leads() bool { return t.leads.Load() }

// Alone is State.Alone. It takes no lock.
func (t *Tracker) Alone() bool { return t.alone.Load() }

// Shortage calls State.Shortage.
func (t *Tracker) Shortage() (id uint64, excused bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.state.Shortage()
}

// Lag calls State.Lag.
func (t *Tracker) Lag() (bytes int64, members int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.state.Lag()
}

// Floor calls State.Floor with the current progress of the AOF.
func (t *Tracker) Floor(lastWrite int64) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.state.SetDisk(t.host.Disk())
	return t.state.Floor(lastWrite)
}

// Report calls State.Report with the current time.
func (t *Tracker) Report() Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.state.Report(time.Since(t.epoch))
}

// Applied returns the highest offset that a node has acknowledged on an open connection, or 0.
func (t *Tracker) Applied(node string) (offset int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.state.replicas {
		if r.Member.Node == node {
			offset = max(offset, r.Applied)
		}
	}
	return offset
}

// Waiters calls State.Waiters.
func (t *Tracker) Waiters() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.state.Waiters()
}

// Awaits calls State.Awaits.
func (t *Tracker) Awaits(level Level) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.state.Awaits(level)
}
