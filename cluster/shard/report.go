package shard

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
)

// dataCopy is what the controller knows about the origin of the data in memory.
type dataCopy struct {
	// loadedAt ranks the copy until the node leads or replicates, so that expiring keys do not advance it.
	loadedAt  *Position
	truncated bool
	restoring bool
	urgency   Urgency // of the next marker
	// unchanged is an epoch after which the shard has accepted no write, or 0. It is valid for as long as
	// the store's change count equals changes.
	unchanged uint64
	changes   int64
}

// unchangedAfter returns core.Local.Unchanged, given the store's current change count.
func (d *dataCopy) unchangedAfter(changes int64) uint64 {
	if changes != d.changes {
		d.unchanged = 0
	}
	return d.unchanged
}

// movedTo reports whether a marked copy has left loadedAt. It may have replicated between two samples.
func (d *dataCopy) movedTo(l core.Local) bool {
	return d.loadedAt != nil && !l.Marker.Marker.IsZero() && (l.Marker != d.loadedAt.Marker || l.Offset != d.loadedAt.Offset)
}

func (in Sample) apply(c *Controller, e *Effects) {
	var files Position
	if c.cfg.Files != nil {
		files = *c.cfg.Files
	}
	if !in.Since.Started { // the voters can rank this copy before it is loaded
		e.Report = core.Local{Starting: true, Loading: true, Positioned: c.cfg.Files != nil, ReplID: files.ID, Offset: files.Offset, Marker: files.Marker}
		return
	}
	l, d := in.Local, &c.copy
	if l.Synced || l.Loading || c.view.Leading || d.movedTo(l) {
		d.loadedAt = nil
	}
	if d.loadedAt != nil {
		l.ReplID, l.ReplID2, l.Offset, l.Marker = d.loadedAt.ID, bus.ReplID{}, d.loadedAt.Offset, d.loadedAt.Marker
	}
	loading := in.Since.Admission.Loading || c.state.Admission.Loading
	l.Starting, l.Positioned, l.Loading, l.Empty = false, false, l.Loading || loading, l.Keys == 0 && !loading
	l.Paused, l.Shard = in.Since.Paused, in.Since.Shard
	l.Truncated, l.CannotPersist = d.truncated, c.disk.Error != ""
	l.Damaged, l.Lost, l.Unchanged = c.state.Damaged, 0, 0
	if l.Damaged {
		l.Lost, l.Marker = files.Offset, files.Marker
	}
	if !loading && in.Since.Term == c.journal.term { // otherwise in.Changes may predate the promotion
		l.Unchanged = d.unchangedAfter(in.Changes)
	}
	e.Report = l
}
