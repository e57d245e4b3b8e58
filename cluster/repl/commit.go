package repl

import (
	"math"

	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/resp/server"
)

// This file connects replication and the AOF to commit.Tracker, which decides when a delayed reply may be sent.

// Replies connects the commit tracker to the node's clients and to its AOF. Its methods must not block.
type Replies interface {
	// Release sends the delayed replies that wait for at most the first total bytes of the journal.
	Release(total int64)
	// Written returns the journal's byte count up to which the AOF has nothing left to write.
	Written() int64
	// FlushAOF asks the AOF to write what the journal holds.
	FlushAOF()
	// InSyncChanged announces a new result of commit.Tracker.Report, in either consistency mode.
	InSyncChanged()
	// SendReplies calls f, and sends the replies that f has released on the same goroutine. The caller holds no lock.
	SendReplies(f func())
	// ShareInput lets an event loop read a replica's acknowledgements until stop is called.
	ShareInput(in server.Input) (stop func())
}

// streamAwaited follows the append of a GETACK, a marker, or a record of a slot move or a cross-shard transaction. A GETACK
// does not say whether it is for WAITAOF.
func (e *replicaSide) streamAwaited() { e.storage.StreamAwaited() }

// Commits returns the tracker of the engine's journal. The engine reports its role and its replicas to it.
func (e *Engine) Commits() *commit.Tracker { return e.commits }

// commitHost implements commit.Host.
type commitHost struct{ e *primarySide }

func (h commitHost) Disk() commit.Disk {
	d := commit.Disk{Written: math.MaxInt64}
	d.Durable, d.Enabled = h.e.storage.Fsynced()
	if r := h.e.deps.Replies; r != nil {
		d.Written = r.Written()
	}
	return d
}

func (h commitHost) Release(total int64) {
	if r := h.e.deps.Replies; r != nil {
		r.Release(total)
	}
	if s := h.e.deps.Strict; s != nil && s.Committed != nil && h.e.commits.Holding() {
		s.Committed(total)
	}
}

func (h commitHost) ReportChanged() {
	if r := h.e.deps.Replies; r != nil {
		r.InSyncChanged()
	}
	if s := h.e.deps.Strict; s != nil && s.Changed != nil {
		s.Changed()
	}
}

func (h commitHost) Flush(level commit.Level) {
	if r := h.e.deps.Replies; r != nil {
		r.FlushAOF()
	}
	// Request no acknowledgement for CaughtUp alone. GETACK is part of the stream, so it would move the end that the
	// replicas must reach.
	if level&(commit.Committed|commit.Applied|commit.ReplicaSynced) != 0 {
		h.e.getackWanted.Store(true)
		h.e.Ship()
	}
}

// lead tells the tracker that this node has become a primary. REQUIRES: all stripes.
func (e *env) lead() {
	switch s := e.deps.Strict; {
	case !e.strict():
		e.commits.Lead(nil)
	case s.Led == nil:
		e.commits.Lead(e.barrier)
	default:
		s.Led(func() int64 {
			e.commits.Lead(e.barrier)
			return e.commits.Least()
		})
	}
}

// trackedLocked reports whether waits consider r. They ignore the snapshot of a tool, which announces no port. REQUIRES: e.mu.
func (r *Replica) trackedLocked() bool { return !r.gone && (r.progress.Online() || r.port != 0) }

// trackLocked reports a replica's progress to the tracker. REQUIRES: e.mu.
func (e *primarySide) trackLocked(r *Replica) {
	if r.trackedLocked() {
		e.commits.SetReplica(commit.Replica{
			ID: r.id, Member: commit.Member(r.member), Applied: r.progress.Applied, Synced: r.progress.Durable, Syncing: !r.progress.Has(0),
			Received: r.progress.Received, Promised: r.progress.Promised,
		})
	}
}

// AOFSynced announces that the result of Storage.Fsynced has changed.
func (e *Engine) AOFSynced() {
	e.commits.Refresh()
	if l := e.asReplica.currentLink(); l != nil {
		l.ackSync()
	}
}
