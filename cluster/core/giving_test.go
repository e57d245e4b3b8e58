package core

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// walk is where a call on an absent key of s ends that a client begins at x, following what cluster/agent's
// router makes of the views: the nodes on its way, and at the end "serves" or "waits".
func (n *net) walk(x *tnode, s slot.Slot) string {
	way := ""
	for asking, hops := false, 0; hops < 6; hops++ {
		v := x.view
		way += n.name(x.id) + " "
		o, owned := v.OwnerOf(s)
		open, marked := v.OpenSlot(s)
		switch {
		case !owned:
			return way + "unbound"
		case o == v.Me && marked && !open.Importing:
			asking, x = true, n.byID(open.Peer)
		case o == v.Me, marked && open.Importing && asking:
			return way + "serves"
		case v.Giving != nil && v.Giving.Hold.Has(s):
			return way + "waits"
		default:
			asking, x = v.Giving != nil && v.Giving.Ask.Has(s), n.byID(v.Nodes[o].ID)
		}
	}
	return way + "circles"
}

func (n *net) mark(s slot.Slot, from, to *tnode) {
	to.ok(Admin{Kind: AdminSetSlotImporting, Slot: s, Node: from.id.String()})
	from.ok(Admin{Kind: AdminSetSlotMigrating, Slot: s, Node: to.id.String()})
}

// While slots change hands no client is sent to and fro, whoever has the change decided and whatever
// is lost on the way; and as soon as the new owner is known to know, it is named by MOVED.
func TestNobodyCirclesWhileSlotsMove(t *testing.T) {
	for _, c := range []struct {
		name   string
		by     int // who is told to move the slots from node 0 to node 1
		marked bool
		loss   uint64
	}{
		{"at the source", 0, true, 0},
		{"at the target", 1, true, 0},
		{"elsewhere", 2, true, 0},
		{"at the source, slots that are not marked", 0, false, 0},
		{"elsewhere, slots that are not marked", 2, false, 0},
		{"at the source, half of the messages lost", 0, true, 50},
		{"elsewhere, half of the messages lost", 2, true, 50},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNet(t, 3, 5*Second)
			n.create(3, 0)
			n.run(Second)
			from, to := n.nodes[0], n.nodes[1]
			first, waited := slot.Slot(0), false
			for round := range 10 {
				moved := slotsOf(int(first), int(first)+3)
				first += 4
				if c.marked {
					for _, s := range moved {
						n.mark(s, from, to)
					}
				}
				n.delay = 20 * Millisecond
				n.noise, n.loss, n.jitter = &rng{uint64(round)}, c.loss, 10*Millisecond
				seen := map[string]bool{}
				n.check = func(*tnode) {
					for _, x := range n.nodes {
						way := n.walk(x, moved[2])
						require.NotContains(t, way, "circles")
						seen[way[strings.LastIndex(way, " ")+1:]] = true
					}
				}
				n.nodes[c.by].ok(Admin{Kind: AdminMoveSlots, Node: to.id.String(), Slots: moved})
				n.until(5*Second+Mono(c.loss)*Second/2, "all send to the new owner by MOVED", func() bool {
					for _, x := range n.nodes {
						if o, ok := x.view.OwnerOf(moved[0]); !ok || x.view.Nodes[o].ID != to.id || x.view.Giving != nil {
							return false
						}
					}
					return true
				})
				waited = waited || seen["waits"] // not when the target hears of the map first
				n.check, n.noise, n.delay = nil, nil, Millisecond
				n.run(Second)
			}
			assert.Equal(t, !c.marked, waited, "only what is not being imported waits")
		})
	}
}

