package core

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func (x *tnode) leave() { x.ok(Admin{Kind: AdminLeave, Handover: true, CatchUp: 10 * Second}) }

// oneShardOfThree has a 2 s timeout. Node 0 is the primary.
func oneShardOfThree(t *testing.T) (n *net, a, b, c *tnode) {
	n = newNet(t, 3, 2*Second)
	n.create(1, 2)
	n.run(Second)
	require.Len(t, n.nodes[0].view.Voters, 3)
	return n, n.nodes[0], n.nodes[1], n.nodes[2]
}

func TestThirdVoterKeepsItsVoteThroughARestart(t *testing.T) {
	for _, announced := range []bool{false, true} {
		n, a, _, c := oneShardOfThree(t)
		if announced {
			c.leave()
		}
		c.crash()
		n.run(18 * Second)
		a.kill()
		c.start(announced)
		n.until(6*Second, "served", func() bool { return n.server(0) != nil })
	}
}

func TestPrimaryOfThreeVotesAlone(t *testing.T) {
	for name, scenario := range map[string]func(n *net, b, c *tnode){
		"after a long absence":     func(n *net, _, c *tnode) { c.kill(); n.run(22 * Second) },
		"after a second stop":      func(_ *net, b, c *tnode) { c.leave(); c.kill(); b.leave() },
		"after a crash and a stop": func(n *net, b, c *tnode) { c.kill(); n.run(10 * Millisecond); b.leave() },
		"after a reset":            func(_ *net, _, c *tnode) { c.ok(Admin{Kind: AdminReset}); c.kill() },
		"although the other voter has restarted its timer": func(n *net, b, c *tnode) {
			c.kill()
			n.run(10 * Second)
			b.crash()
			b.start(true)
			n.run(20 * Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			n, a, b, c := oneShardOfThree(t)
			version := a.view.VoterVer
			scenario(n, b, c)
			b.kill()
			n.run(5 * Second)
			require.True(t, a.serves())
			require.Equal(t, version+1, a.view.VoterVer)
		})
	}
}

func TestStoppingPrimaryWaitsForAReplicaThatCatchesUp(t *testing.T) {
	for _, loading := range []bool{false, true} {
		n, primary, replica := sixWithData(t)
		replica.leave()
		replica.kill()
		n.run(Second)
		replica.unfed, replica.local.Loading = true, loading
		replica.start(false)
		n.until(Second, "connected", func() bool { return primary.m.members.find(replica.id).linked })
		n.at(8*Second, func() { replica.unfed, replica.local.Loading = false, false })
		primary.leave()
		require.True(t, replica.serves())
		require.NotContains(t, strings.Join(n.events, "\n"), "given up")
	}
}

func TestStoppingPrimaryWaitsForTheElectionAfterItsReplicasSave(t *testing.T) {
	n := newNet(t, 6, 15*Second)
	n.create(3, 1)
	n.run(Second)
	primary, replica := n.nodes[0], n.nodes[3]
	replica.sync = 1500 * Millisecond
	primary.leave()
	require.NotContains(t, strings.Join(n.events, "\n"), "given up")
	require.True(t, replica.serves())
}

func TestStoppingPrimaryExplainsWhyItKeepsItsShard(t *testing.T) {
	for why, c := range map[string]struct {
		prepare func(replica *tnode)
		wait    Mono
	}{
		"is unreachable":           {(*tnode).kill, 0},
		"is shutting down":         {(*tnode).leave, 0},
		"is stalled":               {func(x *tnode) { x.stuckAt = x.n.now }, 10 * Second},
		"cannot write":             {func(x *tnode) { x.local.CannotPersist = true }, 0},
		"has not synchronized yet": {func(x *tnode) { x.unfed = true }, 10 * Second},
		"has cluster-replica-no-failover": {func(x *tnode) {
			x.unfed, x.cfg.NoFailover = true, true
			x.step(Input{Kind: InReconfig, Config: &x.cfg})
		}, 0},
	} {
		t.Run(why, func(t *testing.T) {
			n, primary, replica := sixWithData(t)
			c.prepare(replica)
			n.run(Second)
			began := n.now
			primary.leave()
			require.InDelta(t, int64(c.wait), int64(n.now-began), float64(300*Millisecond))
			require.Contains(t, strings.Join(n.events, "\n"), "given up, because the replica "+why)
		})
	}
}

func TestStoppingPrimaryNamesALostQuorumFirst(t *testing.T) {
	n, primary, replica := sixWithData(t)
	replica.unfed = true
	for _, i := range []int{1, 2, 4} {
		n.nodes[i].kill()
	}
	n.run(Second)
	primary.leave()
	require.Contains(t, strings.Join(n.events, "\n"), "given up, because no quorum")
}

func TestDeparturesWaitForTheSharedState(t *testing.T) {
	const token = 1 << 40
	for _, kind := range []AdminKind{AdminLeave, AdminReset, AdminForget} {
		for _, end := range []string{"followed", "timeout", "abort"} {
			if end == "abort" && kind != AdminLeave {
				continue
			}
			n, _, b, c := oneShardOfThree(t)
			c.local.SharedPending = c.view.VoterVer
			n.run(Second)
			c.step(Input{Kind: InAdmin, Admin: &Admin{Kind: kind, Tok: token, Node: b.id.String(), CatchUp: 10 * Second}})
			n.run(8 * Second)
			require.NotContains(t, c.replies, uint64(token), "command %d", kind)
			switch end {
			case "followed":
				c.local.SharedPending = c.view.VoterVer + 1
			case "timeout":
				n.run(2 * Second)
			case "abort":
				c.ok(Admin{Kind: AdminStay})
			}
			n.run(1500 * Millisecond)
			require.Contains(t, c.replies, uint64(token), "command %d, %s", kind, end)
			require.Equal(t, end == "abort", c.replies[token].Err != "")
		}
	}
}

func TestStoppingPrimaryWaitsForTheBusLinkOfAnAttachedReplica(t *testing.T) {
	n, primary, replica := sixWithData(t)
	replica.leave()
	replica.kill()
	primary.local.Attached = 1
	n.run(Second)
	n.at(3*Second, func() { replica.start(false) })
	primary.leave()
	require.True(t, replica.serves())
}
