package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file recognizes the failures whose causes docs/internals/testing.md lists. They remain violations, under names of their own,
// so that the sweep can tell them from new ones.

const (
	inheritedFloor = "a strict shard waits for a former member because of an inherited floor"
	unmarkedFiles  = "files without a marker, as of release 0.3.0, won a cold start"
)

// known reports whether the violation has a recognized cause.
func (v *Violation) known() bool {
	return slices.Contains([]string{inheritedFloor, unmarkedFiles}, v.Name)
}

// waitsAtInheritedFloor reports whether a strict shard waits only because the voters report an earlier primary's floor with the marker
// of the last primary, which sent no floor of its own. No running copy has that marker, so all seem to lack committed writes, although
// one reaches the real floor. They wait for a stopped node that is neither a member nor a keeper.
func (w *World) waitsAtInheritedFloor(shard bus.ShardID) bool {
	rec, floor, marker := w.check.newest[shard], w.check.floors[shard], w.check.renewals[shard]
	if !w.procs[0].cfg.Strict || floor.Offset == 0 || marker.Epoch != rec.Epoch || marker.Compare(floor.Marker) <= 0 {
		return false
	}
	reachesFloor := false
	for _, p := range w.procs {
		if !p.up || p.clone || p.insp.Shard != shard {
			continue
		}
		own, awaited := bus.Position{Marker: p.data.marker.Marker, Offset: p.data.offset}, w.byID(p.view.Wait.Node)
		if awaited == nil || awaited.up || own.Marker.Compare(marker) >= 0 {
			return false
		}
		if _, member := rec.HasID(awaited.id); member || slices.Contains(rec.Keepers, awaited.id) {
			return false
		}
		reachesFloor = reachesFloor || own.Compare(floor) >= 0
	}
	return reachesFloor
}

// cannotOrderUnmarkedFiles reports whether the winner of a cold start has files without a marker, and the election had nothing to
// show that they are older than any copy with the write. A member's files compete with the others by their offset, and the unmarked
// files of a node outside the set do not name the history from which they were forked.
func (l loss) cannotOrderUnmarkedFiles() bool {
	own := &l.winner.data
	if !l.w.p.upgrading || l.winner.round.reason != bus.VoteCold || !own.isUnmarked() {
		return false
	}
	_, winnerListed := l.base.HasID(l.winner.id)
	return !slices.ContainsFunc(l.w.replicasOf(l.winner), func(q *proc) bool {
		_, listed := l.base.HasID(q.id)
		outranked := winnerListed && own.offset >= q.data.offset
		forked := !listed && q.data.isUnmarked() && q.data.replid != own.replid
		return l.survives(q) && !outranked && !forked
	})
}
