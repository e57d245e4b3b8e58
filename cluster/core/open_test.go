package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Who succeeds either end of a slot in migration goes on with it from the first command on: the source's heir would take
// writes for keys that have gone already, the target's would send clients back.
func TestHeirsGoOnWithOpenSlots(t *testing.T) {
	for name, fail := range map[string]func(x, heir *tnode){
		"handover": func(_, heir *tnode) { heir.ok(Admin{Kind: AdminFailover}) },
		"death":    func(x, _ *tnode) { x.kill() },
		"restart and death": func(x, heir *tnode) {
			heir.kill()
			heir.cfg.MaxDataAge = 0 // it may stand without having synchronized again
			heir.start(true)
			x.kill()
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, 10, 2*Second)
			n.create(5, 1)
			n.run(Second)
			from, to := n.nodes[0], n.nodes[1]
			n.mark(7, from, to)
			open := func(x *tnode, s slot.Slot) topology.Open { o, _ := x.view.OpenSlot(s); return o }
			n.check = func(x *tnode) {
				if x.serves() && x.view.Nodes[x.view.Me].Owns(7) {
					require.Equal(t, slot.Slot(7), open(x, 7).Slot, "node %d serves a slot whose keys may be elsewhere\n%s", x.i, n.dump())
				}
				require.False(t, x.view.Role == topology.RoleReplica && len(x.view.OpenSlots) > 0, "a replica migrates nothing")
			}
			for _, x := range []*tnode{from, to} {
				heir := n.nodes[x.i+5]
				n.run(5 * Millisecond)
				fail(x, heir)
				n.until(20*Second, "the heir serves", func() bool { return heir.serves() })
			}
			from, to = n.nodes[5], n.nodes[6]
			n.until(Second, "both ends name each other", func() bool {
				return open(from, 7) == topology.Open{Slot: 7, Peer: to.id} && open(to, 7) == topology.Open{Slot: 7, Importing: true, Peer: from.id}
			})

			// What has been closed is not open again with the next one.
			n.check = nil
			for _, x := range []*tnode{from, to} {
				x.ok(Admin{Kind: AdminSetSlotStable, Slot: 7})
			}
			if old := n.nodes[0]; old.up {
				n.run(Second) // it is in the record again
				old.ok(Admin{Kind: AdminFailover})
				n.until(5*Second, "handed back", old.serves)
				require.Empty(t, old.view.OpenSlots)
			}
		})
	}
}

// A primary that dies moments after it has succeeded another one is succeeded by a node that knows of the open slots all the same.
func TestTheNextHeirGoesOnWithOpenSlots(t *testing.T) {
	n := newNet(t, 15, 2*Second)
	n.create(5, 2)
	n.run(Second)
	from, to := n.nodes[0], n.nodes[1]
	n.mark(7, from, to)
	n.run(5 * Millisecond)
	for range 2 {
		n.server(7).kill()
		n.until(20*Second, "an heir serves", func() bool { return n.server(7) != nil })
		o, open := n.server(7).view.OpenSlot(7)
		require.True(t, open, "its keys may be elsewhere\n%s", n.dump())
		require.Equal(t, topology.Open{Slot: 7, Peer: to.id}, o)
	}
}

// A slot goes on to the node that succeeded its target, wherever the target goes then.
func TestAMarkStaysWithTheShardItNames(t *testing.T) {
	n := newNet(t, 10, 2*Second)
	n.create(5, 1)
	n.run(Second)
	from, to, heir, other := n.nodes[0], n.nodes[1], n.nodes[6], n.nodes[2]
	n.mark(7, from, to)
	heir.ok(Admin{Kind: AdminFailover})
	n.until(5*Second, "handed over", heir.serves)
	n.run(Second)
	to.ok(Admin{Kind: AdminReplicate, Node: other.id.String()})
	n.run(5 * Second)
	require.Equal(t, other.id, to.view.Nodes[to.view.Me].Primary)
	o, _ := from.view.OpenSlot(7)
	require.Equal(t, topology.Open{Slot: 7, Peer: heir.id}, o)
}

// Between the heir's hearing what is open and its leading nothing is opened or closed.
func TestNothingOpensDuringAHandover(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(Second)
	from, heir, to := n.nodes[0], n.nodes[3], n.nodes[1]
	heir.ok(Admin{Kind: AdminFailover})
	n.until(Second, "asked", func() bool { return from.m.departure.hand.role == handPrimary })
	require.Contains(t, from.admin(Admin{Kind: AdminSetSlotMigrating, Slot: 7, Node: to.id.String()}).Err, "TRYAGAIN")
	n.until(5*Second, "handed over", func() bool { return n.server(7) == heir })
	heir.ok(Admin{Kind: AdminSetSlotMigrating, Slot: 7, Node: to.id.String()})
}
