package core

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// sixWithData forms three shards with a 2 s timeout. Node 3 replicates node 0 up to offset 100.
func sixWithData(t *testing.T) (n *net, primary, replica *tnode) {
	n = newNet(t, 6, 2*Second)
	n.create(3, 1)
	primary, replica = n.nodes[0], n.nodes[3]
	primary.local.Offset, primary.local.Keys, primary.local.Empty = 100, 1, false
	n.run(Second)
	return n, primary, replica
}

// crash is kill with the data left on disk.
func (x *tnode) crash() {
	kept := x.local
	x.kill()
	x.local = kept
	x.local.LinkUp, x.local.Synced = false, false
}

func TestRestartedPrimaryWinsOnlyWithNewerData(t *testing.T) {
	for offset, wins := range map[int64]bool{50: false, 100: false, 150: true} {
		n, primary, _ := sixWithData(t)
		primary.crash()
		primary.local.Offset = offset
		primary.start(false)
		n.until(2*Second, "served", func() bool { return n.server(0) != nil })
		require.Equal(t, wins, primary.serves(), "offset %d", offset)
	}
}

func TestRestartedPrimaryWithADeadReplicaServesWithinThreeTimeouts(t *testing.T) {
	for _, replicaDownFor := range []Mono{0, 10 * Second} {
		n, primary, replica := sixWithData(t)
		replica.crash()
		n.run(replicaDownFor)
		primary.crash()
		primary.start(false)
		n.until(3*2*Second, "served", primary.serves)
	}
}

func TestOnlyARestartedReplicaWaitsForALoadingPrimary(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		n, primary, replica := sixWithData(t)
		replica.unfed, primary.local.Offset = true, 200 // after the last lease renewal
		primary.crash()
		if restarted {
			replica.crash()
			replica.start(true)
			n.run(25 * Second)
		}
		loaded := primary.local
		primary.local = Local{Starting: true, Loading: true}
		primary.start(false)
		if !restarted {
			require.Greater(t, n.until(2200*Millisecond, "the intact replica serves", replica.serves), Second)
			continue
		}
		n.run(25 * Second)
		require.Nil(t, n.server(0))
		primary.local = loaded
		n.until(2*Second, "the primary serves", primary.serves)
	}
}

// A restarted voter must sit out one node timeout. That must not spread through a voter change.
func TestVoterChangesDoNotDelayAnElection(t *testing.T) {
	n, primary, replica := sixWithData(t)
	primary.kill()
	died, version := n.now, replica.m.voterVer
	n.check = func(x *tnode) { require.True(t, x.i != 1 || x.lease > n.now) }
	for x := n.nodes[4]; n.now-died < 1900*Millisecond; n.run(150 * Millisecond) {
		x.ok(Admin{Kind: AdminLeave})
		x.crash()
		x.start(true)
	}
	n.until(2200*Millisecond-(n.now-died), "promoted", replica.serves)
	require.Greater(t, replica.m.voterVer, version+5)
}

// Voters that promised an epoch to a failed candidate must renew the primary's lease again.
func TestAFailedCandidacyCostsNoVotes(t *testing.T) {
	n, primary, _ := sixWithData(t)
	for _, i := range []int{3, 4} {
		n.nodes[i].m.voter.register(primary.m.me.row.Shard).Promised = 50
	}
	n.check = func(*tnode) { require.True(t, primary.view.Serving && primary.lease > n.now) }
	n.run(Second)
	n.nodes[1].kill()
	n.nodes[2].kill()
	n.run(3 * Second)
	require.True(t, n.healthy(0))
}

func TestRollingShutdownsHandOverAtOnce(t *testing.T) {
	n, _, _ := sixWithData(t)
	for _, x := range n.nodes {
		began := n.now
		x.ok(Admin{Kind: AdminLeave, Handover: true})
		require.Less(t, n.now-began, 300*Millisecond)
		require.NotContains(t, x.view.Voters, x.id)
		x.crash()
		require.True(t, n.healthy(0))
		x.start(true)
		n.run(100 * Millisecond)
	}
}

func TestStoppingAllNodesKeepsRoles(t *testing.T) {
	n, _, _ := sixWithData(t)
	for _, x := range n.nodes {
		x.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminLeave, Handover: true, Tok: 1 << 40}})
		n.run(10 * Millisecond)
	}
	n.run(300 * Millisecond)
	for _, x := range n.nodes {
		require.Contains(t, x.replies, uint64(1<<40))
		require.Equal(t, x.i < 3, x.serves())
	}
}

func TestFailoverWaitsUntilTheReplicaIsInSync(t *testing.T) {
	n, _, replica := sixWithData(t)
	replica.kill()
	replica.unfed = true
	replica.start(false)
	n.run(100 * Millisecond)
	replica.ok(Admin{Kind: AdminFailover})
	n.run(Second)
	replica.unfed = false
	n.until(Second, "promoted", replica.serves)
}

func TestForgottenReplicaLeavesVotersAndInSyncSet(t *testing.T) {
	n, primary, replica := sixWithData(t)
	primary.ok(Admin{Kind: AdminForget, Node: replica.id.String()})
	require.NotContains(t, primary.view.Voters, replica.id)
	n.until(Second, "removed", func() bool { return len(primary.view.Rec.ISR) == 1 })
}

