package core

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/slot"
)

// What redis-cli --cluster reshard does: one slot after the other, asked of one node. The
// voters promise once.
func TestOnePromiseForManyMoves(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	n.run(Second)
	clear(n.sent)
	to := n.nodes[1]
	for s := range uint16(50) {
		to.ok(Admin{Kind: AdminSetSlotNode, Slot: s, Node: to.id.String()})
	}
	assert.LessOrEqual(t, n.sent[bus.KindSlotPrepare], 2)
	n.run(Second)
	for _, x := range n.nodes {
		require.Equal(t, to.id, x.m.owners.of(49).row.ID)
		require.EqualValues(t, 51, x.m.slots.ver)
	}

	// Two that move slots in turn take the ballot from each other; nothing is lost.
	for s := range uint16(20) {
		x := n.nodes[1+s%2]
		x.ok(Admin{Kind: AdminSetSlotNode, Slot: 100 + s, Node: x.id.String()})
	}
	n.run(Second)
	for s := range uint16(20) {
		for _, x := range n.nodes {
			require.Equal(t, n.nodes[1+s%2].id, x.m.owners.of(100+s).row.ID)
		}
	}
}

// redis-cli tells source and every other primary as well, often before the news is there: that
// must not start a contest of ballots with the node that made the change. (39 ms a slot, most
// of it waiting for contests to end.)
func TestTellingEveryPrimaryIsNoContest(t *testing.T) {
	n := newNet(t, 3, 15*Second)
	n.create(3, 0)
	n.run(Second)
	n.delay = 20 * Millisecond // the client is quicker than the bus
	clear(n.sent)
	to := n.nodes[1]
	began := n.now
	for s := range uint16(20) {
		a := Admin{Kind: AdminSetSlotNode, Slot: s, Node: to.id.String()}
		to.ok(a)
		n.nodes[0].ok(a)
		n.nodes[2].ok(a)
	}
	assert.LessOrEqual(t, n.sent[bus.KindSlotPrepare], 2)
	assert.Less(t, n.now-began, 20*100*Millisecond)

	// If nobody has made it, whoever is asked does.
	n.nodes[0].ok(Admin{Kind: AdminSetSlotNode, Slot: 100, Node: to.id.String()})
	assert.Equal(t, to.id, n.nodes[0].m.owners.of(100).row.ID)
}

// What redis-cli --cluster fix does for slots that nobody has: each is given to a node drawn anew, in a transaction with
// BUMPEPOCH. That takes one decision a slot, which the voters accept without having to promise anything before. (It took
// four rounds of fsyncs: promise and accept for the map, and the same for a new epoch.)
func TestEachUncoveredSlotTakesOneRound(t *testing.T) {
	const slots = 40
	n := newNet(t, 4, 15*Second)
	n.create(4, 0)
	n.run(Second)
	for _, x := range n.nodes {
		for s := range slots {
			if x.m.owners.of(slot.Slot(s)) == x.m.me {
				x.ok(Admin{Kind: AdminDelSlots, Slots: slotsOf(s, s)})
			}
		}
	}
	n.run(2 * Second)
	clear(n.sent)
	saved := map[*tnode]int{}
	for _, x := range n.nodes {
		saved[x] = x.fsyncs
	}
	began := n.now
	for s := range slots {
		x := n.nodes[(s*7+s/3)%4]
		x.ok(Admin{Kind: AdminAddSlots, Slots: slotsOf(s, s), Grouped: true})
		require.Equal(t, x.m.me, x.m.owners.of(slot.Slot(s)))
		x.admin(Admin{Kind: AdminBumpEpoch, Grouped: true})
	}
	took := n.now - began
	assert.LessOrEqual(t, n.sent[bus.KindSlotPrepare], 2*3, "two nodes may have had to prepare a ballot")
	assert.LessOrEqual(t, n.sent[bus.KindVoteReq], 4*3, "a new epoch for each node")
	assert.Less(t, took, 6*slots*Millisecond, "question, answer, proposal, acceptance")
	for _, x := range n.nodes {
		assert.LessOrEqual(t, x.fsyncs-saved[x], slots+4*4, n.name(x.id))
	}
}

