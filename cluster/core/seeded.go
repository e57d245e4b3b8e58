package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// Support for nodes that form their cluster by themselves (Config.Seeded). cluster/internal/membership/formation gives the commands.
//
// Such nodes may disagree about which of them are the primaries, so a majority of the slot owners does not prevent two first voter
// sets. Every seed must therefore accept the proposal as well. Two founders share a seed, and a seed that is in a cluster refuses.

// permit is what AdminFound allows.
type permit struct {
	seeds []bus.NodeID
	until Mono
}

// searched is an address at which a member may have reappeared.
type searched struct {
	ip    string
	cport uint16
	until Mono
}

const (
	// minPermit is the least time for which AdminFound and AdminSearch hold. It covers the pause between two surveys of the seeds.
	minPermit = 3 * Second
	// maxSearched bounds the addresses of AdminSearch.
	maxSearched = 1024
)

// awaitsFounding reports whether this node does not serve its claims yet. A node with keys is exempt, because it may belong to a
// cluster that an operator has built or converted.
func (f *former) awaitsFounding() bool {
	return f.cfg.Seeded && !f.chosen.formed() && f.data.report.Empty
}

// mayFound reports whether this node may propose the first voter set.
func (f *former) mayFound() bool {
	return !f.cfg.Seeded || f.request.want != nil || f.now < f.permit.until
}

// setClaims is AdminClaim. The node serves no claim yet, so a lock on a proposal need not freeze them.
func (m *Machine) setClaims(a *Admin) (refusal string) {
	if !m.form.awaitsFounding() || m.joining || m.isReplica() {
		return "ERR this node is not waiting for a cluster to form"
	}
	claims := setOfSlots(a.Slots)
	m.epoch = max(m.epoch, uint64(a.Epoch))
	m.changed(func(r *bus.Row) { r.Slots, r.Epoch = bus.Pairs(claims.Ranges()), max(r.Epoch, uint64(a.Epoch)) })
	return ""
}

// permitFounding is AdminFound.
func (f *former) permitFounding(seeds []bus.NodeID) {
	f.permit = permit{seeds, f.now + max(f.t(), minPermit)}
}

// search is AdminSearch.
func (m *Machine) search(ip string, cport uint16) {
	until := m.now + max(m.t(), minPermit)
	if i := slices.IndexFunc(m.searched, func(s searched) bool { return s.ip == ip && s.cport == cport }); i >= 0 {
		m.searched[i].until = until
	} else if len(m.searched) < maxSearched {
		m.searched, m.peersDirt = append(m.searched, searched{ip, cport, until}), true
	}
}

func (m *Machine) expireSearches() {
	before := len(m.searched)
	m.searched = slices.DeleteFunc(m.searched, func(s searched) bool { return s.until <= m.now })
	m.peersDirt = m.peersDirt || len(m.searched) != before
}
