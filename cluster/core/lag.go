package core

import "github.com/sextantdb/sextant/bus"

// The lag at which a replica may join the in-sync set. It is shorter in strict mode, because replies wait for a replica that joins.
const (
	asyncJoinLag  = 2 * Second
	strictJoinLag = 200 * Millisecond
	lagSlack      = 1 << 20 // bytes that never count as lag
)

// lagLimit detects a replica that lags by more than a time window, by comparing its offset with one that the primary
// had one to two windows ago. An open connection does not show that a replica is current, because it can resume from
// the tail minutes behind.
type lagLimit struct {
	marker       bus.Marker // the offsets belong to this term
	target, next int64      // at the start of the previous and the current window
	rotateAt     Mono
}

// sample records the primary's position.
func (t *lagLimit) sample(own bus.Position, now, window Mono) {
	if t.marker != own.Marker {
		*t = lagLimit{marker: own.Marker}
	}
	if now >= t.rotateAt {
		t.target, t.next, t.rotateAt = t.next, own.Offset, now+window
	}
}

// exceededBy is false for a lag of less than one window, and true for more than two.
func (t *lagLimit) exceededBy(q *peer) bool { return q.stat.Offset+lagSlack < t.target }

func (k *inSyncKeeper) sampleLag() {
	own, joinLag := k.data.stat().Position(), asyncJoinLag
	if k.cfg.Strict {
		joinLag = strictJoinLag
	}
	k.joinLag.sample(own, k.now, joinLag)
	k.validLag.sample(own, k.now, k.cfg.MaxDataAge)
}

// tooFarToJoin reports whether a replica must catch up first. A successor need not, because a handover pauses writes for it.
func (k *inSyncKeeper) tooFarToJoin(q *peer) bool {
	successor := k.me.leaving() || k.successor == q.row.ID && k.now < k.successorUntil
	return !successor && k.joinLag.exceededBy(q)
}
