package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/slot"
)

// componentInputs are the common inputs of a component, without a Machine. They describe the first of three primaries, which
// are also the voters. Primary i is nid(i), leads shard nid(10+i), and owns slot i.
type componentInputs struct {
	env     env
	members membership
	live    liveness
	chosen  chosenState
	owners  slotOwners
	out     output
}

func newComponentInputs() *componentInputs {
	in := &componentInputs{env: env{cfg: DefaultConfig().withDefaults(), now: Second}}
	e := &in.env
	e.self, e.me = nid(1), &peer{row: bus.Row{ID: nid(1)}}
	in.chosen = chosenState{env: e, voterVer: 1, voterConfig: equalWeights([]bus.NodeID{nid(1), nid(2), nid(3)})}
	in.members = membership{env: e, chosen: &in.chosen}
	in.owners = slotOwners{members: &in.members, chosen: &in.chosen, stale: true}
	in.out = output{env: e, members: &in.members, chosen: &in.chosen, dirty: map[string]bool{}}
	in.live = liveness{env: e, members: &in.members, chosen: &in.chosen, owners: &in.owners, out: &in.out}
	in.members.keepOnlySelf()
	in.members.add(nid(2))
	in.members.add(nid(3))
	var spans []bus.SlotSpan
	for _, p := range in.members.nodes {
		i := p.row.ID[0]
		p.row.Ver, p.row.Shard, p.row.Flags, p.linked, p.ownAt = 1, nid(10+i), bus.RowProtocol2, true, e.now
		primary := bus.NewMember(p.row.ID, 0)
		in.chosen.recs = append(in.chosen.recs, bus.Rec{Shard: p.row.Shard, Epoch: 1, Primary: primary, ISR: []bus.Member{primary}})
		spans = append(spans, bus.SlotSpan{Shard: p.row.Shard, Slots: []uint16{uint16(i), uint16(i)}})
	}
	in.chosen.slots = mapOf(1, spans)
	return in
}

func (in *componentInputs) peer(i byte) *peer { return in.members.find(nid(i)) }

// advance moves the clock. All nodes stay responsive.
func (in *componentInputs) advance(d Mono) {
	in.env.now += d
	for _, p := range in.members.nodes {
		p.ownAt = in.env.now
	}
}

// lastSent returns the body of the last message to another node.
func (in *componentInputs) lastSent() bus.Body {
	return in.out.effects.Send[len(in.out.effects.Send)-1].Msg.Body
}

func (in *componentInputs) planner() *voterPlanner {
	return &voterPlanner{env: &in.env, members: &in.members, live: &in.live, chosen: &in.chosen, owners: &in.owners, voter: &voterState{}, exits: &exitQueue{}}
}

func TestSlotProposerReturnsTheChosenMapBeforeItReplies(t *testing.T) {
	in := newComponentInputs()
	sp := slotProposer{env: &in.env, members: &in.members, live: &in.live, chosen: &in.chosen, voter: &voter{}, out: &in.out}
	sp.wantSlots(slotOp{tok: 7, set: setOfSlots([]slot.Slot{9}), to: nid(11)})
	ballot := in.lastSent().(*bus.SlotPrepare).Ballot
	promise := &bus.SlotPromise{Ballot: ballot, OK: true, Reg: bus.SlotReg{Ver: 1, Spans: in.chosen.slots.spans()}}
	sp.onSlotPromise(in.peer(2), promise)
	sp.onSlotPromise(in.peer(3), promise)

	accepted := &bus.SlotAccepted{Ballot: ballot, Ver: 2, OK: true}
	chosen, _ := sp.onSlotAccepted(in.peer(2), accepted)
	require.Nil(t, chosen, "one of three voters is no quorum")
	chosen, ops := sp.onSlotAccepted(in.peer(3), accepted)
	owner, _ := chosen.at(9)
	require.Equal(t, nid(11), owner)
	require.EqualValues(t, 1, in.chosen.slots.ver, "the caller stores the map")
	require.Empty(t, in.out.effects.Replies)

	sp.complete(ops)
	require.Equal(t, []AdminReply{{Tok: 7, Text: "OK"}}, in.out.effects.Replies)
}

func TestSlotAssignerAdmitsAnOwnedSlotOnlyWhileItIsAside(t *testing.T) {
	in := newComponentInputs()
	as := slotAssigner{env: &in.env, owners: &in.owners, out: &in.out}
	admits := func() bool {
		_, _, ok := as.admit(&Admin{Kind: AdminAddSlots, Slots: []slot.Slot{2}}, nil)
		return ok
	}
	set := setOfSlots([]slot.Slot{2})
	require.False(t, admits())
	as.unassign(&Admin{}, set)
	require.True(t, admits())
	as.unassign(&Admin{}, set)
	in.advance(asideFor)
	require.False(t, admits())
}

