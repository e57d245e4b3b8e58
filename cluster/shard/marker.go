package shard

// Urgency says when the data files must reach a new marker.
type Urgency uint8

// The urgencies.
const (
	// SaveLater leaves it to the save points, because the files lack nothing that this node took over.
	SaveLater Urgency = iota
	// SaveSoon saves in the background. The driver reports core.Local.Unsaved from before the marker until that save is done.
	SaveSoon
	// SaveFirst is SaveSoon, but the task waits for the save.
	SaveFirst
)

// startupUrgency applies to a node that leads with the data that it has loaded.
func startupUrgency(cfg Config) Urgency {
	switch {
	case cfg.Recovery.RestoredFrom != 0: // after a crash, the copies that the restore replaces would outrank it
		return SaveFirst
	case cfg.Files != nil && !cfg.Recovery.Complete:
		return SaveSoon
	}
	return SaveLater
}

func (in View) unmarked() bool { return in.Serving && in.Leading && in.Marker.Marker.IsZero() }

// awaitsMarker reports whether the cluster has named this node as the primary and the term lacks its first marker.
func (c *Controller) awaitsMarker() bool {
	want, have := c.view.Marker, c.journal.marker
	return c.journal.term != 0 && !want.Marker.IsZero() && (have.Marker.IsZero() || have.Shard != want.Shard)
}

// markerDue reports whether to append the view's marker now. A handover and a shutdown rely on the final position.
func (c *Controller) markerDue() bool {
	if c.handover.held || c.shutdown.stopping || c.orders.flushing || roleTask(c.orders.role) != TaskNone {
		return false
	}
	return c.journal.term != 0 && !c.view.Marker.Marker.IsZero() && c.view.Marker != c.journal.marker
}
