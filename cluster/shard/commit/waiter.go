package commit

import (
	"errors"
	"slices"
)

// Level is a set of conditions on a journal position.
type Level uint8

const (
	// Written means that the AOF, if there is one, has written the position. It survives a crash of the process.
	Written Level = 1 << iota
	// Synced means that the AOF has synced the position. The wait fails with ErrNoAOF while the AOF is off.
	Synced
	// Committed means that the position survives a failover and, under appendfsync always, that it is synced.
	Committed
	// Applied means that Goal.Replicas replicas have acknowledged the position.
	Applied
	// ReplicaSynced means that Goal.Replicas replicas have synced the position. It excludes Applied.
	ReplicaSynced
	// CaughtUp means that every connected replica has completed any full sync and acknowledged the position.
	CaughtUp
	// Background modifies Committed for a wait that blocks no client. In async mode it makes a member late only if that member
	// stops advancing.
	Background
)

var (
	// ErrDemoted ends every wait when the node is a replica.
	ErrDemoted = errors.New("the node is not a primary")
	// ErrNoAOF ends a wait for Synced when the AOF is off.
	ErrNoAOF = errors.New("the AOF is disabled")
)

// Goal is a journal position and the level that it must reach.
type Goal struct {
	Level    Level
	Offset   int64 // for all levels except Written
	Total    int64 // for Written and Committed
	Replicas int   // for Applied and ReplicaSynced
}

// Result is the progress towards a Goal.
type Result struct {
	Err      error
	Synced   bool // the local AOF has synced Goal.Offset
	Replicas int  // how many have synced Goal.Offset if the level is ReplicaSynced, or else applied it
}

// Waiter is a pending wait.
type Waiter struct {
	Goal Goal
	// Done is called once when the wait ends, unless it is cancelled. It may run under the locks of replication and
	// of the AOF, so it must not block.
	Done func(Result)
	// Result is set when Advance returns the waiter.
	Result Result

	demand *sample // owned by State; see delayingWaits
}

// Watch adds a waiter. Advance returns it when the wait has ended.
func (s *State) Watch(w *Waiter) { s.waiters = append(s.waiters, w) }

// Cancel removes a waiter that has not ended.
func (s *State) Cancel(w *Waiter) {
	if i := slices.Index(s.waiters, w); i >= 0 {
		s.waiters = slices.Delete(s.waiters, i, i+1)
	}
}

// Waiters returns the number of pending waits.
func (s *State) Waiters() int { return len(s.waiters) }

// Awaits reports whether a pending wait includes level.
func (s *State) Awaits(level Level) bool {
	return slices.ContainsFunc(s.waiters, func(w *Waiter) bool { return w.Goal.Level&level != 0 })
}

// EndGoal returns the goal that everything in the journal reaches level.
func (s *State) EndGoal(level Level) Goal {
	total := s.journal.End()
	if level&Committed != 0 {
		total = s.journal.Need() // so that a member that delays this wait is reported as late
	}
	return Goal{Level: level, Total: total, Offset: s.journal.Offset()}
}

// Check returns the progress towards g, and whether a wait for it has ended.
func (s *State) Check(g Goal) (r Result, ended bool) {
	r.Synced = s.disk.Enabled && s.disk.Durable >= g.Offset
	r.Replicas = s.count(g.Offset, g.Level&ReplicaSynced != 0)
	switch {
	case s.following:
		r.Err = ErrDemoted
	case g.Level&Synced != 0 && !s.disk.Enabled:
		r.Err = ErrNoAOF
	case g.Level&Written != 0 && s.disk.Written < g.Total,
		g.Level&Synced != 0 && !r.Synced,
		g.Level&Committed != 0 && !s.committed(g),
		g.Level&(Applied|ReplicaSynced) != 0 && r.Replicas < g.Replicas,
		g.Level&CaughtUp != 0 && s.count(g.Offset, false) < len(s.replicas):
		return r, false
	}
	return r, true
}

func (s *State) committed(g Goal) bool {
	switch {
	case s.fsync && s.synced < g.Total:
		return false
	case s.set.holding:
		return s.set.replicated >= g.Total
	}
	return s.survivesFailover(g.Offset)
}

// count returns how many replicas have applied offset, or synced it.
func (s *State) count(offset int64, synced bool) (n int) {
	for i := range s.replicas {
		if r := &s.replicas[i]; !r.Syncing && (synced && r.Synced >= offset || !synced && r.Applied >= offset) {
			n++
		}
	}
	return n
}
