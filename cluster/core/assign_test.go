package core

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// take is how redis-cli --cluster fix makes x the owner of a slot that others may have.
func (x *tnode) take(s slot.Slot) {
	x.n.t.Helper()
	x.ok(Admin{Kind: AdminDelSlots, Slots: slotsOf(int(s), int(s)), Grouped: true})
	x.ok(Admin{Kind: AdminAddSlots, Slots: slotsOf(int(s), int(s)), Grouped: true})
	x.ok(Admin{Kind: AdminBumpEpoch, Grouped: true})
}

// giveUp is what it then has the others do that have keys of the slot.
func (x *tnode) giveUp(s slot.Slot, to *tnode) {
	x.n.t.Helper()
	x.ok(Admin{Kind: AdminDelSlots, Slots: slotsOf(int(s), int(s))})
	x.ok(Admin{Kind: AdminSetSlotNode, Slot: s, Node: to.id.String(), SlotKeys: 1})
	x.ok(Admin{Kind: AdminSetSlotImporting, Slot: s, Node: to.id.String()})
	x.ok(Admin{Kind: AdminSetSlotStable, Slot: s})
}

// A slot that is fixed has an owner all the time, whoever is chosen and however slow the news are.
func TestFixedSlotIsNeverWithoutOwner(t *testing.T) {
	for _, delay := range []Mono{Millisecond, 50 * Millisecond} {
		n := newNet(t, 3, 2*Second)
		n.create(3, 0)
		n.run(Second)
		n.delay = delay
		n.check = func(x *tnode) {
			_, owned := x.m.slots.at(609)
			require.True(t, owned, "%s: slot map version %d", n.name(x.id), x.m.slots.ver)
		}
		a, b := n.nodes[0], n.nodes[1]
		for _, owner := range []*tnode{a, b, b, a} {
			other := a
			if owner == a {
				other = b
			}
			owner.take(609)
			other.giveUp(609, owner)
			for _, x := range n.nodes {
				x.ok(Admin{Kind: AdminSetSlotNode, Slot: 609, Node: owner.id.String()})
			}
			n.run(2 * Second)
			for _, x := range n.nodes {
				assert.Equal(t, owner.id, x.m.owners.of(609).row.ID)
				assert.Empty(t, x.view.OpenSlots)
			}
		}
	}
}

// Before there are voters the greater epoch wins, and whoever takes a slot has it at once.
func TestSlotIsTakenBeforeThereAreVoters(t *testing.T) {
	n := newNet(t, 2, 2*Second)
	for i, x := range n.nodes {
		x.cfg.AutoVoters = false
		x.step(Input{Kind: InReconfig, Config: &x.cfg})
		x.ok(Admin{Kind: AdminAddSlots, Slots: slotsOf(i*8192, i*8192+8191)})
	}
	a, b := n.nodes[0], n.nodes[1]
	b.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
	n.run(2 * Second)
	for _, round := range []struct{ owner, other *tnode }{{b, a}, {a, b}, {a, b}} {
		round.owner.take(609)
		round.other.giveUp(609, round.owner)
		n.run(2 * Second)
		for _, x := range n.nodes {
			require.Equal(t, topology.StateOK, x.view.State, x.view.Reason)
			assert.Equal(t, round.owner.id, x.m.owners.of(609).row.ID)
		}
	}
	// The target of a move has taken the slot, and its source has not heard of it.
	n.isolate(0, true)
	b.ok(Admin{Kind: AdminSetSlotNode, Slot: 609, Node: b.id.String()})
	b.take(609)
	n.isolate(0, false)
	n.run(2 * Second)
	assert.Equal(t, b.id, a.m.owners.of(609).row.ID)
}

// DELSLOTS means the slots of the node that is asked. Those of others stay where they are, and are free to take for a moment.
func TestDelSlotsOfOthers(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	n.run(Second)
	a, b := n.nodes[0], n.nodes[1]
	busy := "ERR Slot 7 is already busy"
	one := slotsOf(7, 7)
	owner := func(s slot.Slot) string { // as node 0 sees it
		if p := a.m.owners.of(s); p != nil {
			return n.name(p.row.ID)
		}
		return ""
	}
	assert.Equal(t, busy, b.admin(Admin{Kind: AdminAddSlots, Slots: one}).Err)
	b.ok(Admin{Kind: AdminDelSlots, Slots: one})
	n.run(2 * asideFor)
	assert.Equal(t, busy, b.admin(Admin{Kind: AdminAddSlots, Slots: one}).Err)
	assert.Equal(t, "n0", owner(7))

	// In a transaction a node's own slots are given up a little later, if they are not taken back.
	a.ok(Admin{Kind: AdminDelSlots, Slots: slotsOf(7, 8), Grouped: true})
	assert.Equal(t, "n0", owner(7))
	a.ok(Admin{Kind: AdminAddSlots, Slots: one, Grouped: true})
	n.run(Second)
	assert.Equal(t, "n0", owner(7))
	assert.Equal(t, "", owner(8))

	// The news that a slot has gone has not come: it is not taken from its new owner.
	n.delay = 100 * Millisecond
	b.ok(Admin{Kind: AdminSetSlotNode, Slot: 9, Node: b.id.String()})
	require.Equal(t, "n0", owner(9))
	a.ok(Admin{Kind: AdminDelSlots, Slots: slotsOf(9, 9)})
	n.run(Second)
	assert.Equal(t, "n1", owner(9))

	// Who has died has nothing to say.
	n.delay = Millisecond
	a.kill()
	n.until(10*Second, "failed", func() bool { return b.m.members.find(a.id).failed() })
	b.ok(Admin{Kind: AdminDelSlots, Slots: one})
	_, owned := b.m.slots.at(7)
	assert.False(t, owned)
}

