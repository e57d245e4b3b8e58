package formation

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/shape"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

func TestForgetAwaited(t *testing.T) {
	const primary, me, sibling, empty, stranger = 0, 1, 2, 3, 4
	down := func(i int) func(*step) { return func(s *step) { s.View.Nodes[i].Health = topology.Failed } }
	outsideSet := func(s *step) { s.View.Rec.ISR = s.View.Rec.ISR[:me] }
	for name, c := range map[string]struct {
		change  func(*step)
		forgets bool
	}{
		"the primary is replaced":       {func(*step) {}, true},
		"the shard has no keys":         {func(s *step) { s.Keys = 0 }, true},
		"the primary is only down":      {func(s *step) { s.View.Nodes[empty].IP = "10.0.0.9" }, false},
		"it is not suspected yet":       {func(s *step) { s.View.Nodes[primary].Health = topology.Online }, false},
		"the election does not wait":    {func(s *step) { s.View.Wait.Node = bus.NodeID{} }, false},
		"this copy is blank":            {func(s *step) { s.Keys, s.me.Offset = 0, 0 }, false},
		"this copy is outdated":         {outsideSet, false},
		"this node has handed over":     {func(s *step) { outsideSet(s); s.View.Rec.Keepers = []bus.NodeID{s.me.ID} }, true},
		"this node must not fail over":  {func(s *step) { s.me.NoFail = true }, false},
		"another copy is down":          {down(sibling), false},
		"another copy is loading":       {func(s *step) { s.View.Nodes[sibling].Loading = true }, false},
		"the address may be reassigned": {down(stranger), false},
		"the host name identifies it": {func(s *step) {
			down(stranger)(s)
			s.View.Nodes[primary].Host, s.View.Nodes[empty].Host = "a", "a"
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			v := &topology.View{HasQuorum: true}
			for i, shard := range []byte{1, 1, 1, 2, 3} {
				id := bus.NodeID{byte(i + 1)}
				v.Nodes = append(v.Nodes, topology.Node{ID: id, Shard: bus.ShardID{shard}, IP: fmt.Sprint("10.0.0.", i), Port: 6379,
					Myself: i == me, Linked: i != primary, PongMs: 1, Offset: 100})
				if i <= sibling {
					v.Rec.ISR = append(v.Rec.ISR, bus.NewMember(id, 1))
				}
			}
			old := &v.Nodes[primary]
			old.Health, old.SlotCount, v.Nodes[empty].IP, v.Wait.Node = topology.Failed, 1, old.IP, old.ID
			s := &step{Input: Input{View: v, Keys: 1}, me: &v.Nodes[me]}
			c.change(s)
			forgetAwaited(s)
			require.Equal(t, c.forgets, len(s.commands) == 1 && s.commands[0].Node == old.ID.String())
		})
	}
}

func TestUndersizedNodeDoesNotBecomeAReplica(t *testing.T) {
	for name, c := range map[string]struct {
		refusal              error
		replaces, disposable bool
		state                State
		replicates           bool
	}{
		"the shard fits":         {nil, true, false, Joining, true},
		"its size is unknown":    {errors.New("timeout"), false, false, Joining, false},
		"a successor waits":      {shape.ErrNoRoom, true, false, Waiting, false},
		"an extra node waits":    {shape.ErrNoRoom, false, false, Waiting, false},
		"the data is disposable": {shape.ErrNoRoom, true, true, Joining, true},
	} {
		v := &topology.View{Complete: true, HasQuorum: true, VotersSettled: true, VoterVer: 1, Assigned: slot.Count, Me: 1, Primary: -1, Nodes: []topology.Node{
			{ID: bus.NodeID{1}, Shard: bus.ShardID{1}, Host: "a", Port: 1, Role: topology.RolePrimary, Linked: true, SlotCount: slot.Count},
			{ID: bus.NodeID{2}, Shard: bus.ShardID{2}, Host: "b", Port: 1, Role: topology.RolePrimary, Linked: true, Myself: true},
		}}
		if c.replaces {
			v.Nodes = append(v.Nodes, topology.Node{ID: bus.NodeID{3}, Shard: bus.ShardID{1}, Host: "b", Port: 1, Health: topology.Failed})
		}
		var m Machine
		var out Output
		for range 2 {
			out = m.Step(Input{View: v, Disposable: c.disposable, Admit: func(*topology.Node) error { return c.refusal }})
			require.Equal(t, c.replicates, slices.ContainsFunc(out.Commands, func(a core.Admin) bool { return a.Kind == core.AdminReplicate }), name)
		}
		require.Equal(t, c.state, out.Status.State, name)
		require.NotEmpty(t, out.Status.Reason, name)
	}
}

func TestPrimaryOfRecordWithoutSlotsBecomesNoReplica(t *testing.T) {
	for _, recorded := range []bool{false, true} {
		v := &topology.View{VoterVer: 1, Complete: true, HasQuorum: true, Assigned: slot.Count, Role: topology.RolePrimary, Primary: -1}
		for i := range byte(2) {
			v.Nodes = append(v.Nodes, topology.Node{ID: bus.NodeID{i + 1}, Shard: bus.ShardID{i + 1}, IP: fmt.Sprint("10.0.0.", i), Port: 6379,
				Role: topology.RolePrimary, Myself: i == 0, Linked: true, PongMs: 1, SlotCount: int(i) * slot.Count})
		}
		if recorded {
			v.Rec.Primary = bus.NewMember(v.Nodes[0].ID, 1)
		}
		out := new(Machine).Step(Input{View: v, Admit: func(*topology.Node) error { return nil }})
		replicates := slices.ContainsFunc(out.Commands, func(a core.Admin) bool { return a.Kind == core.AdminReplicate })
		require.Equal(t, !recorded, replicates, out.Status)
	}
}
