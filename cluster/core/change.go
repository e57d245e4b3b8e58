package core

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// Changing the voter set (R11). Version k+1 is decided by a quorum of version k under a
// ballot: FREEZE is the prepare phase (members stop answering anything else and hand over
// their state), SET-ACCEPT the accept phase, INSTALL starts version k+1 with the merged state.
// Frozen voters renew leases until the next version is chosen; a last round trip, which needs no disk, ends the renewals.
// Any node may take over a change that stalls, with a greater ballot: it finds an accepted
// successor set or proposes one itself. Any configuration may follow any other. policy.go decides when to change.
// When a majority is lost, nothing but an operator's word helps: era.go.

type changePhase uint8

const (
	changeIdle changePhase = iota
	changeFreezing
	changeAccepting
	changeEndingLeases
	changeInstalling
)

type changer struct {
	phase     changePhase
	ver       uint64 // the version being replaced
	old       voterConfig
	next      voterConfig
	adopted   bus.Ballot // highest ballot under which a frozen voter had accepted next
	ballot    bus.Ballot
	round     uint64
	frozen    []*voterState // by index of old voter; nil: no answer yet
	final     []*voterState // the same for the answers whose lease state is final
	chosenBy  uint64        // the save that holds this node's own acceptance
	accepted  []bool
	done      []bus.NodeID
	merged    *voterState // the state that the next version starts with
	at        Mono
	begun     Mono
	retryAt   Mono
	dueSince  Mono // since when the policy wants a change
	setAt     Mono // when the version I know became known to me
	want      []bus.NodeID
	wantTok   uint64
	until     Mono
	before    voterConfig // the voters of the version I knew before
	planStamp uint64      // Machine.planStamp at setAt
	askedAt   Mono
	asked     int
	timeouts  int // attempts in a row that no quorum answered in time
}

func without(ids []bus.NodeID, id bus.NodeID) (out []bus.NodeID) {
	for _, x := range ids {
		if x != id {
			out = append(out, x)
		}
	}
	return out
}

func with(ids []bus.NodeID, id bus.NodeID) []bus.NodeID {
	out := append(append([]bus.NodeID(nil), ids...), id)
	sortIDs(out)
	return out
}

// forgetful is a voter that may not vote, because it has forgotten what it promised. With the next
// version of the set it starts anew from what the others remember (R11).
func (m *Machine) forgetful() (id bus.NodeID) {
	for _, v := range m.voters {
		p := m.members.find(v)
		if p != nil && (p == m.me && m.voter.resigned() || p != m.me && p.stat.Flags&bus.StatForgot != 0 && m.members.silent(p) < m.t()/2) {
			return v
		}
	}
	return id
}

// deciding reports whether this node is coordinating a change that it cannot install yet.
func (c *changer) deciding() bool { return c.phase != changeIdle && c.phase != changeInstalling }

// installPending reports whether this node has had a version chosen that no quorum has installed yet.
// known is the newest version that this node knows to be active.
func (c *changer) installPending(known uint64) bool {
	return c.phase == changeInstalling && known <= c.ver+1 && !c.next.quorumOf(func(id bus.NodeID) bool { return has(c.done, id) })
}

func (m *Machine) beginChange(ver uint64, old, next voterConfig, why string) {
	c := &m.change
	c.round = m.nextRound(max(c.round, m.voter.promised.Round))
	c.phase, c.ver, c.old, c.next = changeFreezing, ver, old, next
	c.ballot, c.adopted = bus.Ballot{Round: c.round, By: m.self}, bus.Ballot{}
	c.frozen, c.accepted, c.done = make([]*voterState, len(old.voters)), make([]bool, len(old.voters)), nil
	c.final, c.begun = make([]*voterState, len(old.voters)), m.now
	m.event(EvVoterSet, bus.NodeID{}, 0, "changing version %d (%s); proposed votes: %s", c.ver, why, next.describe())
	m.sendChange()
}

func (m *Machine) endChange(why string) {
	c := &m.change
	if why != "" {
		m.refuse("voter-change", fmt.Sprintf("version %d: %s", c.ver, why))
		c.retryAt = m.now + m.retryEvery() + m.rng.upTo(m.retryEvery())
	} else {
		c.timeouts = 0
	}
	c.phase = changeIdle
}

