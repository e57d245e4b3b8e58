package core

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/round"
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

// changer coordinates changes of the voter configuration, and asks for the INSTALL of a version that this node has missed.
// This file has the protocol, and policy.go decides when to start it. Machine owns it, and stores the version that becomes active.
//
// It coordinates at most one change at a time. Except for a new era (era.go), it sends INSTALL only after a quorum of the old
// voters has accepted the next configuration and no quorum of them can grant another lease. Its state is volatile: the voters
// save what another coordinator needs to complete the change.
type changer struct {
	*env
	members *membership  // read only
	live    *liveness    // read only
	chosen  *chosenState // read only
	voter   *voter
	plan    *voterPlanner
	out     *output

	changeState
}

// voterRequest is a CLUSTER VOTERS command that waits for its reply.
type voterRequest struct {
	want  []bus.NodeID // nil if there is no request; empty selects the automatic policy
	tok   uint64
	until Mono
}

// answer ends the request with an error, or with OK if err is empty.
func (r *voterRequest) answer(out *output, err string) {
	out.reply(r.tok, err)
	*r = voterRequest{}
}

// changeState holds the progress and the timers of the change that this node coordinates. It is not saved.
type changeState struct {
	phase     changePhase
	ver       uint64 // the version being replaced
	old       voterConfig
	next      voterConfig
	adopted   bus.Ballot // highest ballot under which a frozen voter had accepted next
	ballot    bus.Ballot
	lastRound uint64        // the highest that this node has used or seen
	frozen    []*voterState // by index of old voter; nil: no answer yet
	final     []*voterState // the same for the answers whose lease state is final
	chosenBy  uint64        // the save that holds this node's own acceptance
	accepted  []bool
	done      []bus.NodeID
	merged    *voterState // the state that the next version starts with
	timer     round.Timer[Mono]
	retryAt   Mono
	dueSince  Mono // since when the policy wants a change
	setAt     Mono // when the version I know became known to me
	request   voterRequest
	before    voterConfig // the voters of the version I knew before
	planStamp uint64      // voterPlanner.planStamp at setAt
	askedAt   Mono
	asked     int
}

func (c *changer) clear() { c.changeState = changeState{} }

// votersChanged follows the activation of a version that replaces previous. first is true if the cluster had no voters.
func (c *changer) votersChanged(previous voterConfig, first bool) {
	c.before, c.asked, c.planStamp, c.dueSince = previous, 0, c.plan.planStamp(), 0
	if !first {
		c.setAt = c.now
	}
	c.finishRequest()
}

// finishRequest answers the operator's request if the active configuration fulfills it. This must happen as soon as a version is
// active. Otherwise another node could replace that version first, and two conflicting requests would keep undoing each other.
func (c *changer) finishRequest() {
	if c.hasRequest() && c.plan.orderedVoters(c.request.want).sameConfig(c.chosen.voterConfig) {
		c.request.answer(c.out, "")
	}
}

// hasRequest reports whether an operator's request waits, and this node has the slot map that it needs to interpret it.
func (c *changer) hasRequest() bool { return c.request.want != nil && c.chosen.slots.ver > 0 }

func without(ids []bus.NodeID, id bus.NodeID) []bus.NodeID {
	return slices.DeleteFunc(slices.Clone(ids), func(x bus.NodeID) bool { return x == id })
}

// forgetful is a voter that may not vote, because it has forgotten what it promised. With the next
// version of the set it starts anew from what the others remember (R11).
func (c *changer) forgetful() (id bus.NodeID) {
	for _, v := range c.chosen.voters {
		p := c.members.find(v)
		if p != nil && (p == c.me && c.voter.resigned() || p != c.me && p.stat.Flags&bus.StatForgot != 0 && c.live.silent(p) < c.t()/2) {
			return v
		}
	}
	return id
}

// deciding reports whether this node is coordinating a change that it cannot install yet.
func (c *changeState) deciding() bool { return c.phase != changeIdle && c.phase != changeInstalling }

// installPending reports whether this node has had a version chosen that no quorum has installed yet.
// known is the newest version that this node knows to be active.
func (c *changeState) installPending(known uint64) bool {
	return c.phase == changeInstalling && known <= c.ver+1 && !c.next.quorumOf(func(id bus.NodeID) bool { return slices.Contains(c.done, id) })
}

