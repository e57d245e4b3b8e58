package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// The stream and the slot map reach a replica in either order. A mark closes only once the replica has the map that closed it.
func TestStreamedMarksWaitForTheSlotMap(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(Second)
	from, to, replica := n.nodes[0], n.nodes[1], n.nodes[3]
	stream := func(version uint64, open ...topology.Open) {
		replica.ok(Admin{Kind: AdminInheritMarks, Marks: &topology.Marks{Primary: from.id, Shard: from.view.Shard, MapVersion: version, Open: open}})
		n.run(2 * Second) // pings from the primary, which has no marks, must not override the stream
	}
	version, marks := replica.view.SlotVer, []topology.Open{{Slot: 7, Peer: to.id}, {Slot: 8, Peer: to.id}}
	stream(version, marks...)
	require.Equal(t, marks, replica.view.PrimaryOpen)
	stream(version + 1)
	require.Equal(t, marks, replica.view.PrimaryOpen)
	to.ok(Admin{Kind: AdminSetSlotNode, Slot: 7, Node: to.id.String()})
	n.run(Second)
	require.Empty(t, replica.view.PrimaryOpen)
}

func TestImportingPrimaryStaysWhenItsLastSlotLeaves(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	n.run(Second)
	to := n.nodes[1]
	n.mark(7, n.nodes[0], to)
	drain := Admin{Kind: AdminMoveSlots, Node: n.nodes[2].id.String()}
	for s := range slot.Slot(slot.Count) {
		if to.view.MyShardOwns(s) {
			drain.Slots = append(drain.Slots, s)
		}
	}
	to.ok(drain)
	n.run(Second)
	require.True(t, to.view.Opened.Has(7), "as a replica it would discard the imported keys")
}

// A primary restarts from a file that predates a migration. Its replica has none of those keys, so it must not inherit their marks.
func TestMarksOfAStaleFileDoNotReachTheSuccessor(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(Second)
	old, replica := n.nodes[0], n.nodes[3]
	old.kill()
	old.start(false)
	old.ok(Admin{Kind: AdminLoaded, Slots: []slot.Slot{slot.Count - 1}})
	require.Len(t, old.view.OpenSlots, 1)
	n.until(20*Second, "the replica serves", replica.serves)
	n.run(2 * Second)
	require.Empty(t, replica.view.OpenSlots)
	require.Empty(t, old.view.PrimaryOpen)
}
