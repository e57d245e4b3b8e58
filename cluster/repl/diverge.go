package repl

import (
	"sync/atomic"
	"time"
)

// A replica has diverged when a command of its primary has failed on it. It goes on applying the stream, so that its readers
// get the best data available, but it acknowledges and reports only the offset before the failure. That keeps it out of WAIT,
// the in-sync set and handovers. Only a full sync, or a promotion, ends the state.

// divergedOption is the last option of a diverged replica's REPLCONF ACK. It keeps the replica out of min-replicas-to-write, which
// does not look at offsets. Redis, Valkey and earlier releases ignore it.
const divergedOption = "DIVERGED"

// divergence describes the first command that failed. Immutable.
type divergence struct {
	offset  int64 // the data was a copy of the primary's up to here
	command string
}

// verifiedOffset limits an offset that was read before the call to what this node is known to have applied correctly.
func (e *replicaSide) verifiedOffset(offset int64) int64 {
	if d := e.data.get().diverged; d != nil {
		return min(offset, d.offset)
	}
	return offset
}

// awaitsRepair reports whether this replica has diverged and will replace its data. A writable replica does not ask for that
// while its link is up: the failure may come from its own clients' writes, which a full sync would discard.
func (e *replicaSide) awaitsRepair() bool {
	return e.data.get().diverged != nil && e.opts.Load().ReadOnly
}

// applyFailed records a failed command. REQUIRES: BeginApply.
func (l *link) applyFailed(args [][]byte, err error) {
	e := l.e
	name := e.disp.CommandName(args)
	e.Counters.ApplyErrors.Inc()
	e.warn(EvApplyError, "== CRITICAL == This replica is sending an error to its master: '%v' after processing the command '%s'", err, name)
	e.diverge(divergence{offset: l.batchStart, command: name})
}

func (e *env) diverge(at divergence) {
	if first := e.data.diverge(at); first {
		_, _, marker := e.Stream.Position()
		e.Stream.SetMarker(marker.ClosedAt(at.offset))
		e.warn(EvDiverged, "The data differs from the primary's after offset %d. This replica does not count as in sync until it has completed a full sync.", at.offset)
	}
}

// NoteEviction records that this replica has evicted a key under replica-ignore-maxmemory no, which only async mode accepts.
func (e *Engine) NoteEviction() {
	if e.data.get().evicted == nil {
		e.data.evict(divergence{offset: e.Stream.Offset(), command: "eviction"})
		e.ModeChanged() // the eviction may have begun before the switch
	}
}

// ModeChanged announces a new result of Strict.On. It does not block. In strict mode, a replica that has evicted keys has diverged.
func (e *Engine) ModeChanged() {
	if at := e.data.get().evicted; at != nil && e.strict() {
		e.diverge(*at)
	}
}

// Delays between the full syncs that repair a divergence. The cause may be permanent, and each sync burdens the primary.
const (
	repairDelayFirst = 5 * time.Second
	repairDelayMost  = 5 * time.Minute
)

// repairBackoff spaces those full syncs. Times are in Unix ms.
type repairBackoff struct {
	dueMs     atomic.Int64  // the earliest time for the next one
	delay     time.Duration // owned by the link's goroutine
	requested bool          // the current connection has asked for one; owned by the link's goroutine
}

func (b *repairBackoff) remaining(now int64) time.Duration {
	return time.Duration(max(b.dueMs.Load()-now, 0)) * time.Millisecond
}

// attempted records a full sync, successful or not. The delay starts over if the replica has needed none for a long time.
func (b *repairBackoff) attempted(began, ended int64) {
	if began-b.dueMs.Load() > repairDelayMost.Milliseconds() {
		b.delay = 0
	}
	b.delay = min(max(2*b.delay, repairDelayFirst), repairDelayMost)
	b.dueMs.Store(ended + b.delay.Milliseconds())
}

// repairDue reports whether the next connection asks for a full sync.
func (l *link) repairDue() bool {
	return l.e.data.get().diverged != nil && l.repair.remaining(l.e.deps.Now()) == 0
}
