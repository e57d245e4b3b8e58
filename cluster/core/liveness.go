package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// liveness owns what this node believes about its peers, and whom it pings. This file has its inputs and the questions that it
// answers, detector.go the marks, and neighbors.go the choice of peers.
//
// Invariant: this node pings every peer that it has marked. A mark therefore ends when the peer returns, also in a partial mesh.
type liveness struct {
	*env
	members *membership  // read only, except for peer.observed
	chosen  *chosenState // read only
	owners  *slotOwners
	news    *newsQueue
	out     *output

	neighbors []*peer // the nodes that this node pings, sorted by ID
}

// mark is this node's opinion of a peer that it does not hear.
type mark uint8

const (
	unmarked      mark = iota
	markedSuspect      // this node, or one that pings the peer, has not heard it for T
	markedFailed       // a quorum suspects it
)

// observed is what this node has observed of a peer. Only liveness changes it. A time of 0 means never.
type observed struct {
	linked   bool
	closedAt Mono // when the last connection closed

	heardAt Mono // last valid message, or indirect probe that succeeded
	ownAt   Mono // last valid message; only these answer another node's probe
	plainAt Mono // last sign of life from a time when the peer knew of no voters

	pinging   bool // the peer is in liveness.neighbors
	watchedAt Mono // when it last entered them

	mark      mark
	suspectAt Mono // when this node last reported its suspicion
	probedAt  Mono
	reports   []report // the electors that suspect it, sorted by ID
}

func (o *observed) marked() bool { return o.mark != unmarked }
func (o *observed) failed() bool { return o.mark == markedFailed }

// Inputs

// linkChanged records that a connection to p has opened or closed.
func (v *liveness) linkChanged(p *peer, up bool) {
	p.linked = up
	if !up {
		p.closedAt = v.now
	}
}

// received records a message from p. It is no sign of life while p's data path is stalled.
func (v *liveness) received(p *peer, msg *bus.Msg) {
	p.linked = true
	stalled := p.unserving()
	if b, ok := msg.Body.(*bus.Ping); ok {
		stalled = b.Stat.Flags&bus.StatStuck != 0
	}
	if stalled {
		return
	}
	p.heardAt, p.ownAt = v.now, v.now
	if msg.VoterVer == 0 && v.now-v.wokenAt > v.t()/10 { // after a pause, this process first reads old messages
		p.plainAt = v.now
	}
	v.markAlive(p, "received a message from it")
}

// receivedWhileDormant records a message that this process does not act on.
func (v *liveness) receivedWhileDormant(p *peer) { p.heardAt = v.now }

// heardThrough records that helper has heard p in answer to an indirect probe.
func (v *liveness) heardThrough(helper, p *peer) {
	if p == v.me || p.unserving() {
		return
	}
	p.heardAt = v.now
	if helper.ver == 0 {
		p.plainAt = v.now
	}
	if p.marked() {
		v.markAlive(p, "reported reachable by "+helper.row.ID.Short())
	}
}

// nodeRemoved drops the failure reports that a node has made.
func (v *liveness) nodeRemoved(id bus.NodeID) {
	for _, p := range v.members.nodes {
		p.reports = slices.DeleteFunc(p.reports, func(r report) bool { return r.by == id })
	}
}

// Questions

// silent returns for how long p has not been heard.
func (v *liveness) silent(p *peer) Mono {
	if p == v.me {
		return 0
	}
	return v.now - max(p.heardAt, p.addedAt)
}

// responsive reports whether a request to the node is likely to be answered. A node whose data
// path is loading or stuck is responsive: it still votes.
func (v *liveness) responsive(id bus.NodeID) bool {
	p := v.members.find(id)
	if p == nil || p == v.me {
		return p != nil
	}
	last := max(p.ownAt, p.statAt)
	return last > 0 && last >= p.closedAt && v.now-last <= v.t()/2
}

// mayAnswer is responsive, extended to healthy nodes outside this node's part of a partial mesh.
func (v *liveness) mayAnswer(id bus.NodeID) bool {
	p := v.members.find(id)
	return v.responsive(id) || p != nil && !p.pinging && !slices.Contains(v.chosen.voters, v.self) && !p.marked()
}

// available reports whether a voter counts toward the quorum by which the cluster state is judged.
func (v *liveness) available(id bus.NodeID) bool {
	p := v.members.find(id)
	return p != nil && (!p.marked() || v.chosen.formed() && v.responsive(id))
}

// missingVoters lists the voters that are not available.
func (v *liveness) missingVoters() []bus.NodeID {
	return slices.DeleteFunc(slices.Clone(v.chosen.voters), v.available)
}

// quorumResponsive reports whether the responsive voters form a quorum.
func (v *liveness) quorumResponsive() bool { return v.chosen.quorumOf(v.responsive) }

// excuseUnleasedPrimary resets the timer after which this replica replaces a primary that has no lease, as long as the
// replica cannot reach a quorum either. The primary then keeps its role when the voters return.
func (v *liveness) excuseUnleasedPrimary() {
	if p := v.members.find(v.chosen.myPrimary()); p != nil && p.unleasedAt != 0 && !v.quorumResponsive() {
		p.unleasedAt = v.now
	}
}

// agrees reports whether p has recently shown the same rows, records, slot map and voters as this node has, with no
// voter change pending. p then knows that this process is the node's newest, and ignores older ones.
func (v *liveness) agrees(p *peer) bool {
	return p.heardAt != 0 && v.silent(p) <= v.t()/2 && p.table == v.members.hash && p.ver == v.chosen.voterVer && p.slotVer == v.chosen.slots.ver &&
		p.stat.Flags&bus.StatNewSet == 0
}

// allAgree reports whether every other node agrees.
func (v *liveness) allAgree() bool {
	return !slices.ContainsFunc(v.members.nodes, func(p *peer) bool { return p != v.me && !v.agrees(p) })
}

// reportsCopy reports whether p is reachable and its last Stat describes a copy of the shard.
func (v *liveness) reportsCopy(p *peer, shard bus.ShardID) bool {
	return p.row.Shard == shard && (p == v.me || p.statAt >= p.bornAt && p.stat.Shard == shard && v.responsive(p.row.ID))
}
