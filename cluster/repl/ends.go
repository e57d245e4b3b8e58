package repl

import (
	"fmt"

	"github.com/sextantdb/sextant/store/journal"
)

// Behind is how many replicas have not acknowledged the whole stream yet. An orderly end waits
// for them.
func (e *Engine) Behind() (n int) { return e.asPrimary.behind() }

func (e *primarySide) behind() (n int) {
	end := e.Stream.Offset()
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, r := range e.replicas {
		if r.trackedLocked() && !r.progress.Has(end) {
			n++
		}
	}
	return n
}

// ChangeID begins a new history that continues no old one, and drops the replicas, which will
// need a full sync (DEBUG CHANGE-REPL-ID). A replica keeps its primary's ID, without which it could not complete a handover.
func (e *Engine) ChangeID() {
	var primary bool
	e.storage.Exclusive(func() {
		if primary = !e.replica.Load(); primary {
			e.Stream.ReplaceHistory(journal.History{ID: e.newID(), ID2: journal.NoID, Second: -1}, false)
		}
	})
	if primary {
		e.asPrimary.dropAll("the replication ID was changed by DEBUG CHANGE-REPL-ID")
	}
}

// Freeze holds the replication offset still for a final save, until thaw is called. A replica stops
// its link. A primary sends no PING or GETACK, which would put its replicas ahead of the saved file
// and force a full sync after the restart.
func (e *Engine) Freeze() (thaw func()) {
	e.asPrimary.frozen.Add(1)
	e.roleMu.Lock()
	defer e.roleMu.Unlock()
	suspended := e.asReplica.suspend()
	return func() {
		e.roleMu.Lock()
		e.asReplica.reconnect(suspended)
		e.roleMu.Unlock()
		e.asPrimary.frozen.Add(-1)
		e.Stream.Signal() // a GETACK may be due
	}
}

// TellLagging emits, at an orderly end, which replicas have not got everything and how many have.
func (e *Engine) TellLagging() { e.asPrimary.tellLagging() }

func (e *primarySide) tellLagging() {
	end := e.Stream.Offset()
	now := e.deps.Now()
	e.mu.Lock()
	all, inSync := 0, 0
	var lines []string
	for _, r := range e.replicas {
		if r.gone {
			continue
		}
		all++
		if r.progress.Has(end) {
			inSync++
			continue
		}
		lines = append(lines, fmt.Sprintf("Lagging replica %s reported offset %d behind master, lag=%d, state=%s.",
			r.name(), end-r.progress.Applied, r.progress.LagSeconds(now), r.progress.Stage))
	}
	e.mu.Unlock()
	for _, line := range lines {
		e.emit(EvReplicaLost, "%s", line)
	}
	if all > 0 {
		e.emit(EvReplicaLost, "%d of %d replicas are in sync when shutting down.", inSync, all)
	}
}
