package core

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/feature"
)

// This file keeps out the nodes whose release this one cannot work with. Releases 0.10.0 and 0.11.0 look the same on the bus, so
// only the tools can tell them apart.

// runsOutdatedRelease judges the process that sent msg by its node's row. A row of an earlier process proves nothing: state files and
// gossip keep the rows of the old release after an upgrade.
func runsOutdatedRelease(msg *bus.Msg, row *bus.Row) bool {
	return msg.Release == 0 && row.Life == msg.Boot && row.Flags&bus.RowCurrent != bus.RowCurrent
}

// releaseConflict returns why the sender of a MEET, or of its answer, cannot be a member, or "". It also logs that.
func (m *Machine) releaseConflict(msg *bus.Msg, row *bus.Row) string {
	if !runsOutdatedRelease(msg, row) {
		return ""
	}
	m.reportOnce(EvOutdated, row.ID, "it "+feature.BelowFloor)
	return "node " + row.ID.Short() + " " + feature.BelowFloor
}

// ignoresOutdated reports whether msg is from a member with an outdated release. Until another process of that member appears, this
// node drops its messages and sends it none, so each counts the other as failed.
func (m *Machine) ignoresOutdated(p *peer, msg *bus.Msg) bool {
	outdated := runsOutdatedRelease(msg, &p.row)
	if outdated && !p.outdated {
		m.event(EvOutdated, p.row.ID, 0, "it %s", feature.BelowFloor)
	}
	m.viewDirty = m.viewDirty || outdated != p.outdated
	p.outdated = outdated
	return outdated
}
