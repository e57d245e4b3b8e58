package core

import (
	"math/bits"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file chooses the peers that a node pings and keeps a connection to.

// stillJoining reports whether p's silence is expected, because it was added to a large mesh moments ago.
// Nodes added up to startedAt were loaded from the state file.
func (v *liveness) stillJoining(p *peer, startedAt Mono) bool {
	return v.members.largeMesh() && p.heardAt == 0 && p.addedAt > startedAt && v.now-p.addedAt < joinTimeout
}

// chooseNeighbors selects the nodes to ping: all of them up to Config.MeshLimit, and above it a subset and the marked ones.
// founder is true while this node would propose the first voter configuration.
func (v *liveness) chooseNeighbors(founder bool) {
	var subset map[*peer]bool
	if !v.members.fullMesh() {
		subset = v.partialMesh(founder)
	}
	v.neighbors = v.neighbors[:0]
	for _, p := range v.members.nodes {
		pinging := p != v.me && (subset == nil || subset[p] || p.marked())
		if pinging && !p.pinging {
			p.watchedAt = v.now
		}
		p.pinging = pinging
		if pinging {
			v.neighbors = append(v.neighbors, p)
		}
	}
}

// partialMesh returns the voters, this node's shard, its four successors by ID, and one node for each power of two of
// distance between IDs. That gives a diameter of log2 N, and joins change few connections.
func (v *liveness) partialMesh(founder bool) map[*peer]bool {
	nodes, subset := v.members.nodes, map[*peer]bool{}
	me, _ := v.members.index(v.self)
	for k := 1; k <= 4; k++ {
		subset[nodes[(me+k)%len(nodes)]] = true
	}
	for bit := range bits.Len(uint(len(nodes))) {
		target := v.self
		target[bit/8] ^= 0x80 >> (bit % 8)
		i, _ := v.members.index(target)
		subset[nodes[i%len(nodes)]] = true
	}
	for _, id := range v.chosen.voters {
		if p := v.members.find(id); p != nil {
			subset[p] = true
		}
	}
	claims, _ := bus.SetOf(v.me.row.Slots)
	needsOwners := !v.chosen.formed() && (founder || claims.Has(0))
	for _, p := range nodes {
		if p.row.Shard == v.shard() || needsOwners && (len(p.row.Slots) > 0 || v.cfg.Seeded) || !v.chosen.formed() && v.neededToForm(p) {
			subset[p] = true
		}
	}
	// If none of these answers, their addresses may be outdated. A connected node can supply the new ones. A node that has not
	// learned the voters yet, and suspects all of these, may know no address of theirs, so it tries every address that it has.
	usable := func(p *peer) bool { return subset[p] && p != v.me && !p.marked() }
	if !slices.ContainsFunc(nodes, func(p *peer) bool { return usable(p) && p.heardAt != 0 }) {
		stranded := !v.chosen.formed() && !slices.ContainsFunc(nodes, usable)
		for _, p := range nodes {
			subset[p] = subset[p] || p.linked || stranded && p.row.IP != ""
		}
	}
	return subset
}

// neededToForm reports whether this node must ping p while the cluster has no voters, whom every node would ping otherwise.
//
//   - A slot owner pings the owner of slot 0, which counts on it as a voter, and may not know its address.
//   - A seeded node pings a node that it may have replaced. It would otherwise assume that node to be alive, and leave the slots to it.
func (v *liveness) neededToForm(p *peer) bool {
	own, row := &v.me.row, &p.row
	ownsFirstSlot := len(row.Slots) > 0 && row.Slots[0] == 0
	sameHost := row.Host != "" && row.Host == own.Host || row.IP != "" && row.IP == own.IP
	return ownsFirstSlot && len(own.Slots) > 0 || v.cfg.Seeded && sameHost && row.CPort == own.CPort
}
