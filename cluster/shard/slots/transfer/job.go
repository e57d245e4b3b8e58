package transfer

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// maxJobs bounds the running jobs and the history of finished ones together.
const maxJobs = 1000

type phase uint8

const (
	queued phase = iota
	connecting
	copying
	catchingUp
	handingOff
	succeeded
	failed
	cancelled
)

func (p phase) finished() bool { return p >= succeeded }

// job is one end of a migration.
type job struct {
	// Immutable once registered.
	id        string
	exporting bool
	slots     slot.Set
	rate      int64    // bytes per second for the copy; 0 is unlimited
	login     []string // of an export: the AUTH command that it sends to the target, or nil
	noEvict   bool     // of an export: the target must not evict before the handoff
	plan      *plan    // of an export; may be nil
	created   time.Time
	term      context.Context
	ctx       context.Context // a child of term
	cancel    context.CancelCauseFunc
	result    chan error // capacity 1; written when the job has finished

	status // written by the job's goroutine under Engine.mu

	// Progress. Sizes are as in MEMORY USAGE.
	keysDone, keysTotal, bytesDone, bytesTotal atomic.Int64
	backlog                                    atomic.Int64 // bytes of commands not yet sent
	ackedAt                                    atomic.Int64 // Unix seconds
	reserved                                   atomic.Int64 // bytes that an admitted import has yet to receive
	received                                   atomic.Int64 // memory that an import's keys take
}

// plan is the larger move to which a job belongs, as the client has described it. It affects only the job's status.
type plan struct {
	moved, total int64 // slots; moved excludes those of this job
	began        time.Time
}

// maxPlanAge keeps the time arithmetic on a plan from overflowing.
const maxPlanAge = 365 * 24 * time.Hour

type status struct {
	peer             bus.NodeID
	phase            phase
	message          string
	retries          int64
	started, updated time.Time
	pause            time.Duration // from the freeze to the decision
	claims           bool          // the job has claimed its slots in the slot table
}

func newJob(exporting bool, peer bus.NodeID, slots slot.Set) *job {
	var id bus.NodeID
	_, _ = rand.Read(id[:]) // never fails
	now := time.Now()
	return &job{id: id.String(), exporting: exporting, slots: slots, created: now, result: make(chan error, 1), status: status{peer: peer, updated: now}}
}

// register adds all of jobs or none. The caller must start each one.
func (e *Engine) register(jobs ...*job) resp.Error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if refusal := e.Groups.RefuseMove(); refusal != "" {
		return refusal
	}
	running := e.runningLocked()
	for _, j := range jobs {
		if len(running) >= maxJobs {
			return errTooManyJobs
		}
		for _, other := range running {
			if s, overlap := firstCommon(&j.slots, &other.slots); overlap && j.exporting {
				return resp.Errorf("ERR I am already migrating slot %d.", s)
			} else if overlap {
				return resp.Errorf("ERR overlapping import exists for slot range: %s", formatRanges(&j.slots))
			}
		}
		running = append(running, j)
	}
	for _, j := range jobs {
		j.term = e.term
		j.ctx, j.cancel = context.WithCancelCause(e.term)
		// A retried job replaces its earlier attempt.
		e.jobs = slices.DeleteFunc(e.jobs, func(old *job) bool { return old.id == j.id && old.phase.finished() })
		e.jobs = append(e.jobs, j)
		if len(e.jobs) > maxJobs {
			oldest := slices.IndexFunc(e.jobs, func(old *job) bool { return old.phase.finished() })
			e.jobs = slices.Delete(e.jobs, oldest, oldest+1)
		}
	}
	return ""
}

func firstCommon(a, b *slot.Set) (slot.Slot, bool) {
	if a.Intersects(b) {
		for s := range a.All {
			if b.Has(s) {
				return s, true
			}
		}
	}
	return 0, false
}

func (e *Engine) runningLocked() []*job {
	return slices.DeleteFunc(slices.Clone(e.jobs), func(j *job) bool { return j.phase.finished() })
}

func (e *Engine) running() []*job {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.runningLocked()
}

// start runs a registered job and records its result.
func (e *Engine) start(j *job, run func() error) {
	e.workers.Go(func() {
		event := Event{Kind: Started, Job: j.id, Peer: j.peer.String(), Slots: j.slots.Brief(), Exporting: j.exporting}
		e.Listen(event)
		err := causeOr(j.ctx, run())
		j.cancel(nil)
		end, message := succeeded, ""
		event.Kind, event.Err, event.Took = Completed, err, time.Since(j.created)
		switch {
		case err == nil:
			e.completed.Inc()
		case errors.Is(err, errCancelled):
			end, message, event.Kind = cancelled, err.Error(), Cancelled
		default:
			end, message, event.Kind = failed, err.Error(), Failed
			e.failed.Inc()
		}
		e.Listen(event)
		e.update(j, func(s *status) { s.phase, s.message = end, message })
		j.result <- err
	})
}

func (e *Engine) update(j *job, change func(*status)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	j.updated = time.Now()
	change(&j.status)
}

func (e *Engine) enter(j *job, p phase) {
	e.update(j, func(s *status) {
		s.phase = p
		if p == copying {
			s.started = s.updated
		}
	})
}

// claim must be called in the unit that puts the job's slots in transit.
func (e *Engine) claim(j *job) {
	e.update(j, func(s *status) {
		s.claims = true
		e.table.Claim(&j.slots)
	})
}

// settle leaves the job's slots to the cleaner. REQUIRES: none of its handoffs is undecided, or the node is shutting down.
func (e *Engine) settle(j *job) {
	e.update(j, func(s *status) {
		if !s.claims {
			return
		}
		s.claims = false
		e.table.Unclaim(&j.slots)
		if j.term.Err() == nil {
			e.table.Settle(&j.slots)
		}
	})
	e.wakeCleaner()
}

// Conflict returns the error for a command that would reassign or open slots while a job is moving them.
func (e *Engine) Conflict(slots *slot.Set) resp.Error {
	for _, j := range e.running() {
		if overlap := j.slots.Intersects(slots); overlap && j.exporting {
			return "ERR Slot export in progress."
		} else if overlap {
			return "ERR Slot import in progress."
		}
	}
	transit := e.InTransit()
	if s, overlap := firstCommon(slots, &transit); overlap {
		return resp.Errorf("TRYAGAIN Slot %d is still being cleaned up after a migration.", s)
	}
	return ""
}