// The right to propose under a ballot is in one place: whoever has handed it on does not use it, and an answer that comes twice, or to
// a question that was given up, gives nothing.
func TestBallotIsHandedOnOnce(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	n.run(Second)
	a, b, c := n.nodes[0], n.nodes[1], n.nodes[2]
	move := func(x *tnode, s slot.Slot) {
		t.Helper()
		x.ok(Admin{Kind: AdminMoveSlots, Slots: slotsOf(int(s), int(s)), Node: x.id.String()})
		n.run(20 * Millisecond)
	}
	move(b, 1)
	require.True(t, b.m.prop.held)
	ballot := b.m.prop.ballot
	move(a, 10000)
	require.Equal(t, ballot, a.m.prop.ballot)
	require.True(t, a.m.prop.held)
	require.False(t, b.m.prop.held)

	answer := &bus.SlotTurn{Tok: a.m.prop.tok, Ballot: ballot, Ver: a.m.slots.ver}
	move(c, 2)
	require.Equal(t, ballot, c.m.prop.ballot)
	a.step(Input{Kind: InMsg, From: b.id, Msg: &bus.Msg{Header: b.m.header(b.m.voterVer), Body: answer}})
	assert.False(t, a.m.prop.held, "the network repeats itself")

	// Who has it does not answer: a greater one is prepared, and the old one is worth nothing.
	c.paused = true
	move(b, 3)
	assert.True(t, ballot.Less(b.m.prop.ballot))
	c.paused = false
	for _, f := range c.held {
		f()
	}
	n.run(Second)
	move(c, 4)
	for _, x := range n.nodes {
		for s, owner := range []*tnode{nil, b, c, b, c} {
			if owner != nil {
				assert.Equal(t, owner.id, x.m.owners.of(slot.Slot(s)).row.ID, "slot %d at %s", s, n.name(x.id))
			}
		}
		assert.Equal(t, a.id, x.m.owners.of(10000).row.ID)
	}
}

// A change that was answered survives the power failure of everyone, though the news of it was
// nowhere on disk: the voters have it and read it back, and until then nobody gets a lease under
// which it would serve what it has given away.
func TestMovesSurvivePowerFailure(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	n.run(2 * Second)
	for _, x := range n.nodes {
		x.local.Empty, x.local.Keys = false, 1
	}
	to := n.nodes[1]
	to.ok(Admin{Kind: AdminSetSlotNode, Slot: 5, Node: to.id.String()})
	for _, x := range n.nodes {
		x.powerFails()
	}
	for _, x := range n.nodes {
		x.start(true)
		require.EqualValues(t, 1, x.m.slots.ver, "the news is lost")
	}
	n.check = func(x *tnode) {
		require.False(t, x != to && x.serves() && x.view.Nodes[x.view.Me].Owns(5), "%s serves a slot that it gave away", n.name(x.id))
	}
	took := n.until(5*Second, "served by its new owner", func() bool { return n.server(5) == to })
	assert.Less(t, took, 2*Second)
	for _, x := range n.nodes {
		require.EqualValues(t, 2, x.m.slots.ver)
	}
}

// The voters have accepted a map and nobody else knows, because who proposed it is dead: they find out by themselves before
// the dead node's replica can serve what it has given away.
func TestMapIsNotForsaken(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(Second)
	from, heir, to := n.nodes[0], n.nodes[3], n.nodes[1]
	from.ok(Admin{Kind: AdminSetSlotNode, Slot: 1, Node: to.id.String()}) // from now on it proposes without a prepare
	n.run(Second)
	n.delay = 20 * Millisecond
	from.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminMoveSlots, Node: to.id.String(), Slots: slotsOf(7, 7)}})
	n.run(30 * Millisecond)
	from.kill()
	require.Less(t, to.m.slots.ver, to.m.voter.slots.Ver)
	n.check = func(x *tnode) {
		require.False(t, x == heir && x.serves() && x.view.Nodes[x.view.Me].Owns(7), "its writes would go with the slot")
	}
	n.until(10*Second, "a new primary, and a new owner", func() bool { return n.server(8) == heir && n.server(7) == to })
}