// A source that was drained and replicates the new owner from now on is still who the new owner sends to.
func TestDrainedSourceDoesNotCircle(t *testing.T) {
	n := newNet(t, 4, 5*Second)
	n.create(3, 0)
	x := n.nodes[3]
	x.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: n.nodes[0].cfg.Port, CPort: n.nodes[0].cfg.CPort})
	n.until(10*Second, "known", func() bool { return n.agree(4, 4) })
	to := n.nodes[0]
	n.mark(16383, n.nodes[2], x)
	n.nodes[2].ok(Admin{Kind: AdminMoveSlots, Node: x.id.String(), Slots: slotsOf(16383, 16383)})
	n.until(10*Second, "a shard of one slot", func() bool { return n.server(16383) == x && n.agree(4, 4) })
	n.run(Second)
	n.mark(16383, x, to)
	n.delay = 20 * Millisecond
	n.check = func(*tnode) {
		for _, y := range n.nodes {
			require.NotContains(t, n.walk(y, 16383), "circles")
		}
	}
	x.ok(Admin{Kind: AdminMoveSlots, Node: to.id.String(), Slots: slotsOf(16383, 16383)})
	require.Equal(t, topology.RoleReplica, x.view.Role)
	n.until(5*Second, "known to all", func() bool { return n.agree(4, 4) && x.view.Giving == nil })
}

// A new owner that cannot be heard, or of which nothing is known, is waited for only so long.
func TestGivingEnds(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	n.run(Second)
	from, to := n.nodes[0], n.nodes[1]
	n.mark(7, from, to)
	n.isolate(1, true)
	from.ok(Admin{Kind: AdminMoveSlots, Node: to.id.String(), Slots: slotsOf(7, 7)})
	require.True(t, from.view.Giving.Has(7))
	took := n.until(10*Second, "MOVED all the same", func() bool { return from.view.Giving == nil })
	assert.InDelta(t, float64(from.m.redirects.giveFor()/Millisecond), float64(took/Millisecond), 200)

	n.isolate(1, false)
	n.until(10*Second, "one map", func() bool { return n.agree(3, 3) })
	n.mark(8, from, to)
	n.delay = 20 * Millisecond
	from.ok(Admin{Kind: AdminMoveSlots, Node: to.id.String(), Slots: slotsOf(8, 8)})
	require.True(t, from.view.Giving.Has(8))
	n.nodes[2].ok(Admin{Kind: AdminMoveSlots, Node: from.id.String(), Slots: slotsOf(8, 8)})
	n.run(100 * Millisecond)
	require.False(t, from.view.Giving.Has(8), "it is mine again")
}

// What a proposer says early may overtake the map that it has just heard of, so it proves nothing.
func TestEarlyMessagesDoNotTellWhatIsPublished(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	n.run(Second)
	x, to := n.nodes[0], n.nodes[1]
	for _, c := range []struct {
		body bus.Body
		want uint64
	}{
		{&bus.SlotPrepare{Ballot: bus.Ballot{Round: 1 << 40, By: to.id}}, 1},
		{&bus.SlotAccept{Ballot: bus.Ballot{Round: 1, By: to.id}, Ver: 9}, 1},
		{&bus.Ping{Reply: true}, 9},
	} {
		h := to.m.header(to.m.voterVer)
		h.SlotVer = 9
		x.step(Input{Kind: InMsg, From: to.id, Msg: &bus.Msg{Header: h, Body: c.body}})
		assert.Equal(t, c.want, x.m.members.find(to.id).slotVer, fmt.Sprintf("%T", c.body))
	}
}

// From the count of its keys on nobody is served in a slot that is about to be given away without a mark: a key
// written then would go with it. That ends when the voters have decided, and also when they never had the change.
func TestNobodyWritesToWhatIsBeingGiven(t *testing.T) {
	for _, c := range []struct {
		name  string
		admin Admin
	}{
		{"MOVESLOTSRANGE", Admin{Kind: AdminMoveSlots, Slots: slotsOf(7, 9)}},
		{"SETSLOT NODE", Admin{Kind: AdminSetSlotNode, Slot: 7}},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNet(t, 3, 2*Second)
			n.create(3, 0)
			n.run(Second)
			from, to := n.nodes[0], n.nodes[1]
			c.admin.Node, c.admin.Tok = to.id.String(), 1<<40
			mine := func(x *tnode) bool { o, _ := x.view.OwnerOf(7); return x.view.Nodes[o].ID == x.id }
			n.delay = 20 * Millisecond
			n.check = func(x *tnode) {
				_, answered := from.replies[1<<40]
				require.False(t, x == from && !answered && mine(x) && !x.view.Giving.Has(7), "it may get a key, and then another owner")
			}
			from.step(Input{Kind: InAdmin, Admin: &c.admin})
			require.True(t, mine(from), "nothing is decided yet")
			n.until(5*Second, "given", func() bool { return mine(to) && from.view.Giving == nil })
		})
	}
}

