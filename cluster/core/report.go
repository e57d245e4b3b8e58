package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// reporter answers the surveys of candidates (survey.go) with this node's position, its state as a voter, and what it
// knows about the other copies of the candidate's shard.
type reporter struct {
	*env
	members *membership // read only
	live    *liveness   // read only
	voter   *voter      // read only
	out     *output

	pending []pendingSurvey // at most one for each node of this shard
}

// pendingSurvey is a survey from this node's own shard, which is answered after the data side's next report. The
// previous report may predate writes that this node has acknowledged, so the candidate could wrongly conclude that it
// has them all.
type pendingSurvey struct {
	from   bus.NodeID
	survey bus.Survey
}

func (r *reporter) onSurvey(from bus.NodeID, survey bus.Survey, stat bus.Stat) {
	if survey.Shard != r.shard() {
		r.answer(from, survey, stat)
		return
	}
	r.pending = append(slices.DeleteFunc(r.pending, func(p pendingSurvey) bool { return p.from == from }), pendingSurvey{from, survey})
	r.out.effects.Sample = true
}

// sampled answers the pending surveys. Call it after each report of the data side.
func (r *reporter) sampled(stat bus.Stat) {
	for _, p := range r.pending {
		r.answer(p.from, p.survey, stat)
	}
	r.pending = nil
}

func (r *reporter) answer(to bus.NodeID, survey bus.Survey, stat bus.Stat) {
	v := r.voter
	report := &bus.Report{Survey: survey, Isolated: !r.live.quorumResponsive(), Voter: v.isMember() && v.ver == v.chosen.voterVer}
	var renewedAt Mono
	if reg := v.findRegister(survey.Shard); reg != nil {
		report.Rec, report.Leased = reg.Rec, v.leaseLeft(reg) > 0 || v.quarantineLeft(reg) > 0
		report.Floor = bus.Position{Marker: reg.leaseStat.Marker, Offset: reg.floor}
		renewedAt = reg.floorAt
		report.Empty = reg.leaseStat.Flags&bus.StatEmpty != 0
		report.SlotsMoved = reg.slotsMovedAt != 0 && reg.floorAt-reg.slotsMovedAt < r.t()/4
		if reg.holder == reg.Rec.Primary.ID && reg.leaseEpoch >= reg.Rec.Epoch {
			report.Cache, report.Needed = reg.leaseStat.Cache, reg.leaseStat.Needed
		}
	}
	ping := &bus.Ping{Reply: true, Stat: stat, Report: report}
	for _, p := range r.members.nodes {
		if p.row.Shard != survey.Shard || p == r.me || p.row.ID == to || len(ping.Rows) == rowsPerTable {
			continue
		}
		ping.Rows = append(ping.Rows, p.row)
		if r.live.reportsCopy(p, survey.Shard) {
			report.Copies = append(report.Copies, bus.Copy{Member: r.members.incarnationOf(p), Stat: p.stat})
		} else if absent := renewedAt - max(p.heardAt, p.statAt, p.addedAt); p.failed() && renewedAt != 0 && absent > 0 {
			report.Absences = append(report.Absences, bus.Absence{ID: p.row.ID, Duration: int64(absent)})
		}
	}
	r.out.sendUrgent(to, ping, v.chosen.voterVer, 0)
}