func TestWaitingResetSeesNewKeys(t *testing.T) { resetWhileKeysChange(t, 0, 1) }

// Clients were not blocked, so a later count of zero may be out of date.
func TestWaitingResetRemembersOldKeys(t *testing.T) { resetWhileKeysChange(t, 1, 0) }

func resetWhileKeysChange(t *testing.T, before, after int64) {
	n, _, _ := sixWithData(t)
	x := n.nodes[1]
	n.isolate(1, true) // the FORGET, and the RESET behind it, wait for the voters
	x.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminForget, Node: n.nodes[4].id.String(), Tok: 1 << 41}})
	x.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminReset, Tok: 1 << 40, Keys: before}})
	x.local.Keys, x.local.Empty = after, after == 0
	n.run(3 * Second)
	require.Contains(t, x.replies[1<<40].Err, "containing keys")
}

func TestForcePromotesARestartedReplica(t *testing.T) {
	n, primary, replica := sixWithData(t)
	replica.crash()
	primary.crash()
	replica.start(false)
	n.run(10 * Second)
	require.False(t, replica.serves())
	replica.ok(Admin{Kind: AdminFailover, Mode: FailoverForce})
	n.until(Second, "promoted", replica.serves)
	require.True(t, replica.view.Rec.Forced)
}

func TestPinnedVoters(t *testing.T) {
	n, x, _ := sixWithData(t)
	pin := Admin{Kind: AdminVoters, Voters: []bus.NodeID{n.nodes[3].id, n.nodes[4].id, n.nodes[5].id}}
	for _, unpin := range []func(){func() { x.ok(Admin{Kind: AdminAutoVoters}) }, n.nodes[5].kill} {
		x.ok(pin)
		n.run(5 * Second)
		require.ElementsMatch(t, pin.Voters, x.view.Voters)
		unpin()
		n.until(5*Second, "automatic", func() bool { return len(x.view.Voters) == 6 })
	}
}

// A minority must not continue alone because of a command that does not ask for that.
func TestMinorityNeedsAnOperatorsOrder(t *testing.T) {
	n, x, _ := sixWithData(t)
	require.Contains(t, x.admin(Admin{Kind: AdminRecover}).Err, "quorum of the voters is reachable")
	n.isolate(0, true)
	n.run(1200 * Millisecond)
	require.Contains(t, x.admin(Admin{Kind: AdminRecover}).Err, "TRYAGAIN")
	for _, y := range n.nodes[2:] {
		x.ok(Admin{Kind: AdminForget, Node: y.id.String()})
	}
	n.run(10 * Second)
	require.False(t, x.view.HasQuorum)
	x.ok(Admin{Kind: AdminRecover})
	require.True(t, x.view.HasQuorum)
}

func TestStateFileVersionsAndAddresses(t *testing.T) {
	require.Contains(t, string(newNet(t, 1, Second).nodes[0].disk), "sextant-cluster 1 ")
	_, x, _ := sixWithData(t)
	require.Contains(t, string(x.disk), "sextant-cluster 2 ")
	state, err := topologyDecode(bytes.ReplaceAll(x.disk, []byte("127.0.0.1"), []byte("fd00::7")))
	require.NoError(t, err)
	require.NoError(t, ValidateState(state))
	m, _ := New(x.cfg, Boot{State: state}, Second)
	for _, node := range m.View().Nodes {
		require.Equal(t, "fd00::7", node.IP)
	}
	for key, value := range map[string]string{"protocol": "3", "future": "x", "slots": "YwcAAA", "addr.00": "nowhere", "voter": "ver=1"} {
		require.ErrorContains(t, ValidateState(&topology.Loaded{Records: []topology.Record{{Key: key, Value: value}}}), key)
	}
}

func TestGossipCorrectsAWrongAddressEdit(t *testing.T) {
	n, primary, replica := sixWithData(t)
	replica.crash()
	replica.disk = bytes.ReplaceAll(replica.disk, []byte(":7000@"), []byte(":7999@"))
	replica.start(true)
	n.until(5*Second, "corrected", func() bool { return replica.role.Port == primary.cfg.Port })
}

// Any configured text survives a restart, and adds no line or column to CLUSTER NODES.
func TestAnnouncedTextStaysText(t *testing.T) {
	r := rng{3}
	text := func() string {
		const alphabet = "a1 \t\r\n,:@=[]\"\\\x00\xff"
		b := make([]byte, 1+r.next()%6)
		for i := range b {
			b[i] = alphabet[r.next()%uint64(len(alphabet))]
		}
		return string(b)
	}
	n, x, y := sixWithData(t)
	for range 100 {
		c := x.cfg
		c.IP, c.Host, c.Name, c.Zone = text(), text(), text(), text()
		x.step(Input{Kind: InReconfig, Config: &c})
		n.run(5 * Millisecond)
		state, err := topologyDecode(y.disk)
		require.NoError(t, err)
		require.NoError(t, ValidateState(state))
		m, _ := New(y.cfg, Boot{State: state}, Second)
		row := m.members.find(x.id).row
		require.Equal(t, []string{c.IP, c.Host, c.Name, c.Zone}, []string{row.IP, row.Host, row.Name, row.Zone})
		require.Len(t, bytes.Fields([]byte(m.View().NodesText(false))), 6*8+3)
	}
}