// A change that was given up may lie accepted with a voter, and whoever changes the map next would find it and have
// it decided. So the slot is held until that cannot happen any more.
func TestGivenUpChangeIsDeadBeforeTheSlotIsServed(t *testing.T) {
	for _, accepted := range []bool{false, true} {
		t.Run(fmt.Sprint("accepted by a voter: ", accepted), func(t *testing.T) {
			n := newNet(t, 3, 2*Second)
			n.create(3, 0)
			from, to, third := n.nodes[0], n.nodes[1], n.nodes[2]
			from.ok(Admin{Kind: AdminSetSlotNode, Slot: 1, Node: to.id.String()}) // from now on from proposes without a prepare
			n.run(Second)
			from.m.prop.held = accepted // without a ballot it does not get beyond asking for promises
			n.isolate(0, true)
			r := from.admin(Admin{Kind: AdminMoveSlots, Node: to.id.String(), Slots: slotsOf(7, 7)})
			require.Contains(t, r.Err, "lost its lease")
			require.Equal(t, accepted, from.m.voter.slots.Ver > from.m.slots.ver)
			require.Equal(t, accepted, from.view.Giving.Has(7))
			require.False(t, from.serves(), "it has no lease by now")
			n.check = func(*tnode) {
				require.False(t, from.serves() && !from.view.Giving.Has(7) && from.m.voter.slots.Ver > from.m.slots.ver, "served too early")
			}
			n.isolate(0, false)
			n.until(5*Second, "served again by one of them", func() bool {
				x := n.server(7)
				return x != nil && x.view.Giving == nil && n.agree(3, 3)
			})
			was := n.server(7)
			n.check = nil
			third.ok(Admin{Kind: AdminSetSlotNode, Slot: 16383, Node: to.id.String()}) // finds what is left of it
			n.run(Second)
			require.Equal(t, was, n.server(7))
		})
	}
}

// An heir knows of no slots that are held, so a handover waits for the voters' decision, and none are given away
// while it is under way.
func TestHandoverWaitsForWhatIsBeingGiven(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	from, heir, to := n.nodes[0], n.nodes[3], n.nodes[1]
	from.ok(Admin{Kind: AdminSetSlotNode, Slot: 1, Node: to.id.String()}) // from now on it proposes without a prepare
	n.run(Second)
	n.cut[[2]int{0, 1}], n.cut[[2]int{0, 2}] = true, true // the proposal is lost, and repeated later
	from.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminMoveSlots, Node: to.id.String(), Slots: slotsOf(7, 7)}})
	n.run(2 * Millisecond)
	clear(n.cut)
	n.check = func(x *tnode) {
		require.False(t, x == heir && x.serves() && x.view.Nodes[x.view.Me].Owns(7), "its writes would go with the slot")
	}
	heir.ok(Admin{Kind: AdminFailover})
	took := n.until(5*Second, "handed over without the slot", func() bool { return n.server(8) == heir && n.server(7) == to })
	require.Less(t, took, Second)

	n.run(Second)
	n.check = nil
	from.ok(Admin{Kind: AdminFailover})
	n.until(Second, "asked", func() bool { return heir.m.departure.hand.role == handPrimary })
	for _, a := range []Admin{{Kind: AdminMoveSlots, Slots: slotsOf(9, 9)}, {Kind: AdminSetSlotNode, Slot: 9}} {
		a.Node = to.id.String()
		tok++
		a.Tok = tok
		heir.step(Input{Kind: InAdmin, Admin: &a})
		require.Contains(t, heir.replies[a.Tok].Err, "TRYAGAIN")
	}
	n.until(5*Second, "handed back", func() bool { return n.server(9) == from })
}

