package core

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func handoffOfSlot7(from, to *tnode) Admin {
	return Admin{Kind: AdminHandOff, Slots: slotsOf(7, 7), Shard: to.view.Shard, MapVersion: from.view.SlotVer}
}

func TestFenceRulesOutEarlierHandoff(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	from, to := n.nodes[0], n.nodes[1]
	late := handoffOfSlot7(from, to)
	to.ok(Admin{Kind: AdminFenceSlots})
	require.Equal(t, errHandoffLost, from.admin(late).Err)
	require.Same(t, from, n.server(7))

	from.ok(handoffOfSlot7(from, to))
	n.until(Second, "handed off", func() bool { return n.server(7) == to })
}

func TestSuccessorWaitsForSlotMap(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.pin(1, 2, 4)
	n.run(3 * Second)
	from, to, successor := n.nodes[0], n.nodes[1], n.nodes[3]
	n.check = func(*tnode) { // the successor's requests for the map are delayed
		for _, p := range successor.m.members.nodes {
			p.notifiedAt = successor.m.now + Second
		}
	}
	n.isolate(3, true)
	from.ok(handoffOfSlot7(from, to))
	n.run(100 * Millisecond)
	from.kill()
	n.isolate(3, false)
	n.until(10*Second, "elected", func() bool { return successor.view.Leading })
	n.run(Second)
	require.True(t, successor.view.MyShardOwns(7))
	require.False(t, successor.serves())

	n.check = nil
	n.until(5*Second, "serves the rest", func() bool { return n.server(8) == successor && n.server(7) == to })
}