// changeOvertaken reports whether another coordinator has completed the change.
func (m *Machine) changeOvertaken() bool {
	c := &m.change
	needsInstall := m.voter.ver == c.ver && has(m.voters, m.self)
	return m.voterVer > c.ver+1 || m.voterVer > c.ver && c.deciding() && !needsInstall
}

func (m *Machine) continueChange() {
	c := &m.change
	if m.changeOvertaken() {
		m.endChange("") // somebody else did it
		return
	}
	if m.now-c.begun > backoff(max(m.t(), Second), c.timeouts) {
		if c.phase == changeInstalling {
			m.endChange("") // decided; whoever is missing asks for it
		} else {
			c.timeouts++
			m.endChange("a quorum of voters did not reply")
		}
		return
	}
	m.endLeases()
	if m.now-c.at >= m.retryEvery() {
		m.sendChange()
	}
}

// sendChange sends the current phase's request to the nodes that have not answered it.
func (m *Machine) sendChange() {
	c := &m.change
	c.at = m.now
	if c.phase == changeInstalling {
		install := c.merged.installMsg(m.now)
		for _, id := range c.targets() {
			if !has(c.done, id) {
				m.sendUrgent(id, install, m.voterVer, c.chosenBy)
			}
		}
		return
	}
	next, weighted := c.next.wireForm()
	for i, v := range c.old.voters {
		switch {
		case c.phase == changeFreezing && c.frozen[i] == nil:
			m.sendUrgent(v, &bus.Freeze{Ver: c.ver, Ballot: c.ballot, Scope: bus.FreezeRegisters}, m.voterVer, 0)
		case c.phase == changeAccepting && !c.accepted[i]:
			m.send(v, &bus.SetAccept{Ver: c.ver, Ballot: c.ballot, Next: next, Weighted: weighted})
		case c.phase == changeEndingLeases && c.final[i] == nil:
			m.sendUrgent(v, &bus.Freeze{Ver: c.ver, Ballot: c.ballot, Scope: bus.FreezeLeases}, m.voterVer, c.chosenBy)
		}
	}
}

// targets are the members of both versions.
func (c *changer) targets() []bus.NodeID {
	out := append([]bus.NodeID(nil), c.next.voters...)
	for _, id := range c.old.voters {
		if !has(out, id) {
			out = append(out, id)
		}
	}
	return out
}

func indexOf(ids []bus.NodeID, id bus.NodeID) int {
	for i, x := range ids {
		if x == id {
			return i
		}
	}
	return -1
}

// ---- at the one who changes it ----

func (m *Machine) onFrozen(p *peer, b *bus.Frozen) {
	c := &m.change
	i := indexOf(c.old.voters, p.row.ID)
	if !c.deciding() || i < 0 || b.Ver != c.ver || b.Ballot != c.ballot {
		return
	}
	if !b.OK {
		if c.phase == changeFreezing {
			c.round = max(c.round, b.Promised.Round)
			m.endChange("superseded by a higher ballot")
		}
		return
	}
	f := new(voterState)
	f.merge(b.Regs, &b.Slots)
	f.importLeases(b.Leases, m.now, m.t())
	if m.rules.leasesFinal(b) {
		c.final[i] = f
	}
	if c.phase != changeFreezing {
		m.endLeases()
		return
	}
	c.frozen[i] = f
	if next := configOf(b.Next, b.Weighted); len(next.voters) > 0 && c.adopted.Less(b.Accepted) {
		c.next, c.adopted = next, b.Accepted
	}
	m.proposeConfig()
}

// proposeConfig starts the accept phase once a quorum is frozen.
func (m *Machine) proposeConfig() {
	c := &m.change
	if !c.old.isQuorum(func(i int) bool { return c.frozen[i] != nil }) {
		return
	}
	c.merged = &voterState{ver: c.ver + 1, config: c.next}
	for _, f := range c.frozen {
		if f != nil {
			c.merged.merge(f.durableRegisters(), &f.slots)
		}
	}
	c.phase, c.begun = changeAccepting, m.now
	m.sendChange()
}