// So it is when the dead node, no voter, is started again at once, and would be served by again after T/4; and when
// the voters take longer to find out than that.
func TestMapIsFoundBeforeTheNextLife(t *testing.T) {
	for _, delay := range []Mono{5 * Millisecond, 150 * Millisecond} {
		t.Run(fmt.Sprint(delay/Millisecond, " ms"), func(t *testing.T) {
			n := newNet(t, 8, 2*Second)
			n.create(4, 1)
			from, heir, to := n.nodes[0], n.nodes[4], n.nodes[1]
			n.votersWithout(from)
			from.ok(Admin{Kind: AdminSetSlotNode, Slot: 1, Node: to.id.String()}) // from now on it proposes without a prepare
			n.run(3 * Second)
			n.delay = delay
			n.run(Second)
			from.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminMoveSlots, Node: to.id.String(), Slots: slotsOf(7, 7)}})
			n.run(delay + Millisecond)
			from.kill()
			require.Less(t, to.m.slots.ver, to.m.voter.slots.Ver)
			n.delay = 5 * Millisecond
			from.start(true)
			n.delay = delay
			n.check = func(x *tnode) {
				require.False(t, (x == heir || x == from) && x.serves() && x.view.Nodes[x.view.Me].Owns(7), "its writes would go with the slot")
			}
			n.until(10*Second, "served again, and a new owner", func() bool { return n.server(8) != nil && n.server(7) == to })
		})
	}
}

// However long the voters take to find out: who has accepted a map by which a shard loses slots, and does not know
// whether it is decided, helps nobody to begin to serve that shard. Who serves it already goes on.
func TestNobodyBeginsToServeWhatMayHaveLeft(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(Second)
	from, heir, voter := n.nodes[0], n.nodes[3], n.nodes[1]
	shard := from.m.me.row.Shard
	answer := func(x *tnode, life uint64, body bus.Body) bus.Kind {
		h := x.m.header(x.m.voterVer)
		h.Boot = life
		for _, e := range voter.m.Step(n.now, Input{Kind: InMsg, From: x.id, Msg: &bus.Msg{Header: h, Body: body}}).Send {
			if k := e.Msg.Kind(); e.To == x.id && (k == bus.KindVoteAck || k == bus.KindVoteWait || k == bus.KindLeaseAck) {
				return k
			}
		}
		return 0
	}
	lease := &bus.LeaseReq{Shard: shard, Epoch: from.m.rec(shard).Epoch, TSend: int64(n.now)}
	vote := &bus.VoteReq{Shard: shard, Epoch: 50, Cand: heir.m.member(), Stat: voter.m.members.find(heir.id).stat, Surveyed: true}
	known := voter.m.slots
	next := known
	next.ver++
	next.apply([]bus.SlotSpan{{Shard: voter.m.me.row.Shard, Slots: []uint16{7, 7}}})
	voter.m.voter.slots.Ver, voter.m.voter.slots.Spans, voter.m.voter.slotsAt = next.ver, next.spans(), n.now

	require.Equal(t, bus.KindLeaseAck, answer(from, from.m.life, lease))
	r := voter.m.voter.register(shard)
	r.leaseUntil = 0
	require.Zero(t, answer(from, from.m.life+1, lease))
	require.Equal(t, bus.KindVoteWait, answer(heir, heir.m.life, vote))
	voter.m.slots = next
	require.Equal(t, bus.KindVoteAck, answer(heir, heir.m.life, vote))
	require.Equal(t, bus.KindLeaseAck, answer(from, from.m.life+1, &bus.LeaseReq{Shard: shard, Epoch: 50, TSend: int64(n.now)}))
}

