package core

import "github.com/sextantdb/sextant/bus"

// A replica is current if it has reached, within lagSlack bytes, the offset that its primary had one to two windows ago. The strict
// window is shorter, because replies wait for a replica that joins the in-sync set.
const (
	lagSlack        = 1 << 20
	asyncLagWindow  = 2 * Second
	strictLagWindow = 200 * Millisecond
)

// lagTracker tells a primary which replicas are still catching up. A link that is up proves nothing, because a replica can resume
// from the replication tail minutes behind.
type lagTracker struct {
	marker       bus.Marker // the offsets belong to this term
	target, next int64      // the primary's offset at the start of the previous and the current window
	rotateAt     Mono
	behindSince  map[bus.NodeID]Mono
}

// sample records the primary's position.
func (t *lagTracker) sample(own bus.Position, now, window Mono) {
	switch {
	case t.behindSince == nil || t.marker != own.Marker:
		*t = lagTracker{own.Marker, own.Offset, own.Offset, now + window, map[bus.NodeID]Mono{}}
	case now >= t.rotateAt:
		t.target, t.next, t.rotateAt = t.next, own.Offset, now+window
	}
}

// behind reports whether a replica with this offset is catching up, and for how long it has been.
func (t *lagTracker) behind(id bus.NodeID, offset int64, now Mono) (duration Mono, is bool) {
	if offset+lagSlack >= t.target {
		delete(t.behindSince, id)
		return 0, false
	}
	if _, known := t.behindSince[id]; !known {
		t.behindSince[id] = now
	}
	return now - t.behindSince[id], true
}