// endLeases ends the renewals of the old voters once the next version is durably chosen, and starts
// the installation when no quorum of them can grant another lease.
func (m *Machine) endLeases() {
	c := &m.change
	if c.phase == changeAccepting && c.old.isQuorum(func(i int) bool { return c.accepted[i] }) && m.durable(c.chosenBy) {
		c.phase, c.begun = changeEndingLeases, m.now
		m.sendChange()
	}
	if c.phase != changeEndingLeases || !c.old.blocks(func(i int) bool { return c.final[i] != nil }) {
		return
	}
	next := &voterState{ver: c.merged.ver, config: c.merged.config}
	next.merge(c.merged.durableRegisters(), &c.merged.slots)
	next.mergeLeases(c.old, c.final, m.now)
	quarantined := slices.ContainsFunc(next.regs, func(r shardRegister) bool { return r.quarantineUntil > m.now })
	for i, id := range c.old.voters {
		if quarantined && c.final[i] == nil && m.members.responsive(id) && m.now-c.begun < m.tickEvery()/2 {
			return // another answer may lift the quarantine
		}
	}
	c.merged, c.phase, c.begun = next, changeInstalling, m.now
	m.sendChange()
}

func (m *Machine) onSetAccepted(p *peer, b *bus.SetAccepted) {
	c := &m.change
	i := indexOf(c.old.voters, p.row.ID)
	if c.phase != changeAccepting || i < 0 || b.Ver != c.ver || b.Ballot != c.ballot {
		return
	}
	c.accepted[i] = true
	if p == m.me {
		c.chosenBy = m.nextSave()
	}
	m.endLeases()
}

func (m *Machine) onInstalled(p *peer, b *bus.Installed) {
	c := &m.change
	if c.phase == changeInstalling && b.Ver == c.ver+1 {
		if !has(c.done, p.row.ID) {
			c.done = append(c.done, p.row.ID)
		}
		if !m.change.installPending(m.voterVer) {
			m.learnVoters(c.ver+1, c.next)
		}
		if !slices.ContainsFunc(c.targets(), func(id bus.NodeID) bool { return !has(c.done, id) }) {
			m.endChange("")
		}
		return
	}
	m.voter.resendInstall(p, b.Ver)
}

// askInstall: I am a member of a version that I was never given.
func (m *Machine) askInstall() {
	c := &m.change
	if m.voter.ver >= m.voterVer || !has(m.voters, m.self) || m.now-c.askedAt < m.retryEvery()*2 || m.change.phase == changeInstalling {
		return
	}
	c.askedAt = m.now
	c.asked++
	// The other members may have missed it as well, and a set of one has none. Those who were voters
	// before have it too: they made it, and installed it to know that they are out. Whoever has not
	// been told who they were asks everyone in turn.
	ids := without(m.voters, m.self)
	for _, id := range c.before.voters {
		if id != m.self && !has(ids, id) {
			ids = append(ids, id)
		}
	}
	if live := slices.DeleteFunc(slices.Clone(ids), func(id bus.NodeID) bool { return !m.members.responsive(id) }); len(live) > 0 {
		ids = live
	}
	if k := c.asked % (len(ids) + 1); k < len(ids) {
		m.sendVer(ids[k], &bus.Installed{Ver: m.voter.ver}, m.voter.ver)
	} else if p := m.members.nodes[c.asked/(len(ids)+1)%len(m.members.nodes)]; p != m.me {
		m.sendVer(p.row.ID, &bus.Installed{Ver: m.voter.ver}, m.voter.ver)
	}
}

// rebuildVoter lets a member of the active version that cannot obtain its state rebuild it.
func (m *Machine) rebuildVoter() {
	if m.voter.ver < m.voterVer && has(m.voters, m.self) && (m.voter.resigned() || m.change.asked > m.askRound()) {
		m.voter.rebuild()
	}
}

// askRound is after how many questions of askInstall everyone has been asked.
func (m *Machine) askRound() int {
	return (len(m.voters) + len(m.change.before.voters) + 1) * len(m.members.nodes)
}