// A node that has just joined can take keys as soon as it has said that it imports a slot.
func TestImportingIsAnsweredWhenKeysCanCome(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	x := n.addNode()
	x.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
	n.until(5*Second, "of the cluster", func() bool { return x.view.State == topology.StateOK })
	x.ok(Admin{Kind: AdminSetSlotImporting, Slot: 5, Node: n.nodes[0].id.String()})
	assert.True(t, x.view.Serving, x.view.NotServing)
	assert.NotZero(t, x.view.VoterVer)
	assert.Greater(t, x.lease, n.now)

	// When nobody decides, the answer comes all the same: the slot is marked.
	y := n.addNode()
	y.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
	n.until(5*Second, "of the cluster", func() bool { return y.view.VoterVer > 0 })
	n.isolate(y.i, true)
	y.ok(Admin{Kind: AdminSetSlotImporting, Slot: 6, Node: n.nodes[0].id.String()})
	assert.False(t, y.view.Serving)
	assert.Len(t, y.view.OpenSlots, 1)

	// Who asks later waits as long: the first one's time is not his.
	ask := func(s slot.Slot) uint64 {
		tok++
		y.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminSetSlotImporting, Slot: s, Node: n.nodes[0].id.String(), Tok: tok}})
		return tok
	}
	first := ask(7)
	n.run(slotOpWindow - Second)
	second := ask(8)
	n.run(2 * Second)
	assert.Contains(t, y.replies, first)
	assert.NotContains(t, y.replies, second)
	n.run(slotOpWindow)
	assert.Contains(t, y.replies, second)
}

// A slot goes elsewhere while some of its keys have not been moved yet, as redis-cli --cluster fix has it: it moves them afterwards.
// They stay until then. A slot that comes back, or that the operator closes, has no such keys any more.
func TestKeysLeftByAHalfMovedSlotStay(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	n.run(Second)
	a, b := n.nodes[0], n.nodes[1]
	migrate := func(s slot.Slot) {
		b.ok(Admin{Kind: AdminSetSlotImporting, Slot: s, Node: a.id.String()})
		a.ok(Admin{Kind: AdminSetSlotMigrating, Slot: s, Node: b.id.String()})
	}
	take := func(x *tnode, s slot.Slot) {
		x.ok(Admin{Kind: AdminSetSlotNode, Slot: s, Node: x.id.String(), SlotKeys: 1})
		n.run(Second)
		require.Empty(t, a.view.OpenSlots)
	}
	for s := range slot.Slot(3) {
		migrate(s)
		take(b, s)
	}
	take(b, 3) // nobody had marked it
	a.ok(Admin{Kind: AdminSetSlotStable, Slot: 1})
	take(a, 2)
	take(b, 2)
	a.ok(Admin{Kind: AdminStray, Slots: slotsOf(0, 3)})
	require.Equal(t, []topology.Open{{Slot: 0, Importing: true, Peer: b.id}}, a.view.OpenSlots)
	a.ok(Admin{Kind: AdminSetSlotStable, Slot: 0})
	a.ok(Admin{Kind: AdminStray, Slots: slotsOf(0, 3)})
	require.Empty(t, a.view.OpenSlots)
}

// A node that has met a formed cluster, but has no voter set yet, must not answer with a claim that the slot map then replaces.
func TestSlotsOfAForgottenOwnerGoToANodeThatIsStillJoining(t *testing.T) {
	for _, kind := range []AdminKind{AdminAddSlots, AdminSetSlotNode} {
		for _, restart := range []bool{false, true} {
			n := newNet(t, 3, 2*Second)
			n.create(3, 0)
			n.nodes[0].kill()
			for _, x := range n.nodes[1:] {
				x.ok(Admin{Kind: AdminForget, Node: n.nodes[0].id.String()})
			}
			n.run(2 * Second)
			n.delay = 20 * Millisecond
			x := n.addNode()
			x.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: n.nodes[1].cfg.Port, CPort: n.nodes[1].cfg.CPort})
			for !x.m.joining {
				n.run(Millisecond)
			}
			if restart {
				x.kill()
				x.start(true)
			}
			require.False(t, x.m.formed())
			x.ok(Admin{Kind: kind, Slots: slotsOf(7, 7), Slot: 7, Node: x.id.String()})
			n.run(2 * Second)
			for _, y := range n.nodes[1:] {
				owner := y.m.owners.of(7)
				require.NotNil(t, owner, "command %d, restart %v", kind, restart)
				assert.Equal(t, x.id, owner.row.ID)
			}
		}
	}
}

// Above the mesh limit, changed rows reach the owner table after a pause. A view that is published sooner must not cancel that.
func TestEarlyViewShowsTheClaimsOfChangedRows(t *testing.T) {
	n := newNet(t, 2, 2*Second)
	a, b := n.nodes[0], n.nodes[1]
	b.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: a.cfg.Port, CPort: a.cfg.CPort})
	a.cfg.MeshLimit = 1
	a.step(Input{Kind: InReconfig, Config: &a.cfg})
	n.run(Second)
	b.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminAddSlots, Slots: slotsOf(0, 9)}})
	for a.m.viewSoon == 0 {
		n.run(Millisecond)
	}
	a.step(Input{Kind: InReconfig, Config: &a.cfg})
	n.run(Second)
	assert.Equal(t, 10, a.view.Assigned)
}
