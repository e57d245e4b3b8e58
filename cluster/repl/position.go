package repl

import (
	"errors"

	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
)

// Position returns the replication position to store in a snapshot, or nil if there is none. On a replica
// it is also nil during a batch, when the data is ahead of the offset; Quiesce prevents that.
// REQUIRES: all stripes.
func (e *Engine) Position() *rdb.Replication { return e.asReplica.position(false, false) }

// ResumePosition returns the position from which the current data may resume replication after a restart, or nil.
// Unlike Position, it never returns a position that was only given to ResumeOffset. REQUIRES: as Position.
func (e *Engine) ResumePosition() *rdb.Replication {
	return e.asReplica.position(true, e.asPrimary.connected() > 0)
}

func (e *replicaSide) position(exact, hasReplicas bool) *rdb.Replication {
	replica := e.replica.Load()
	if replica {
		release, ok := e.Stream.TryQuiesce()
		if !ok {
			return nil
		}
		defer release()
	}
	h, off, marker := e.Stream.Position()
	db, _ := e.Stream.Selected()
	backlog, _, _, _ := e.Stream.Backlog()
	e.mu.Lock()
	defer e.mu.Unlock()
	data := e.data.get()
	l := data.loaded
	unchanged := l != nil && l.id == h.ID && l.offset == off
	switch {
	case unchanged && exact && hasReplicas: // the replicas know the new ID
	case unchanged && exact && !l.exact:
		return nil
	case unchanged && (exact || e.deps.ClusterMode):
		return new(l.at)
	case replica && !data.valid, data.diverged != nil, !replica && !backlog:
		return nil
	}
	return &rdb.Replication{StreamDB: db, ID: h.ID, Offset: off, Marker: string(marker)}
}

// Resume restores the replication position r of the data loaded at startup, which permits partial syncs. A replica asks
// its primary to continue from r. A primary lets its former replicas continue, unless they are ahead of r. A node that
// does not know its role yet resumes as a primary; if Follow is called before any write, it still asks to continue from
// r. Call Resume before Start and Follow.
func (e *Engine) Resume(r rdb.Replication, asReplica bool) error {
	if len(r.ID) != len(journal.NoID) || r.Offset < 0 || r.StreamDB < 0 {
		return errors.New("the file has an invalid replication ID, offset or database")
	}
	if asReplica {
		e.data.matchJournal()
		e.Stream.ResetMarked(journal.History{ID: r.ID, ID2: journal.NoID, Second: -1}, r.Offset, e.parseMarker(r.Marker), true)
		e.roleState.becomeReplica(r.StreamDB)
		return nil
	}
	h, _ := e.Stream.History()
	e.Stream.ResetMarked(journal.History{ID: h.ID, ID2: r.ID, Second: r.Offset + 1}, r.Offset, e.parseMarker(r.Marker), false)
	e.data.loadedAt(loadedPosition{at: r, id: h.ID, offset: r.Offset, exact: true})
	e.asPrimary.restartBacklogTTL()
	return nil
}

// ResumeOffset continues counting from the position of data loaded from an append-only file. Unlike Resume,
// it permits no partial sync, because operators edit and repair these files. Call it before Start.
func (e *Engine) ResumeOffset(r rdb.Replication) {
	h, _ := e.Stream.History()
	e.Stream.ResetMarked(h, r.Offset, e.parseMarker(r.Marker), false)
	e.data.loadedAt(loadedPosition{at: r, id: h.ID, offset: r.Offset})
}

// Origin returns the position at which the current history began: that of the data loaded at startup, or of the last promotion.
// The ID is empty if it is unknown.
func (e *Engine) Origin() (id string, offset int64) {
	h, _ := e.Stream.History()
	switch loaded := e.data.get().loaded; {
	case h.ID2 != journal.NoID:
		return h.ID2, h.Second - 1
	case loaded != nil && loaded.id == h.ID:
		return loaded.at.ID, loaded.at.Offset
	}
	return "", 0
}

// loadedPosition is the position of the data loaded at startup (at), and the journal's new replication ID and offset at
// that time. Until the journal advances, a cluster node stores the loaded position in its snapshots, because its peers
// do not know the new ID.
type loadedPosition struct {
	at     rdb.Replication
	id     string
	offset int64
	exact  bool // at came from Resume
}
