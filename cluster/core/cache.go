package core

import "github.com/sextantdb/sextant/bus"

// This file collects the facts by which an async shard gives up a failed primary that has no files. choice.go has the rule.

// lastMove follows a position after the shard's last move of slots or key groups. A copy below it may hold keys that belong to
// another shard, or lack keys that another shard has deleted. Replicas keep one too, because they may be promoted. The zero value
// knows no such position.
type lastMove struct {
	end     bus.Position
	settled bool // end follows the move
	at      Mono // when this node learned of the move
}

func (m *lastMove) begin(now Mono) { m.settled, m.at = false, now }

// observe takes a position that the primary reached no earlier than readAt.
func (m *lastMove) observe(primary bus.Position, readAt Mono) {
	if !m.settled && readAt >= m.at && !primary.Marker.IsZero() {
		m.end, m.settled = primary, true
	}
}

// lastFed is when and where the copy last followed its primary's stream. It outlasts the start of a full sync, but not a promotion:
// a deposed primary has none of its successor's writes until it has replicated from that node.
type lastFed struct {
	at       Mono // 0 if this process has not replicated since it started or was last a primary
	position bus.Position
}

// trackCache follows update.
func (d *localData) trackCache(leased bool) {
	own := d.stat().Position()
	if !d.chosen.isReplica() {
		d.lastFed = lastFed{}
	} else if d.fedAt == d.now && d.report.LinkUp {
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

// recent is bus.Stat.Recent. The node timeout is added because no election can begin earlier. A copy that was dropped for a
// full sync, or reloaded from older files, is below the position that it had.
func (d *localData) recent(own bus.Position) bool {
	whole := d.lastFed.at != 0 && !own.Marker.IsZero() && !d.report.Loading && own.Compare(d.lastFed.position) >= 0
	return whole && (d.cfg.MaxDataAge == 0 || d.now-d.lastFed.at-d.t() <= d.cfg.MaxDataAge)
}

// asCache returns bus.Stat.Cache and Needed for a primary. During a move no position is enough.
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

// cacheClaim returns what the primary of rec said at its last renewal. The voters that repeat it must intersect every quorum, or
// a later renewal could have withdrawn it.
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
