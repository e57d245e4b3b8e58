package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file supports nodes that form a cluster by themselves from cluster-seeds (Config.Seeded), directed by
// cluster/membership/formation.
//
// Only one first voter configuration may be chosen. These nodes can disagree about which of them own slots, so two
// proposers could each find a majority of the owners that they know. Every seed must therefore accept the proposal as
// well. Any two proposers share a seed, and a seed that is already in a cluster refuses.

// permit allows this node, for a limited time, to propose the first voter configuration. AdminFound sets it.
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

// setClaims handles AdminClaim by replacing this node's slot claims. It may do so even after the node has accepted a
// proposal for the first voters, because the node does not serve those slots yet.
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
