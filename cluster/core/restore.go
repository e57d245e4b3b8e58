package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// Restores. An operator who replaces a primary's data files after a clean shutdown wants them
// served, although replicas hold newer data. The restored node takes its shard by force, unless a
// successor has accepted writes since the shutdown: those are never discarded.

// restoring reports whether this node holds restored data that may still take its shard.
func (m *Machine) restoring() bool { return m.restoredFrom != 0 }

// mayRestoreOver reports whether the primary of rec has accepted no write since this node stopped.
// If known is false, that primary has not reported yet.
func (m *Machine) mayRestoreOver(rec *bus.Rec) (ok, known bool) {
	p := m.find(rec.Primary.ID)
	switch {
	case p == m.me:
		return true, true
	case p == nil || p.row.Shard != rec.Shard: // its replicas may hold its writes
		return !slices.ContainsFunc(m.nodes, func(q *peer) bool { return q != m.me && q.row.Shard == rec.Shard }), true
	case m.reports(p, rec.Shard) && p.stat.Flags&bus.StatLoading == 0:
		return unchangedAfter(p.stat.Unchanged, m.restoredFrom), true
	}
	ok = m.stoppedUnchanged(p, m.restoredFrom)
	return ok, ok
}

func unchangedAfter(unchanged, epoch uint64) bool { return unchanged != 0 && unchanged <= epoch }

// stoppedUnchanged reports whether the primary p has shut down without the shard having accepted a
// write after epoch. The row of p counts only once this node has caught up with the gossip.
func (m *Machine) stoppedUnchanged(p *peer, epoch uint64) bool {
	return unchangedAfter(p.row.Unchanged, epoch) && m.silent(p) >= m.t() &&
		m.quorumOf(func(id bus.NodeID) bool { q := m.find(id); return q == m.me || q != nil && m.agrees(q) })
}

// restoreStep ends a restore that has succeeded or cannot succeed.
func (m *Machine) restoreStep() {
	if !m.restoring() || m.local.Loading {
		return
	}
	rec := m.rec(m.me.row.Shard)
	switch ok, known := m.mayRestoreOver(rec); {
	case rec.IsZero() || m.leads(rec):
	case m.local.Empty:
		m.event(EvRestore, m.self, rec.Epoch, "the replaced data files hold no keys; not treating them as a restore")
	case m.local.Truncated:
		m.event(EvRestore, m.self, rec.Epoch, "the AOF ended in the middle of a command; treating it as damaged, not as a restore")
	case known && !ok:
		m.event(EvRestore, rec.Primary.ID, rec.Epoch, "the replaced data files are not served, because this primary may have accepted writes "+
			"since the shutdown. To restore the shard, stop its replicas, then its primary, and replace the primary's files")
	default:
		return
	}
	m.restoredFrom, m.roleDirt = 0, true
}
