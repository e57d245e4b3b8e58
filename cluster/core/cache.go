package core

import "github.com/sextantdb/sextant/bus"

// This file collects the inputs of shardCopies.givesUp. That rule lets an async shard elect a replica without waiting
// for a failed primary that was a cache: a node with neither save points nor an AOF, whose restart would not bring its
// latest writes back.

// lastMove records a position that lies after the shard's last move of slots or key groups. A copy below that position
// may hold keys that belong to another shard, or lack keys that another shard has deleted. Replicas record it too,
// because they may be promoted. In the zero value, no such position is known.
type lastMove struct {
	end     bus.Position
	settled bool // end is valid: it lies after the move
	at      Mono // when this node learned of the move
}

func (m *lastMove) begin(now Mono) { m.settled, m.at = false, now }

// observe sets end to the first position of the primary that was sampled after the move. The sample is from readAt or
// later.
func (m *lastMove) observe(primary bus.Position, readAt Mono) {
	if !m.settled && readAt >= m.at && !primary.Marker.IsZero() {
		m.end, m.settled = primary, true
	}
}

// lastFed is the time and position at which this node last replicated from its primary. It is kept when a full sync
// starts. It is cleared on promotion, because a primary that is later replaced has none of its successor's writes until
// it replicates again.
type lastFed struct {
	at       Mono // 0 if this process has not replicated since it started or was last a primary
	position bus.Position
}

// trackCache updates lastFed and move. update calls it for each report of the data side.
func (d *localData) trackCache(leased, streamed bool) {
	own := d.stat().Position()
	if !d.chosen.isReplica() {
		d.lastFed = lastFed{}
	} else if d.fedAt == d.now && streamed {
		d.lastFed = lastFed{d.now, own}
	}
	switch p := d.members.find(d.chosen.myPrimary()); {
	case d.report.Moving:
		d.move.begin(d.now)
	case leased:
		d.move.observe(own, d.now)
	case p != nil && p != d.me && p.stat.Shard == d.shard() && p.leasedAt == p.statAt:
		d.move.observe(p.stat.Position(), p.statAt-d.t()/4) // the margin covers the primary's sampling and the network
	}
}

// recent computes bus.Stat.Recent: this node has replicated within MaxDataAge plus T, and still holds all that it had
// then. T is added because no election can begin earlier. The comparison of positions detects a copy that was dropped
// for a full sync, or reloaded from older files.
func (d *localData) recent(own bus.Position) bool {
	whole := d.lastFed.at != 0 && !own.Marker.IsZero() && !d.report.Loading && own.Compare(d.lastFed.position) >= 0
	return whole && (d.cfg.MaxDataAge == 0 || d.now-d.lastFed.at-d.t() <= d.cfg.MaxDataAge)
}

// asCache reports whether this primary declares itself a cache, and the position that a successor must then reach
// (bus.Stat.Cache and Needed). It declares nothing during a move of slots or key groups, because the end of the move is
// not known yet.
func (d *localData) asCache() (cache bool, needed bus.Position) {
	if d.cfg.Strict || !d.report.Cache || !d.move.settled {
		return false, bus.Position{}
	}
	return true, higherPosition(d.move.end, d.report.FilesEnd)
}

func higherPosition(a, b bus.Position) bus.Position {
	if a.Compare(b) < 0 {
		return b
	}
	return a
}

// cacheClaim returns the result of asCache that the primary of rec sent with its last lease renewal. The voters that
// report it must intersect every quorum. Otherwise the primary could have withdrawn it in a later renewal that none of
// them received.
func (s *surveyor) cacheClaim(rec *bus.Rec, since uint64) (cache bool, needed bus.Position) {
	reports, _ := s.voterReports(since)
	repeats := func(i int) bool { return reports[i] != nil && reports[i].Cache && reports[i].Rec.Epoch == rec.Epoch }
	for i, r := range reports {
		if r != nil && r.SlotsMoved {
			return false, bus.Position{}
		}
		if repeats(i) {
			needed = higherPosition(needed, r.Needed)
		}
	}
	return s.chosen.blocks(repeats), needed
}
