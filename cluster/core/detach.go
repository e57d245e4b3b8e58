package core

import "github.com/sextantdb/sextant/bus"

// detach makes a replica the empty primary of a new shard. As with any change of shard its incarnation rises, so the old shard's
// in-sync set no longer names it.
func (m *Machine) detach(a *Admin) (refusal string) {
	switch {
	case !m.isReplica():
		return ""
	case m.departure.hand.running():
		return "TRYAGAIN A manual failover is in progress"
	case a.Keys > 0 && !m.data.report.LinkUp && !m.live.responsive(m.myPrimary()):
		return "ERR The primary is unreachable, so this replica may have the only copy of its data. Use CLUSTER FAILOVER to promote it, or CLUSTER RESET to discard the data"
	}
	m.candidate.cancelFirstRecord()
	m.changed(func(r *bus.Row) { r.Primary, r.Shard = bus.NodeID{}, m.rng.id() })
	m.roleKnown = false // this is not a promotion
	m.deriveRole()
	m.effects.Role.Flush, m.effects.Role.FlushFiles = true, true
	return ""
}
