package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// forgetEverywhere sends CLUSTER FORGET of x to the other running nodes.
func (n *net) forgetEverywhere(x *tnode, id string) {
	for _, member := range n.nodes {
		if member != x && member.up {
			member.ok(Admin{Kind: AdminForget, Node: id})
		}
	}
}

func TestMemberThatMissedABanLearnsOfItWhileItLasts(t *testing.T) {
	for _, away := range []Mono{10 * Second, banTime - 10*Second} {
		n := newNet(t, 6, 15*Second)
		n.create(3, 1)
		dead, restarted := n.nodes[3], n.nodes[4]
		id := dead.m.self
		n.run(5 * Second)
		dead.kill()
		restarted.kill()
		n.forgetEverywhere(dead, id.String())
		n.run(away)
		restarted.start(true)
		n.run(2 * banTime)
		for _, x := range n.nodes {
			require.True(t, x == dead || x.m.members.find(id) == nil, "node %d lists it after %d s", x.i, away/Second)
		}
	}
}

// The member that has added the node again restarts before the other members' bans would have ended.
func TestNodeThatIsAddedAgainOutlastsTheBansOfOtherMembers(t *testing.T) {
	for _, memberMeets := range []bool{false, true} {
		n := newNet(t, 6, 2*Second)
		n.create(3, 1)
		added, member := n.nodes[3], n.nodes[4]
		id := added.m.self
		n.run(5 * Second)
		n.forgetEverywhere(added, id.String())
		n.run(10 * Second)
		from, to := added, member
		if memberMeets {
			from, to = member, added
		}
		from.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: to.cfg.Port, CPort: to.cfg.CPort})
		n.run(5 * Second)
		member.kill()
		member.start(true)
		n.run(2 * banTime)
		for _, x := range n.nodes {
			require.NotNil(t, x.m.members.find(id), "node %d", x.i)
		}
	}
}

func TestNodeThatIsAddedAgainOutlastsABanThatAFrozenMemberReadsLate(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	added, frozen, member := n.nodes[3], n.nodes[4], n.nodes[0]
	id := added.m.self
	n.run(5 * Second)
	frozen.stop()
	for _, x := range []*tnode{member, n.nodes[1], n.nodes[2], n.nodes[5]} {
		x.ok(Admin{Kind: AdminForget, Node: id.String()})
	}
	n.run(Second)
	member.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: added.cfg.Port, CPort: added.cfg.CPort})
	n.run(5 * Second)
	frozen.resume()
	n.run(5 * Second)
	require.NotNil(t, member.m.members.find(id))
	n.run(2 * banTime)
	for _, x := range n.nodes {
		require.NotNil(t, x.m.members.find(id), "node %d", x.i)
	}
}

func TestOneMeetLiftsTheBanEverywhere(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	added, member := n.nodes[3], n.nodes[0]
	for range 2 {
		n.run(5 * Second)
		n.nodes[1].ok(Admin{Kind: AdminForget, Node: added.id.String()})
		n.run(100 * Millisecond)
		ban, running := n.nodes[2].m.members.banOf(added.id)
		require.True(t, running)
		member.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: added.cfg.Port, CPort: added.cfg.CPort})
		n.run(2 * Second)
		for _, x := range n.nodes {
			x.m.applyBan(ban, false) // a late notice
			require.NotNil(t, x.m.members.find(added.id), "node %d", x.i)
		}
	}
}

func TestBanOutlastsARestartOfAllThatHaveIt(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	dead, away := n.nodes[3], n.nodes[4]
	n.run(5 * Second)
	dead.kill()
	away.kill()
	n.forgetEverywhere(dead, dead.id.String())
	for _, x := range n.nodes {
		if x.up {
			x.kill()
			x.start(true)
		}
	}
	away.start(true)
	n.run(2 * banTime)
	for _, x := range n.nodes {
		require.True(t, x == dead || x.m.members.find(dead.id) == nil, "node %d lists it", x.i)
	}
}

func TestStoredBanExpiresWhileItsMemberIsDown(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	added, member := n.nodes[3], n.nodes[4]
	n.run(5 * Second)
	n.forgetEverywhere(added, added.id.String())
	member.kill()
	n.run(banTime + Second)
	member.start(true)
	require.False(t, member.m.members.banned(added.id))
}

func TestRemovedNodeDoesNotBanTheClusterThatItJoinsAgain(t *testing.T) {
	for name, forgotten := range map[string][]int{"all members": {0, 1, 2, 4, 5}, "all but its primary": {1, 2, 4, 5}} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, 6, 2*Second)
			n.create(3, 1)
			removed, entry := n.nodes[3], n.nodes[1]
			n.run(5 * Second)
			n.forgetEverywhere(removed, removed.id.String())
			for _, i := range forgotten {
				removed.ok(Admin{Kind: AdminForget, Node: n.nodes[i].id.String(), Replaced: true})
			}
			n.run(15 * Second)
			removed.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: entry.cfg.Port, CPort: entry.cfg.CPort})
			n.run(10 * Second)
			require.Len(t, entry.m.members.nodes, 6)
		})
	}
}

// Release 0.11.0 numbers neither its bans nor its admissions.
func TestUnnumberedBansAndAdmissions(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	added, member := n.nodes[3], n.nodes[0]
	n.run(5 * Second)
	row, notice := member.m.members.find(added.id).row, bus.Ban{ID: added.id, LeftMs: 60000}
	member.m.applyBan(notice, false)
	require.Nil(t, member.m.members.find(added.id))

	row.Admission = 0
	require.Len(t, member.m.members.missedBans([]bus.Row{row}), 1)
	row.Ver++
	require.Empty(t, member.m.members.missedBans([]bus.Row{row}), "the node has run since, and may have been met")

	member.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: added.cfg.Port, CPort: added.cfg.CPort})
	n.run(Second)
	member.m.applyBan(notice, false)
	require.NotNil(t, member.m.members.find(added.id))
}
