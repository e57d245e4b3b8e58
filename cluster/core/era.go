package core

import (
	"github.com/sextantdb/sextant/bus"
)

// Going on without a majority of the voters. When most of them are gone for good nobody can be elected, and no rule can tell that from a
// partition: only an operator knows. His word is CLUSTER FAILOVER TAKEOVER at a replica that has not heard a quorum for T. As long as
// one can be reached, the order means what it always does. recover.go has the other commands with this effect.
//
// The replica begins a new era: it installs new voters, chosen among the nodes in reach, with the records and the slot map that it knows. These
// are decided by that, as in a cluster's first set (form.go). From there on all goes as ever: the TAKEOVER itself is an ordinary election,
// and others that were ordered find voters too.
//
// If the lost majority is not dead but cut off it goes on deciding, and both sides take writes. When they meet, the newer era is
// right in everything, or the nodes would believe in a mixture: whoever hears of its voters forgets the records and promises of
// his own era, and is told those that count. Two eras that were begun at once end in the same way: one of them wins.

// eraSpacing is the least number of node timeouts between the last voter change and a TAKEOVER's era.
const eraSpacing = 2

// A version of the voter set counts, from below: changes made by majorities, 24 bits; a number drawn for the era, since two may
// begin at once, 24 bits; eras.
const (
	eraDrawn = 24
	eraCount = 48
)

// Era of a version of the voter set.
func Era(ver uint64) uint64 { return ver >> eraDrawn }

// tickEra begins a new era when an order to take over waits for voters that are lost.
func (m *Machine) tickEra() {
	if !m.leader.ordered(bus.VoteTakeover) || m.slots.ver == 0 {
		return
	}
	if m.now-m.change.setAt <= eraSpacing*m.t() { // else two who cannot hear each other's voters, only of them, replace them in turn
		return
	}
	if m.quorumLost() {
		m.beginEra("CLUSTER FAILOVER TAKEOVER")
		m.leader.extendOrder(m.now + 3*m.t()) // the new voters vote T from now
	}
}

// beginEra replaces the voters by the reachable nodes. order names the operator's command.
func (m *Machine) beginEra(order string) { m.install(m.change.announceEra(order)) }

// announceEra sends the first INSTALL of a new era to the neighbors. The caller must install it on this node.
func (c *changer) announceEra(order string) *bus.Install {
	set := []bus.NodeID{c.self}
	for _, p := range c.live.neighbors {
		if len(set) < maxVoters && !p.marked() && p.heardAt > 0 && p.ver == c.chosen.voterVer {
			set = append(set, p.row.ID)
		}
	}
	config := equalWeights(set[:len(set)-1+len(set)%2]) // an odd number; the policy adjusts it afterwards
	c.out.event(EvEra, bus.NodeID{}, 0, "%s is proceeding WITHOUT A MAJORITY OF THE VOTERS (missing: %s); new voters: %s. "+
		"If the missing voters are partitioned rather than down, both sides now accept writes, and theirs will be lost when they reconnect",
		order, shorts(c.live.missingVoters()), shorts(config.voters))

	ver := (max(c.chosen.voterVer, c.chosen.slots.ver)>>eraCount+1)<<eraCount | c.rng.next()>>(64-eraCount+eraDrawn)<<eraDrawn
	first := bus.Ballot{Round: 1, By: c.self}
	b := &bus.Install{Ver: ver, Decided: true, Cluster: c.cluster,
		Slots: bus.SlotReg{Promised: first, Accepted: first, Ver: ver, Spans: c.chosen.slots.spans()}}
	b.Set, b.Weighted = config.wireForm()
	for _, r := range c.chosen.recs {
		r.VoterVer = ver
		b.Regs = append(b.Regs, bus.Register{Shard: r.Shard, Promised: r.Epoch, Rec: r})
	}
	for _, p := range c.live.neighbors { // before the news of the voters, so that these come with their records and their map
		c.out.send(p.row.ID, b)
	}
	return b
}

// enterEra forgets what was decided and promised in the last one.
func (m *Machine) enterEra(ver uint64) {
	if m.formed() {
		m.event(EvEra, bus.NodeID{}, 0, "an operator replaced the voters without a quorum: version %d follows %d. "+
			"Decisions and writes made since then under the old voters are discarded", ver, m.voterVer)
	}
	for i := range m.recs {
		m.members.toggleHash(m.recs[i].Shard, recHash(&m.recs[i]))
	}
	m.recs = nil
	m.firstSlots() // who began the era may not have known my shard's record
	m.voter.clear()
	m.leader.eraChanged()
	m.saveAll = true
}
