package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file ranks data files without a marker: those of Redis, and of releases up to 0.3.0. Their rank depends on the reports of the
// other nodes, so a node cannot assign it when it loads them.

// placeUnmarked assigns markers to the copies that have none, so that choice.go can compare them.
// If such a copy belongs to an in-sync member or continues the primary's history, it gets the shard's newest marker, so
// offsets decide. An unrelated replication ID does not show that its files are older, because a primary that restarts takes a new
// ID within its epoch. Any other unmarked copy gets the marker of a copy that it extends, or else ranks below the marked ones.
//
// If the primary's own data is unmarked, the markers of earlier epochs are ignored. That does not apply while the
// record has keepers, because the primary may just not have saved yet. stats is parallel to all.copies.
func placeUnmarked(all *shardCopies, stats []bus.Stat) {
	unmarked := func(i int) bool {
		return all.copies[i].evidence != unknown && all.copies[i].position.Marker.IsZero() && !stats[i].Foreign
	}
	var primaryHistory bus.ReplID
	var oldest, newest bus.Marker
	if i := slices.Index(all.copies, all.find(all.rec.Primary.ID)); i >= 0 {
		primaryHistory = stats[i].ReplID
		if unmarked(i) && !all.copies[i].empty && stats[i].Offset > 0 && len(all.rec.Keepers) == 0 {
			oldest = firstMarker(all.rec)
		}
	}
	for _, c := range all.copies {
		if c.position.Marker.Compare(oldest) < 0 {
			c.position.Marker = bus.Marker{}
		} else if c.position.Marker.Compare(newest) > 0 {
			newest = c.position.Marker
		}
	}
	var unplaced []int
	for i, c := range all.copies {
		if !unmarked(i) {
			continue
		}
		data := dataCopy{c.member.ID, stats[i]}
		// The offset of an empty node may come from before it joined the shard.
		offsetCounts := !c.empty || newest.IsZero() || c.intact || data.continues(primaryHistory)
		_, member := all.rec.HasID(data.id)
		notAbandoned := !data.blank() && (member || data.continues(primaryHistory))
		if notAbandoned && offsetCounts {
			c.position.Marker = cmp.Or(newest, bus.Marker{Boot: 1})
		} else if !c.empty {
			unplaced = append(unplaced, i)
		}
	}
	favorite := all.favorite()
	for _, i := range unplaced {
		c := all.copies[i]
		for j, other := range all.copies {
			extends := !stats[i].ReplID.IsZero() && stats[i].ReplID == stats[j].ReplID && c.position.Offset > other.position.Offset
			// A marker that this function has assigned says nothing about the history of other, so c may be an abandoned branch.
			// If other would win anyway, c still holds every write that would have survived.
			inheritable := other.position.Marker == stats[j].Marker || other == favorite
			if extends && inheritable && other.position.Marker.Compare(c.position.Marker) > 0 {
				c.position.Marker = other.position.Marker
			}
		}
	}
}

// favorite returns the copy that reaches every position that an election can require, if its node can win now. A higher position
// therefore passes no check that this copy would fail.
func (s *shardCopies) favorite() *rankedCopy {
	if len(s.copies) == 0 {
		return nil
	}
	best := slices.MaxFunc(s.copies, s.precedence)
	reachesAll := best.position.Compare(s.floor) >= 0 && best.position.Compare(s.needed) >= 0
	if !reachesAll || best.evidence != reported || best.prospect != ready {
		return nil
	}
	return best
}
