package core

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLateNoticeOfARemovalDoesNotCancelAJoin(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	entry, other, removed := n.nodes[0], n.nodes[1], n.nodes[5]
	for _, x := range n.nodes[:5] {
		x.m.cfg.BanTime = 8 * Second
		x.ok(Admin{Kind: AdminForget, Node: removed.id.String()})
	}
	ban, running := other.m.members.banOf(removed.id)
	require.True(t, running)
	removed.ok(Admin{Kind: AdminReset})
	row := entry.m.me.row
	removed.ok(Admin{Kind: AdminMeet, IP: row.IP, Port: row.Port, CPort: row.CPort})
	n.until(Second, "the MEET", func() bool { return entry.m.members.find(removed.id) != nil })
	entry.m.applyBan(ban, false)
	n.until(20*Second, "the join", func() bool { return other.m.members.find(removed.id) != nil })

	other.ok(Admin{Kind: AdminForget, Node: removed.id.String()})
	n.run(20 * Second)
	require.Nil(t, entry.m.members.find(removed.id), "a second removal has no effect")
}

func TestEmptiedPrimaryAcceptsNewOwners(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(Second)
	to, emptied := n.nodes[0], n.nodes[2]
	emptied.m.cfg.ReplicaMigration = true
	emptied.ok(Admin{Kind: AdminMoveSlots, Node: to.id.String(), Slots: slotsOf(10923, 16383)})
	n.until(3*Second, "the new role", emptied.m.isReplica)
	for _, x := range n.nodes[:3] {
		x.ok(Admin{Kind: AdminSetSlotNode, Slot: 6000, Node: to.id.String()})
	}
	require.Equal(t, to.id, emptied.m.owners.of(6000).row.ID)
}

// A node that starts from a lost shard's snapshot claims its slots shortly after it accepts commands.
func TestNodeJoinsIfItClaimsSlotsDuringItsMeet(t *testing.T) {
	for delay := Mono(0); delay < 10*Millisecond; delay += Millisecond / 2 {
		n := newNet(t, 4, 2*Second)
		n.create(3, 0)
		entry, restored, free := n.nodes[0], n.nodes[3], slotsOf(7, 7)
		entry.ok(Admin{Kind: AdminDelSlots, Slots: free})
		n.run(Second)
		row := entry.m.me.row
		restored.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminMeet, Tok: 1 << 40, IP: row.IP, Port: row.Port, CPort: row.CPort}})
		n.run(delay)
		restored.ok(Admin{Kind: AdminLoaded, Slots: free})
		n.until(10*Second, "the restored node owns its slot", func() bool {
			owner := entry.m.owners.of(7)
			return owner != nil && owner.row.ID == restored.id
		})
	}
}
