package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file handles restores. An operator who replaces a primary's data files after a clean shutdown wants them served,
// although the replicas hold newer data. The restored node therefore becomes the primary again, unless a successor has
// accepted writes since the shutdown. A successor that can still serve must pause writes and then confirm, in a
// handover, that it has accepted none. Its last ping is no proof, because a write may have followed it.

// restorePath is how a restored node can take its shard.
type restorePath uint8

const (
	restoreUndecided  restorePath = iota // the successor has not reported yet
	restoreRefused                       // the successor may have accepted writes
	restoreByHandover                    // the successor reports no writes, but can still accept them
	restoreByTakeover                    // no other process can serve under the record
)

// restorePathOver decides how this node can replace the primary of rec.
func (j *copyJudge) restorePathOver(rec *bus.Rec) restorePath {
	p := j.members.find(rec.Primary.ID)
	switch {
	case p == j.me:
	case p == nil || p.row.Shard != rec.Shard:
		if slices.ContainsFunc(j.members.nodes, func(q *peer) bool { return q != j.me && q.row.Shard == rec.Shard }) {
			return restoreRefused // its replicas may hold its writes
		}
	case !j.live.reportsCopy(p, rec.Shard) || p.stat.Flags&bus.StatLoading != 0:
		if !j.stoppedUnchanged(p, j.data.restoredFrom) {
			return restoreUndecided
		}
	case !unchangedAfter(p.stat.Unchanged, j.data.restoredFrom):
		return restoreRefused
	case !j.primaryReturned(rec):
		return restoreByHandover
	}
	return restoreByTakeover
}

func unchangedAfter(unchanged, epoch uint64) bool { return unchanged != 0 && unchanged <= epoch }

// stoppedUnchanged reports whether the primary p has shut down without the shard having accepted a
// write after epoch. The row of p counts only once this node has caught up with the gossip.
func (j *copyJudge) stoppedUnchanged(p *peer, epoch uint64) bool {
	return unchangedAfter(p.row.Unchanged, epoch) && j.live.silent(p) >= j.t() &&
		j.chosen.quorumOf(func(id bus.NodeID) bool { q := j.members.find(id); return q == j.me || q != nil && j.live.agrees(q) })
}

// restoreStep asks the successor for a handover, and ends a restore that has succeeded or cannot succeed.
func (m *Machine) restoreStep() {
	if !m.data.restoring() || m.data.report.Loading {
		return
	}
	rec := m.rec(m.me.row.Shard)
	switch path := m.copies.restorePathOver(rec); {
	case rec.IsZero() || m.office.leads(rec):
	case m.data.report.Damaged:
		m.event(EvRestore, m.self, rec.Epoch, "the data files are damaged; not treating them as a restore")
	case m.data.report.Empty:
		m.event(EvRestore, m.self, rec.Epoch, "the replaced data files hold no keys; not treating them as a restore")
	case m.data.report.Truncated:
		m.event(EvRestore, m.self, rec.Epoch, "the AOF ended in the middle of a command; treating it as damaged, not as a restore")
	case path == restoreRefused:
		m.event(EvRestore, rec.Primary.ID, rec.Epoch, "the replaced data files are not served, because this primary may have accepted writes "+
			"since the shutdown. To restore the shard, stop its replicas, then its primary, and replace the primary's files")
	default:
		if path == restoreByHandover && !m.departure.hand.running() && m.now >= m.departure.offer.nextAt && !m.me.leaving() {
			m.departure.offer.nextAt = m.now + m.retryEvery()
			m.departure.requestHandover(rec.Primary.ID)
		}
		return
	}
	m.departure.abortHandover("the restore has ended")
	m.data.restoredFrom, m.roleDirt = 0, true
}
