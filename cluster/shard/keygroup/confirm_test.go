package keygroup

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Two primaries confirm a register with a pending change, which the first then tries to abort.
func TestRegisterAwaitsEveryShardInANewBranch(t *testing.T) {
	for name, c := range map[string]struct {
		third      topology.Node
		unassigned int
		staleCopy  bool // the second primary has not seen the branch
		joining    bool // it lacks a part of the view
		waits      bool
	}{
		"an empty primary":             {},
		"a third shard":                {third: topology.Node{SlotCount: 1}, waits: true},
		"a shard that was forgotten":   {unassigned: 1},
		"a replica of such a shard":    {third: topology.Node{Role: topology.RoleReplica}, unassigned: 1, waits: true},
		"a replica without a shard":    {third: topology.Node{Role: topology.RoleReplica}},
		"an incomplete view":           {joining: true, waits: true},
		"an edit of an earlier branch": {staleCopy: true, waits: true},
	} {
		c.third.ID = bus.NodeID{3}
		nodes := []topology.Node{{ID: bus.NodeID{1}, SlotCount: 1}, {ID: bus.NodeID{2}, SlotCount: 1}, c.third}
		pending := State{Cluster: bus.ClusterID(0).String(), Seq: 1, Change: &Change{}}
		d := shared.State{Proposers: map[string]uint64{"a": 2 << shared.BranchShift}}.Edit()
		d.Set(entryKind, entryName, string(Encode(Register{Head: pending, Chosen: pending, Branch: 1, Confirmed: []string{c.third.ID.String()}})))
		edit := func(me int, op Op) (result Result) {
			var m Machine
			m.SetCluster(bus.ClusterID(0))
			if r, _ := RegisterOf(d.State); me == 0 || !c.staleCopy {
				m.Accepted(r)
			}
			v := &topology.View{Nodes: nodes, Me: me, Self: nodes[me].ID, Serving: true, Complete: me == 0 || !c.joining, Assigned: slot.Count - c.unassigned}
			require.NoError(t, json.Unmarshal(m.Edit(v, op)(d), &result))
			return result
		}
		edit(0, nil)
		edit(1, nil)
		result := edit(0, Vote(1, "", TimedOut()))
		require.Equal(t, c.waits, result.Head.Change != nil, name)
		require.Equal(t, c.waits, result.Refusal != nil && *result.Refusal == ErrUnconfirmed, name)
	}
}

func TestProvisionalStateGetsNoProposalForAStepThatItLacks(t *testing.T) {
	v := &topology.View{Nodes: []topology.Node{{SlotCount: 1}}, Serving: true, Complete: true}
	for provisional, want := range map[bool]Action{true: Wait, false: Publish} {
		var m Machine
		m.SetCluster(bus.ClusterID(0))
		m.Learn(State{Cluster: bus.ClusterID(0).String(), Seq: 3})
		r, err := RegisterOf(shared.State{Provisional: provisional})
		require.NoError(t, err)
		m.Accepted(r)
		m.Next(0, v, nil)
		require.Equal(t, want, m.Next(publishDelay, v, nil))
	}
}

// A node without slots proposes a change after the only primary has had its turn to confirm the register.
func TestProvisionalStateTakesNoStepBeforeTheShardsConfirmIt(t *testing.T) {
	nodes := []topology.Node{{ID: bus.NodeID{1}, SlotCount: 1}, {ID: bus.NodeID{2}}}
	for shardSeq, want := range map[uint64]bool{0: true, 2: false} {
		var machines [2]Machine
		machines[0].SetCluster(bus.ClusterID(0))
		machines[0].Learn(State{Cluster: bus.ClusterID(0).String(), Seq: shardSeq})
		machines[1].SetCluster(bus.ClusterID(0))
		d, ran := shared.State{Provisional: true}.Edit(), false
		edit := func(me int, op Op) {
			machines[me].Edit(&topology.View{Nodes: nodes, Me: me, Self: nodes[me].ID, Serving: me == 0, Complete: true, Assigned: slot.Count}, op)(d)
		}
		op := func(*Register) error { ran = true; return nil }
		edit(1, op)
		require.False(t, ran)
		r, err := RegisterOf(d.State)
		require.NoError(t, err)
		machines[0].Accepted(r)
		if v := (&topology.View{Nodes: nodes, Self: nodes[0].ID, Serving: true, Complete: true}); machines[0].Next(0, v, nil) == Publish {
			edit(0, nil)
		}
		edit(1, op)
		require.Equal(t, want, ran, "the shard is at step %d", shardSeq)
	}
}

func TestOnlyAShardAbortsAChangeInAProvisionalState(t *testing.T) {
	nodes := []topology.Node{{ID: bus.NodeID{1}, SlotCount: 1}, {ID: bus.NodeID{2}}}
	pending := State{Cluster: bus.ClusterID(0).String(), Seq: 2, Change: &Change{}}
	for me, want := range []Action{Abort, Wait} {
		var m Machine
		m.SetCluster(bus.ClusterID(0))
		m.Accepted(Register{Head: pending, Chosen: pending, provisional: true, exists: true})
		v := &topology.View{Nodes: nodes, Me: me, Self: nodes[me].ID, Serving: true, Complete: true}
		m.Next(0, v, nil)
		require.Equal(t, want, m.Next(VoteTimeout, v, nil))

		m.Accepted(Register{Head: pending, Chosen: pending, exists: true})
		require.Equal(t, Wait, m.Next(VoteTimeout, v, nil), "the timeout begins again with the end of the provisional state")
		require.Equal(t, Abort, m.Next(2*VoteTimeout, v, nil))
	}
}