// All voters notice an abandoned map at the same time. Those that lose the race must not repeat their reads.
func TestVotersStopReadingOnceTheMapIsChosen(t *testing.T) {
	n := newNet(t, 9, 2*Second)
	n.create(3, 2)
	n.run(Second)
	n.delay = 50 * Millisecond
	next := n.nodes[0].m.slots
	next.ver++
	for _, x := range n.nodes {
		x.m.voter.slots.Ver, x.m.voter.slots.Spans, x.m.voter.slotsAt = next.ver, next.spans(), n.now
	}
	n.until(10*Second, "the map is chosen", func() bool {
		return !slices.ContainsFunc(n.nodes, func(x *tnode) bool { return x.m.slots.ver < next.ver })
	})
	prepares := n.sent[bus.KindSlotPrepare]
	n.run(10 * Second)
	require.Equal(t, prepares, n.sent[bus.KindSlotPrepare])
}

// Under one ballot a voter never goes back to an older version, and the merge of a new voter set
// takes the newest.
func TestMapsUnderOneBallotAreOrdered(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	n.run(Second)
	x, by := n.nodes[0], n.nodes[1]
	ballot := bus.Ballot{Round: 1 << 50, By: by.id}
	offer := func(ver uint64, first uint16) {
		x.step(Input{Kind: InMsg, From: by.id, Msg: &bus.Msg{Header: by.m.header(by.m.voterVer), Body: &bus.SlotAccept{Ballot: ballot, Ver: ver,
			Spans: []bus.SlotSpan{{Shard: by.m.me.row.Shard, Slots: []uint16{first, first}}}}}})
	}
	offer(7, 7)
	offer(8, 8)
	offer(7, 7) // the network repeats itself
	assert.EqualValues(t, 8, x.m.voter.slots.Ver)
	assert.EqualValues(t, 8, x.m.voter.slots.Spans[0].Slots[0])

	old, new := bus.SlotReg{Accepted: ballot, Ver: 7}, bus.SlotReg{Accepted: ballot, Ver: 8}
	assert.True(t, olderMap(&old, &new))
	assert.False(t, olderMap(&new, &old))
	greater := bus.SlotReg{Accepted: bus.Ballot{Round: 1<<50 + 1}, Ver: 7}
	assert.True(t, olderMap(&new, &greater), "the ballot comes first")
}

// A node that starts anew must not use a ballot of its earlier life.
func TestBallotsAreOfOneLife(t *testing.T) {
	n := newNet(t, 4, 2*Second)
	n.create(3, 0)
	x := n.nodes[3] // no voter: it remembers nothing of ballots
	x.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
	n.until(10*Second, "joined", func() bool { return x.m.formed() && x.m.slots.ver > 0 })
	move := func(s slot.Slot) bus.Ballot {
		x.ok(Admin{Kind: AdminSetSlotNode, Slot: s, Node: n.nodes[2].id.String()})
		return x.m.prop.ballot
	}
	first := move(0)
	x.kill()
	x.start(false)
	n.until(10*Second, "back", func() bool { return x.m.formed() && len(x.links) > 0 })
	assert.True(t, first.Less(move(1)))
}

// A new shard that restarts between its first slot and its first record asks for the record still.
// (Found by the simulator, seed 40922.)
func TestNewShardRestarts(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	x := n.addNode()
	x.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: n.nodes[0].cfg.Port, CPort: n.nodes[0].cfg.CPort})
	n.until(10*Second, "known", func() bool { return len(n.nodes[0].view.Nodes) == 4 && x.m.formed() && x.m.slots.ver == 1 })
	n.run(Second)
	n.isolate(3, true) // its request for the first record goes nowhere
	n.nodes[0].ok(Admin{Kind: AdminSetSlotNode, Slot: 7, Node: x.id.String()})
	n.nodes[0].step(Input{Kind: InTick})
	x.m.learnSlots(n.nodes[0].m.slots)
	x.perform(x.m.finish())
	x.kill()
	n.isolate(3, false)
	x.start(true)
	n.until(10*Second, "the new shard serves", func() bool { return n.server(7) == x })
}

