package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file keeps a forgotten node out until its ban expires or it is met again (S33). Numbers order the two, so neither a late notice
// nor a late row can undo the newer one. A MEET gives the node's row an admission number above any ban that the member knows. A ban
// names the highest admission that it ends. Both start from the row's version, so that they also compare on a member that has missed one.

type ban struct {
	id        bus.NodeID
	admission uint64
	until     Mono
}

// admissionOf returns the number that a ban of this row's node must name.
func admissionOf(row *bus.Row) uint64 { return max(row.Admission, row.Ver+1) }

func (t *membership) banIndex(id bus.NodeID) (int, bool) {
	return slices.BinarySearchFunc(t.bans, id, func(b ban, id bus.NodeID) int { return b.id.Compare(id) })
}

// banOf returns the running ban of a node as it is gossiped.
func (t *membership) banOf(id bus.NodeID) (bus.Ban, bool) {
	i, exists := t.banIndex(id)
	if !exists || t.bans[i].until-t.now < Millisecond {
		return bus.Ban{}, false
	}
	return bus.Ban{ID: id, LeftMs: uint32((t.bans[i].until - t.now) / Millisecond), Admission: t.bans[i].admission}, true
}

func (t *membership) banned(id bus.NodeID) bool {
	_, running := t.banOf(id)
	return running
}

// excludes reports whether a running ban ends the admission of this row.
func (t *membership) excludes(row *bus.Row) bool {
	b, running := t.banOf(row.ID)
	return running && row.Admission <= b.Admission
}

// ban stores b in place of any earlier ban of its node.
func (t *membership) ban(b bus.Ban) {
	t.unban(b.ID)
	i, _ := t.banIndex(b.ID)
	t.bans = slices.Insert(t.bans, i, ban{b.ID, b.Admission, t.now + min(Mono(b.LeftMs)*Millisecond, t.cfg.BanTime)})
}

// unban drops a node's ban, and returns when it would have ended, or 0 if there was none.
func (t *membership) unban(id bus.NodeID) (until Mono) {
	if i, exists := t.banIndex(id); exists {
		until = t.bans[i].until
		t.bans = slices.Delete(t.bans, i, i+1)
	}
	return until
}

// expireBans reports whether a ban has ended.
func (t *membership) expireBans() bool {
	before := len(t.bans)
	t.bans = slices.DeleteFunc(t.bans, func(b ban) bool { return b.until <= t.now })
	return len(t.bans) < before
}

// runningBans returns the bans for the state file.
func (t *membership) runningBans() (bans []bus.Ban) {
	for _, stored := range t.bans {
		if b, running := t.banOf(stored.id); running {
			bans = append(bans, b)
		}
	}
	return bans
}

// missedBans returns the bans that the sender of these rows has missed. A newer row shows that the node has run since its removal, and
// a member of release 0.11.0 may have met it again without numbering the admission.
func (t *membership) missedBans(rows []bus.Row) (missed []bus.Ban) {
	for i := range rows {
		if b, _ := t.banOf(rows[i].ID); t.excludes(&rows[i]) && rows[i].Ver < b.Admission {
			missed = append(missed, b)
		}
	}
	return missed
}

// admitted returns the row of a node that has just been met, with its new admission.
func (t *membership) admitted(row bus.Row) *bus.Row {
	b, _ := t.banOf(row.ID)
	row.Admission = max(row.Ver, b.Admission) + 1
	return &row
}

// dropBansIfOutside precedes the admission of a node. If this node is alone or has no quorum, it may have forgotten the very cluster that
// it is joining, whose members would obey its bans and forget each other.
func (m *Machine) dropBansIfOutside(met bus.NodeID) {
	outside := len(m.members.nodes) == 1 || m.formed() && !m.live.quorumResponsive()
	if outside && len(m.members.bans) > 0 {
		m.members.bans = slices.DeleteFunc(m.members.bans, func(b ban) bool { return b.id != met })
		m.save("self")
	}
}

// applyBan forgets a node, unless it has been met since the ban. origin is true on the node that has received CLUSTER FORGET.
func (m *Machine) applyBan(b bus.Ban, origin bool) {
	p := m.members.find(b.ID)
	if p != nil && b.Admission == 0 { // from release 0.11.0
		if m.now < p.liftedBanEnd {
			return // the sender may be repeating that ban
		}
		b.Admission = admissionOf(&p.row)
	}
	known, running := m.members.banOf(b.ID)
	outdated := running && b.Admission <= known.Admission || p != nil && b.Admission < p.row.Admission
	if outdated || b.ID == m.self || b.LeftMs == 0 {
		return
	}
	m.members.ban(b)
	m.save("self")
	m.news.add(news{ban: b.ID}, origin)
	if p != nil {
		m.noteForgotten(p)
		m.remove(p)
	}
}