func TestRedirectorHoldsASlotUntilItsNewPrimaryKnowsTheMap(t *testing.T) {
	in := newComponentInputs()
	r := redirector{env: &in.env, members: &in.members, chosen: &in.chosen, marks: &migrationMarks{}, prop: &slotProposer{}, out: &in.out}
	old := in.chosen.slots
	in.chosen.slots.ver++
	in.chosen.slots.apply([]bus.SlotSpan{{Shard: nid(12), Slots: []uint16{1, 1}}, {Shard: nid(11), Slots: []uint16{3, 3}}})
	lost, sources := r.handOn(&old)
	require.True(t, lost)
	require.Equal(t, []*peer{in.peer(3)}, sources)

	require.Empty(t, r.tick())
	in.advance(in.env.retryEvery())
	require.Equal(t, []*peer{in.peer(2)}, r.tick())
	r.showGiving()
	require.True(t, r.shown.Hold.Has(1))

	in.peer(2).slotVer = in.chosen.slots.ver
	require.Empty(t, r.tick())
	r.showGiving()
	require.Nil(t, r.shown)
}

func TestFormerSavesAPromiseAndRefusesLowerBallots(t *testing.T) {
	in := newComponentInputs()
	in.chosen.voterVer = 0
	f := former{env: &in.env, members: &in.members, live: &in.live, chosen: &in.chosen, out: &in.out}
	refusal := func(founder byte, step bus.FormStep, round uint64) string {
		f.onForm(in.peer(founder), &bus.Form{Step: step, Founder: nid(founder), Ballot: round, Made: bus.Ballot{Round: round, By: nid(founder)}})
		return in.lastSent().(*bus.FormAck).Refuse
	}
	require.Empty(t, refusal(2, bus.FormAsk, 5))
	require.True(t, in.out.dirty["ask"])
	require.NotEmpty(t, refusal(3, bus.FormPropose, 4))
	require.Empty(t, refusal(2, bus.FormPropose, 5))
	require.True(t, in.out.dirty["form"])

	f.nodeRemoved(nid(3))
	require.NotNil(t, f.lock)
	f.nodeRemoved(nid(2))
	require.Nil(t, f.lock)
}

func TestVoterPlannerKeepsItsPlanUntilInvalidated(t *testing.T) {
	in := newComponentInputs()
	pl := in.planner()
	in.chosen.voterConfig = equalWeights([]bus.NodeID{nid(1)})
	require.Len(t, pl.plannedVoters().voters, 3)
	in.env.cfg.AutoVoters = false
	require.False(t, pl.votersSettled())
	pl.invalidate()
	require.True(t, pl.votersSettled())
}

func TestChangerReturnsTheNextVersionOnceAQuorumHasInstalledIt(t *testing.T) {
	in := newComponentInputs()
	c := changer{env: &in.env, members: &in.members, live: &in.live, chosen: &in.chosen, voter: &voter{}, out: &in.out}
	next := equalWeights([]bus.NodeID{nid(2), nid(3)})
	c.beginChange(1, in.chosen.voterConfig, next, "test")
	for _, i := range []byte{2, 3} {
		c.onFrozen(in.peer(i), &bus.Frozen{Ver: 1, Ballot: c.ballot, OK: true})
	}
	require.IsType(t, &bus.SetAccept{}, in.lastSent())
	for _, i := range []byte{2, 3} {
		c.onSetAccepted(in.peer(i), &bus.SetAccepted{Ver: 1, Ballot: c.ballot})
	}
	in.advance(in.env.tickEvery())
	c.endLeases()
	require.IsType(t, &bus.Install{}, in.lastSent())

	ver, _ := c.onInstalled(in.peer(2), &bus.Installed{Ver: 2})
	require.Zero(t, ver)
	ver, config := c.onInstalled(in.peer(3), &bus.Installed{Ver: 2})
	require.EqualValues(t, 2, ver)
	require.Equal(t, next, config)
}

func TestDeparturesWaitInOrderForAVoterChangeUntilTheirDeadline(t *testing.T) {
	in := newComponentInputs()
	ds := exitWaits{env: &in.env, members: &in.members, live: &in.live, chosen: &in.chosen, data: &localData{}, plan: in.planner(),
		change: &changeState{phase: changeFreezing}, out: &in.out}
	ds.add(&Admin{Kind: AdminForget, Tok: 1})
	ds.add(&Admin{Kind: AdminForget, Tok: 2, Grouped: true}) // by itself, it would not wait
	require.Nil(t, ds.ready())

	in.advance(voteHandoverWindow)
	require.NotNil(t, ds.ready())
	ds.confirm()
	require.Nil(t, ds.ready())

	in.advance(voteHandoverWindow)
	for ds.ready() != nil {
		ds.finish("")
	}
	require.Equal(t, []AdminReply{{Tok: 1, Text: "OK"}, {Tok: 2, Text: "OK"}}, in.out.effects.Replies)
}
