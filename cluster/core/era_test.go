package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

func TestRestartDropsTheVoterStateOfAnEarlierEra(t *testing.T) {
	n, x, _ := sixWithData(t)
	n.isolate(0, true)
	n.run(10 * Second)
	old := x.m.voter.installMsg(n.now)
	x.ok(Admin{Kind: AdminRecover})

	// This is the state in which releases 0.1.0 and 0.2.0 are left by a delayed INSTALL.
	x.m.voter.clear()
	x.m.voter.install(old, configOf(old.Set, old.Weighted))
	require.Error(t, x.m.Check())

	m, _ := New(x.cfg, Boot{State: &topology.Loaded{Records: x.m.Records()}}, n.now)
	require.NoError(t, m.Check())
	require.Equal(t, x.m.voterVer, m.voterVer)
	require.Empty(t, m.voter.regs)
}

// The primary and another voter accepted the removal of a replica, and the primary died before it announced the result.
func TestNewEraStartsFromTheNewestRecordInReach(t *testing.T) {
	n, x, _ := sixWithData(t)
	primary, witness := n.nodes[1], n.nodes[3]
	removal := *primary.m.myRec()
	removal.Seq, removal.ISR = removal.Seq+1, []bus.Member{removal.Primary}
	for _, i := range []int{1, 2, 5} {
		n.nodes[i].kill()
	}
	n.run(10 * Second)
	witness.m.voter.register(removal.Shard).Rec = removal

	x.ok(Admin{Kind: AdminRecover})
	require.NotZero(t, Era(x.m.voterVer))
	require.Equal(t, removal.ISR, x.m.rec(removal.Shard).ISR)
}

func TestRecoveryWaitsForSlotMapsAndIgnoresOtherEras(t *testing.T) {
	in := newComponentInputs()
	r := recovery{env: &in.env, members: &in.members, live: &in.live, chosen: &in.chosen, voter: &voterState{}, out: &in.out}
	r.begin("test", 0)
	require.False(t, r.complete())

	foreign := *in.chosen.rec(nid(12))
	foreign.Epoch, foreign.VoterVer = 9, 1<<eraCount
	for _, i := range []byte{2, 3} {
		r.onAnswer(in.peer(i), &bus.Frozen{Ballot: r.request.Ballot, Regs: []bus.Register{{Shard: foreign.Shard, Rec: foreign}}})
	}
	require.Empty(t, r.merged.regs)
	in.peer(2).slotVer = in.chosen.slots.ver + 1
	require.False(t, r.complete())
	in.chosen.slots.ver++
	require.True(t, r.complete())
}