// A primary that is cut off with its change, and has a successor by the time it is heard again, does not have the
// change decided any more.
func TestChangeEndsWithTheLease(t *testing.T) {
	for _, held := range []bool{true, false} {
		t.Run(fmt.Sprint("it has a ballot: ", held), func(t *testing.T) {
			n := newNet(t, 8, 2*Second)
			n.create(4, 1)
			from, heir, to := n.nodes[0], n.nodes[4], n.nodes[1]
			n.votersWithout(from)
			from.ok(Admin{Kind: AdminSetSlotNode, Slot: 1, Node: to.id.String()})
			n.run(3 * Second)
			from.m.prop.held = held
			n.isolate(0, true)
			from.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminMoveSlots, Node: to.id.String(), Slots: slotsOf(7, 7)}})
			n.until(10*Second, "a successor", func() bool { return n.server(7) == heir })
			n.isolate(0, false)
			n.run(5 * Second)
			require.Equal(t, heir, n.server(7), "its writes went with the slot")
		})
	}
}

// Nor does a primary begin to give slots away whose epoch is over, though nobody else is known to lead: somebody may soon.
func TestWhoHasToBeElectedAnewGivesNothing(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	m := n.nodes[0].m
	require.False(t, m.prop.deposed())
	require.Empty(t, m.prop.mayGive())
	m.office.fence = m.rec(m.me.row.Shard).Epoch + 1
	require.True(t, m.prop.deposed())
	require.NotEmpty(t, m.prop.mayGive())
}

// And when it is a voter itself, nobody finds later what it alone has accepted.
func TestWhatAloneAVoterAcceptedIsDead(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	from, heir, to := n.nodes[0], n.nodes[3], n.nodes[1]
	from.ok(Admin{Kind: AdminSetSlotNode, Slot: 1, Node: to.id.String()}) // from now on it proposes without a prepare
	n.run(Second)
	n.isolate(0, true)
	from.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminMoveSlots, Node: to.id.String(), Slots: slotsOf(7, 7)}})
	require.Less(t, from.m.slots.ver, from.m.voter.slots.Ver)
	n.until(10*Second, "a successor", func() bool { return n.server(7) == heir })
	n.isolate(0, false)
	n.run(5 * Second)
	require.Equal(t, heir.i, n.server(7).i, "its writes went with the slot")
}

// votersWithout has nodes 1 to 3 be the voters, and not x.
func (n *net) votersWithout(x *tnode) {
	n.t.Helper()
	n.nodes[1].ok(Admin{Kind: AdminVoters, Voters: []bus.NodeID{n.nodes[1].id, n.nodes[2].id, n.nodes[3].id}})
	n.until(10*Second, "no voter", func() bool { return x.m.voterIndex(x.id) < 0 && len(x.m.voters) == 3 })
}

func TestFlushSlotsHoldsTheSlotsUntilTheVotersDecide(t *testing.T) {
	n, _, _ := sixWithData(t)
	x := n.nodes[1]
	const s = slot.Count / 2
	require.Contains(t, n.walk(x, s), "serves")
	n.nodes[4].ok(Admin{Kind: AdminFlushSlots})
	n.run(Second)
	_, owned := x.view.OwnerOf(s)
	require.True(t, owned, "a replica has unassigned its primary's slots")

	x.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminFlushSlots, Tok: 1 << 40}})
	require.True(t, x.view.Giving.Has(s))
	n.run(Second)
	require.Equal(t, "OK", x.replies[1<<40].Text)
	require.Contains(t, n.walk(x, s), "unbound")
	require.Nil(t, x.view.Giving)
	x.ok(Admin{Kind: AdminFlushSlots})
}

// The replica takes over without holding the slots, so a FLUSHSLOTS that is decided later would unassign slots that have keys.
func TestFlushSlotsIsRefusedDuringAHandover(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	primary, replica := n.nodes[0], n.nodes[3]
	primary.ok(Admin{Kind: AdminSetSlotNode, Slot: 1, Node: n.nodes[1].id.String()}) // its next proposal needs no prepare
	n.run(Second)
	replica.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminFailover}})
	for !replica.m.departure.hand.at(handReplica, bus.HandoverReady) {
		n.run(Millisecond)
	}
	for _, i := range []int{1, 2, 4, 5} { // only a minority would accept the proposal before the primary releases its lease
		n.cut[[2]int{primary.i, i}] = true
	}
	primary.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminFlushSlots, Tok: 1 << 40}})
	n.run(2 * Millisecond)
	clear(n.cut)
	n.run(3 * Second)
	assert.Contains(t, primary.replies[1<<40].Err, "TRYAGAIN")
	require.True(t, n.server(7) == replica, "the new primary has lost its slots")
}