func (c *changer) beginChange(ver uint64, old, next voterConfig, why string) {
	c.lastRound = c.nextRound(max(c.lastRound, c.voter.promised.Round))
	c.ver, c.old, c.next = ver, old, next
	c.ballot, c.adopted = bus.Ballot{Round: c.lastRound, By: c.self}, bus.Ballot{}
	c.frozen, c.accepted, c.done = make([]*voterState, len(old.voters)), make([]bool, len(old.voters)), nil
	c.final = make([]*voterState, len(old.voters))
	c.out.event(EvVoterSet, bus.NodeID{}, 0, "changing version %d (%s); proposed votes: %s", c.ver, why, next.describe())
	c.enter(changeFreezing)
}

// enter starts a phase, and sends its requests.
func (c *changer) enter(phase changePhase) {
	c.phase = phase
	c.timer.Begin(c.now)
	c.sendChange()
}

func (c *changer) endChange(why string) {
	if why != "" {
		c.out.refuse("voter-change", fmt.Sprintf("version %d: %s", c.ver, why))
		c.retryAt = c.now + c.retryEvery() + c.rng.upTo(c.timer.Lost(c.retryEvery(), c.retryEvery()))
	} else {
		c.timer.Decided()
	}
	c.phase = changeIdle
}

// changeOvertaken reports whether another coordinator has completed the change.
func (c *changer) changeOvertaken() bool {
	needsInstall := c.voter.ver == c.ver && slices.Contains(c.chosen.voters, c.self)
	return c.chosen.voterVer > c.ver+1 || c.chosen.voterVer > c.ver && c.deciding() && !needsInstall
}

func (c *changer) continueChange() {
	if c.changeOvertaken() {
		c.endChange("") // somebody else did it
		return
	}
	if c.timer.Expired(c.now, max(c.t(), Second)) {
		if c.phase == changeInstalling {
			c.endChange("") // decided; whoever is missing asks for it
		} else {
			c.timer.TimedOut()
			c.endChange("a quorum of voters did not reply")
		}
		return
	}
	c.endLeases()
	var queued Mono // the requests of the other phases overtake saves
	if c.phase == changeAccepting {
		queued = c.out.queued()
	}
	if c.timer.Resend(c.now, c.retryEvery(), queued) {
		c.sendChange()
	}
}

// sendChange sends the current phase's request to the nodes that have not answered it.
func (c *changer) sendChange() {
	if c.phase == changeInstalling {
		install := c.merged.installMsg(c.now)
		for _, id := range c.targets() {
			if !slices.Contains(c.done, id) {
				c.out.sendUrgent(id, install, c.chosen.voterVer, c.chosenBy)
			}
		}
		return
	}
	next, weighted := c.next.wireForm()
	for i, v := range c.old.voters {
		switch {
		case c.phase == changeFreezing && c.frozen[i] == nil:
			c.out.sendUrgent(v, &bus.Freeze{Ver: c.ver, Ballot: c.ballot, Scope: bus.FreezeRegisters}, c.chosen.voterVer, 0)
		case c.phase == changeAccepting && !c.accepted[i]:
			c.out.send(v, &bus.SetAccept{Ver: c.ver, Ballot: c.ballot, Next: next, Weighted: weighted})
		case c.phase == changeEndingLeases && c.final[i] == nil:
			c.out.sendUrgent(v, &bus.Freeze{Ver: c.ver, Ballot: c.ballot, Scope: bus.FreezeLeases}, c.chosen.voterVer, c.chosenBy)
		}
	}
}

// targets are the members of both versions.
func (c *changer) targets() []bus.NodeID {
	out := append([]bus.NodeID(nil), c.next.voters...)
	for _, id := range c.old.voters {
		if !slices.Contains(out, id) {
			out = append(out, id)
		}
	}
	return out
}

// ---- at the one who changes it ----

func (c *changer) onFrozen(p *peer, b *bus.Frozen) {
	i := slices.Index(c.old.voters, p.row.ID)
	if !c.deciding() || i < 0 || b.Ver != c.ver || b.Ballot != c.ballot {
		return
	}
	if !b.OK {
		if c.phase == changeFreezing {
			c.lastRound = max(c.lastRound, b.Promised.Round)
			c.endChange("superseded by a higher ballot")
		}
		return
	}
	f := new(voterState)
	f.merge(b.Regs, &b.Slots)
	f.importLeases(b.Leases, c.now, c.t())
	if c.rules.leasesFinal(b) {
		c.final[i] = f
	}
	if c.phase != changeFreezing {
		c.endLeases()
		return
	}
	c.frozen[i] = f
	if next := configOf(b.Next, b.Weighted); len(next.voters) > 0 && c.adopted.Less(b.Accepted) {
		c.next, c.adopted = next, b.Accepted
	}
	c.proposeConfig()
}