// Who missed the news of the first map finds it at the voters, and what was claimed before is equal to it: no change, and
// yet all of it is told. (Found by the simulator, TestFormation seed 91.)
func TestFirstMapIsToldWhole(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	m := n.nodes[1].m
	first := m.slots
	m.slots.ver, m.effects = 0, Effects{}
	m.tellSlots(&first)
	told := m.effects.Send[0].Msg.Body.(*bus.SlotMap)
	heard := mapOf(told.Ver, told.Spans)
	assert.Empty(t, heard.diff(&first))
}

// Who follows when a shard has lost its last slot is a matter of each node's own cluster-allow-replica-migration.
func TestEmptyPrimaryIsLeftByWhoMay(t *testing.T) {
	for _, c := range []struct{ primary, replica, primaryGoes, replicaGoes bool }{
		{true, true, true, true},
		{true, false, true, true}, // behind its primary
		{false, true, false, true},
		{false, false, false, false},
	} {
		t.Run(fmt.Sprint(c.primary, c.replica), func(t *testing.T) {
			n := newNet(t, 6, 2*Second)
			n.create(3, 1)
			n.run(Second)
			to, primary := n.nodes[0], n.nodes[2]
			replica := n.nodes[5]
			require.Equal(t, primary.id, replica.m.myPrimary())
			for x, may := range map[*tnode]bool{primary: c.primary, replica: c.replica} {
				x.cfg.ReplicaMigration = may
				x.step(Input{Kind: InReconfig, Config: &x.cfg})
			}
			primary.ok(Admin{Kind: AdminMoveSlots, Node: to.id.String(), Slots: slotsOf(10923, 16383)})
			n.run(3 * Second)
			of := map[bool]bus.NodeID{true: to.id}
			assert.Equal(t, of[c.primaryGoes], primary.m.me.row.Primary)
			of[false] = primary.id
			assert.Equal(t, of[c.replicaGoes], replica.m.me.row.Primary)
			for _, x := range n.nodes {
				assert.Equal(t, replica.m.me.row.Primary, x.m.members.find(replica.id).row.Primary, "as %s sees it", n.name(x.id))
			}
		})
	}
}

// So it is before there are voters.
func TestEmptyPrimaryIsLeftBeforeThereAreVoters(t *testing.T) {
	for _, may := range []bool{true, false} {
		n := newNet(t, 3, 2*Second)
		to, primary, replica := n.nodes[0], n.nodes[1], n.nodes[2]
		for _, x := range n.nodes {
			x.cfg.AutoVoters, x.cfg.ReplicaMigration = false, x == replica && may
			x.step(Input{Kind: InReconfig, Config: &x.cfg})
		}
		to.ok(Admin{Kind: AdminAddSlots, Slots: slotsOf(0, 16382)})
		primary.ok(Admin{Kind: AdminAddSlots, Slots: slotsOf(16383, 16383)})
		for _, x := range n.nodes[1:] {
			x.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
		}
		n.run(2 * Second)
		replica.ok(Admin{Kind: AdminReplicate, Node: primary.id.String()})
		n.run(2 * Second)
		for _, x := range n.nodes[:2] {
			x.ok(Admin{Kind: AdminSetSlotNode, Slot: 16383, Node: to.id.String()})
		}
		n.run(2 * Second)
		assert.Zero(t, primary.m.voterVer)
		assert.Zero(t, primary.m.me.row.Primary)
		assert.Equal(t, map[bool]bus.NodeID{true: to.id, false: primary.id}[may], replica.m.me.row.Primary)
	}
}

func TestOldBackoffDoesNotFailASlotCommand(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	n.run(Second)
	to := n.nodes[1]
	to.m.prop.retryAt = to.m.now + 32*to.m.t() // the longest pause of slotRetry
	to.ok(Admin{Kind: AdminSetSlotNode, Slot: 0, Node: to.id.String()})
	require.Equal(t, to.id, to.m.owners.of(0).row.ID)
}
