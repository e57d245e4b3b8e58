package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/round"
)

// Going on without a majority of the voters. When most of them are gone for good nobody can be elected, and no rule can tell that from a
// partition: only an operator knows. His word is CLUSTER FAILOVER TAKEOVER at a replica that has not heard a quorum for T. As long as
// one can be reached, the order means what it always does. recover.go has the other commands with this effect.
//
// The replica begins a new era: it installs new voters, chosen among the nodes in reach, with the newest records and slot map that any of those
// nodes has. These are decided by that, as in a cluster's first set (form.go). From there on all goes as ever: the TAKEOVER itself is an ordinary election,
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
	if !m.candidate.ordered(bus.VoteTakeover) || m.slots.ver == 0 {
		return
	}
	if m.now-m.change.setAt <= eraSpacing*m.t() { // else two who cannot hear each other's voters, only of them, replace them in turn
		return
	}
	if m.quorumLost() {
		m.recovery.begin("CLUSTER FAILOVER TAKEOVER", 0)
		m.candidate.extendOrder(m.now + 3*m.t()) // the new voters vote T from now
	}
}

// recovery asks the reachable nodes for their records before this node begins an era. One node's gossip could lack the removal of a
// replica from an in-sync set, and that replica could then be elected without committed writes. Machine owns it. The state is volatile.
type recovery struct {
	*env
	members *membership  // read only
	live    *liveness    // read only
	chosen  *chosenState // read only
	voter   *voterState  // read only
	out     *output

	recoveryState
}

type recoveryState struct {
	order    string   // the operator's command; empty if no recovery is running
	waiting  []uint64 // the tokens of the commands that wait for the era
	request  *bus.Freeze
	timer    round.Timer[Mono]
	answered []bus.NodeID
	merged   voterState
}

// begin starts a recovery, unless one is running. The command tok gets its reply when the recovery ends.
func (r *recovery) begin(order string, tok uint64) {
	if tok != 0 {
		r.waiting = append(r.waiting, tok)
	}
	if r.order != "" {
		return
	}
	r.order = order
	r.request = &bus.Freeze{Ver: r.chosen.voterVer, Ballot: bus.Ballot{Round: r.nextRound(r.voter.promised.Round), By: r.self}, Scope: bus.FreezeNothing}
	r.timer.Begin(r.now)
	r.timer.ResendNow()
}

// complete asks the responsive nodes, and reports whether all have answered and this node has their slot map, or the time is up.
// Members of release 0.11.0 answer only if they are voters; gossip brings their chosen records meanwhile.
func (r *recovery) complete() bool {
	resend, complete := r.timer.Resend(r.now, r.retryEvery(), 0), true
	for _, p := range r.members.nodes {
		if p == r.me || !r.live.responsive(p.row.ID) || slices.Contains(r.answered, p.row.ID) && p.slotVer <= r.chosen.slots.ver {
			continue
		}
		complete = false
		if resend {
			r.out.sendUrgent(p.row.ID, r.request, r.chosen.voterVer, 0)
		}
	}
	return complete || r.timer.Expired(r.now, min(r.t()/2, Second))
}

// known returns the newest records that this node has accepted or knows to be chosen.
func (r *recovery) known() []bus.Register {
	var all voterState
	all.merge(r.voter.durableRegisters(), &bus.SlotReg{})
	all.merge(r.chosen.registers(), &bus.SlotReg{})
	return all.durableRegisters()
}

// answer handles another node's request.
func (r *recovery) answer(p *peer, b *bus.Freeze) {
	r.out.sendUrgent(p.row.ID, &bus.Frozen{Ver: b.Ver, Ballot: b.Ballot, OK: true, Regs: r.known()}, r.chosen.voterVer, 0)
}

// onAnswer merges p's records, except those of another era.
func (r *recovery) onAnswer(p *peer, b *bus.Frozen) {
	if r.order == "" || b.Ballot != r.request.Ballot || slices.Contains(r.answered, p.row.ID) {
		return
	}
	r.answered = append(r.answered, p.row.ID)
	ofAnotherEra := func(g bus.Register) bool { return Era(g.Rec.VoterVer) != Era(r.request.Ver) }
	r.merged.merge(slices.DeleteFunc(slices.Clone(b.Regs), ofAnotherEra), &bus.SlotReg{})
}

// end replies to the waiting commands with an error, or with OK if err is empty.
func (r *recovery) end(err string) {
	for _, tok := range r.waiting {
		r.out.reply(tok, err)
	}
	r.recoveryState = recoveryState{}
}

// recoveryStep replaces the voters by the reachable nodes, once those have answered.
func (m *Machine) recoveryStep() {
	switch r := &m.recovery; {
	case r.order == "":
	case Era(m.voterVer) != Era(r.request.Ver): // another node was faster
		r.end("")
	case m.dormant():
		r.end("ERR " + m.dormantReason())
	case !m.quorumLost():
		r.end(quorumReachable)
	case r.complete():
		m.install(r.announceEra())
		r.end("")
	}
}

// announceEra sends the first INSTALL of a new era to the neighbors. The caller must install it on this node.
func (r *recovery) announceEra() *bus.Install {
	set := []bus.NodeID{r.self}
	for _, p := range r.live.neighbors {
		if len(set) < maxVoters && !p.marked() && p.heardAt > 0 && p.ver == r.chosen.voterVer {
			set = append(set, p.row.ID)
		}
	}
	config := equalWeights(set[:len(set)-1+len(set)%2]) // an odd number; the policy adjusts it afterwards
	r.out.event(EvEra, bus.NodeID{}, 0, "%s is proceeding WITHOUT A MAJORITY OF THE VOTERS (missing: %s); new voters: %s. "+
		"If the missing voters are partitioned rather than down, both sides now accept writes, and theirs will be lost when they reconnect",
		r.order, shorts(r.live.missingVoters()), shorts(config.voters))

	ver := (max(r.chosen.voterVer, r.chosen.slots.ver)>>eraCount+1)<<eraCount | r.rng.next()>>(64-eraCount+eraDrawn)<<eraDrawn
	first := bus.Ballot{Round: 1, By: r.self}
	b := &bus.Install{Ver: ver, Decided: true, Cluster: r.cluster,
		Slots: bus.SlotReg{Promised: first, Accepted: first, Ver: ver, Spans: r.chosen.slots.spans()}}
	b.Set, b.Weighted = config.wireForm()
	r.merged.merge(r.known(), &bus.SlotReg{})
	for _, g := range r.merged.durableRegisters() {
		if !g.Rec.IsZero() {
			g.Promised, g.Rec.VoterVer = g.Rec.Epoch, ver
			b.Regs = append(b.Regs, g)
		}
	}
	for _, p := range r.live.neighbors { // before the news of the voters, so that these come with their records and their map
		r.out.send(p.row.ID, b)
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