// proposeConfig starts the accept phase once a quorum is frozen.
func (c *changer) proposeConfig() {
	if !c.old.isQuorum(func(i int) bool { return c.frozen[i] != nil }) {
		return
	}
	c.merged = &voterState{ver: c.ver + 1, config: c.next}
	for _, f := range c.frozen {
		if f != nil {
			c.merged.merge(f.durableRegisters(), &f.slots)
		}
	}
	c.enter(changeAccepting)
}

// endLeases ends the renewals of the old voters once the next version is durably chosen, and starts
// the installation when no quorum of them can grant another lease.
func (c *changer) endLeases() {
	if c.phase == changeAccepting && c.old.isQuorum(func(i int) bool { return c.accepted[i] }) && c.out.durable(c.chosenBy) {
		c.enter(changeEndingLeases)
	}
	if c.phase != changeEndingLeases || !c.old.blocks(func(i int) bool { return c.final[i] != nil }) {
		return
	}
	next := &voterState{ver: c.merged.ver, config: c.merged.config}
	next.merge(c.merged.durableRegisters(), &c.merged.slots)
	next.mergeLeases(c.old, c.final, c.now)
	quarantined := slices.ContainsFunc(next.regs, func(r shardRegister) bool { return r.quarantineUntil > c.now })
	for i, id := range c.old.voters {
		if quarantined && c.final[i] == nil && c.live.responsive(id) && c.timer.Elapsed(c.now) < c.tickEvery()/2 {
			return // another answer may lift the quarantine
		}
	}
	c.merged = next
	c.enter(changeInstalling)
}

func (c *changer) onSetAccepted(p *peer, b *bus.SetAccepted) {
	i := slices.Index(c.old.voters, p.row.ID)
	if c.phase != changeAccepting || i < 0 || b.Ver != c.ver || b.Ballot != c.ballot {
		return
	}
	c.accepted[i] = true
	if p == c.me {
		c.chosenBy = c.out.nextSave()
	}
	c.endLeases()
}

// onInstalled counts a confirmation of INSTALL. Once a quorum of the new voters has confirmed, it returns their version and
// configuration, which the caller must store. Otherwise ver is 0.
func (c *changer) onInstalled(p *peer, b *bus.Installed) (ver uint64, config voterConfig) {
	if c.phase == changeInstalling && b.Ver == c.ver+1 {
		if !slices.Contains(c.done, p.row.ID) {
			c.done = append(c.done, p.row.ID)
		}
		if !c.installPending(c.chosen.voterVer) {
			ver, config = c.ver+1, c.next
		}
		if !slices.ContainsFunc(c.targets(), func(id bus.NodeID) bool { return !slices.Contains(c.done, id) }) {
			c.endChange("")
		}
		return ver, config
	}
	c.voter.resendInstall(p, b.Ver)
	return 0, voterConfig{}
}

// askInstall: I am a member of a version that I was never given.
func (c *changer) askInstall() {
	if c.voter.ver >= c.chosen.voterVer || !slices.Contains(c.chosen.voters, c.self) || c.now-c.askedAt < c.retryEvery()*2 || c.phase == changeInstalling {
		return
	}
	c.askedAt = c.now
	c.asked++
	// The other members may have missed it as well, and a set of one has none. Those who were voters
	// before have it too: they made it, and installed it to know that they are out. Whoever has not
	// been told who they were asks everyone in turn.
	ids := without(c.chosen.voters, c.self)
	for _, id := range c.before.voters {
		if id != c.self && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	if live := slices.DeleteFunc(slices.Clone(ids), func(id bus.NodeID) bool { return !c.live.responsive(id) }); len(live) > 0 {
		ids = live
	}
	if k := c.asked % (len(ids) + 1); k < len(ids) {
		c.out.sendVer(ids[k], &bus.Installed{Ver: c.voter.ver}, c.voter.ver)
	} else if p := c.members.nodes[c.asked/(len(ids)+1)%len(c.members.nodes)]; p != c.me {
		c.out.sendVer(p.row.ID, &bus.Installed{Ver: c.voter.ver}, c.voter.ver)
	}
}

// rebuildVoter lets a member of the active version that cannot obtain its state rebuild it.
func (c *changer) rebuildVoter() {
	if c.voter.ver < c.chosen.voterVer && slices.Contains(c.chosen.voters, c.self) && (c.voter.resigned() || c.asked > c.askRound()) {
		c.voter.rebuild()
	}
}

// askRound is after how many questions of askInstall everyone has been asked.
func (c *changer) askRound() int {
	return (len(c.chosen.voters) + len(c.before.voters) + 1) * len(c.members.nodes)
}
