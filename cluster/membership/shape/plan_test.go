package shape

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/membership/placement"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// model is a cluster in which each step takes effect at once. Replicas synchronize only when the planner waits.
type model struct {
	t       *testing.T
	v       *topology.View
	state   shared.State
	migrate bool // a drained shard's nodes follow its slots
	steps   []string
	moved   int

	bytes     [slot.Count]int64
	maxMemory int64
	smaller   map[*node]int64 // replaces maxMemory
	pinned    bool            // cluster-allow-replica-migration no
}

// newModel takes one word per shard, with the zone of each node. The primary comes first.
func newModel(t *testing.T, shards string) *model {
	words := strings.Fields(shards)
	v := &topology.View{Self: bus.NodeID{1}, Complete: true, HasQuorum: true, Assigned: slot.Count, Size: len(words)}
	for i, r := range placement.Ranges(len(words)) {
		for k, zone := range words[i] {
			id := len(v.Nodes)
			n := node{ID: bus.NodeID{byte(id + 1)}, Shard: bus.ShardID{byte(i + 1)}, Host: fmt.Sprint("n", id), Port: 1, Zone: string(zone),
				Role: topology.RoleReplica, Linked: true, InSync: true, Myself: true}
			if k == 0 {
				own(&n, slot.SetOf(r))
			}
			v.Nodes = append(v.Nodes, n)
		}
	}
	return &model{t: t, v: v, steps: []string{shards}}
}

func own(n *node, s slot.Set) {
	n.Role, n.Ranges, n.SlotCount, n.InSync = topology.RolePrimary, s.Ranges(), s.Len(), true
}

func (m *model) edit(e Edit) string {
	d := m.state.Edit()
	refusal := e.Apply(d)
	m.state = d.State
	return string(refusal)
}

func (m *model) declare(s Spec, chosen ...string) {
	retiring, err := m.plan().Surplus(m.v, s, chosen...)
	require.NoError(m.t, err)
	require.Empty(m.t, m.edit(Declare(m.v, Read(m.state).Version, s, 0, retiring)))
}
func (m *model) plan() *Plan { return new(Next(m.v, Read(m.state), Settings{1, !m.pinned})) }

func (m *model) used(n *node) (bytes int64) {
	for s := range new(slot.SetOf(n.Ranges...)).All {
		bytes += m.bytes[s]
	}
	return bytes
}

func (m *model) fit(s *Step) (*Step, error) {
	if s.Copies != nil {
		return s, s.Admit(capacity.Node{Max: cmp.Or(m.smaller[s.Actor], m.maxMemory)}, capacity.Node{Max: m.maxMemory, Used: m.used(s.Copies)}, 0)
	}
	var room []int64
	for _, d := range s.Destinations {
		room = append(room, m.maxMemory-m.used(d.Primary))
	}
	if room == nil {
		return s, nil
	}
	return s.Fit(func(x slot.Slot) int64 { return m.bytes[x] }, room)
}

func (m *model) stop(indexes ...int) {
	for _, i := range indexes {
		m.v.Me, m.v.Self = i, m.v.Nodes[i].ID
		m.edit(Announce(m.v, Activity{Stopping: true}))
	}
}

func (m *model) perform(s *Step) {
	n := s.Actor
	shard := slices.DeleteFunc(dataNodes(m.v), func(x *node) bool { return x.Shard != n.Shard })
	primary := first(shard, func(x *node) bool { return x.SlotCount > 0 })
	follow := func(x *node) { x.Role, x.Shard, x.InSync = topology.RoleReplica, s.Target.Shard, false }
	if (s.Kind == Replicate || s.Kind == Detach) && primary != nil && n.InSync && s.spec.Replicas > 0 {
		require.Greater(m.t, count(shard, inSync), 2, "the last spare copy is given up: %q", m.steps)
	}
	if limit, small := m.smaller[n]; small && (s.Kind == Replicate || s.Kind == Promote) {
		require.LessOrEqual(m.t, m.used(cmp.Or(s.Target, primary)), limit, "keys are evicted: %q", m.steps)
	}
	switch s.Kind {
	case Replicate:
		follow(n)
	case Detach:
		n.Role, n.Shard = topology.RolePrimary, bus.ShardID{0, byte(len(m.steps))}
	case Promote:
		own(n, slot.SetOf(primary.Ranges...))
		primary.Role, primary.Ranges, primary.SlotCount = topology.RoleReplica, nil, 0
	case Move:
		from, to := slot.SetOf(n.Ranges...), slot.SetOf(s.Target.Ranges...)
		for _, x := range s.Slots {
			from.Remove(x)
			to.Add(x)
		}
		own(n, from)
		own(s.Target, to)
		require.LessOrEqual(m.t, m.used(s.Target), m.maxMemory, "keys are evicted: %q", m.steps)
		m.moved, m.v.Size = m.moved+len(s.Slots), count(dataNodes(m.v), func(x *node) bool { return x.SlotCount > 0 })
		for _, x := range shard {
			if from.Empty() && m.migrate {
				follow(x)
			}
		}
	}
}

func (m *model) run() *Plan {
	for {
		p := m.plan()
		if !p.ready || p.State == Waiting {
			n := first(dataNodes(m.v), func(n *node) bool { return !n.InSync })
			if n == nil {
				return p
			}
			n.InSync = true
			continue
		}
		m.steps = append(m.steps, p.Next)
		require.Less(m.t, len(m.steps), 150, "no end: %q", m.steps)
		s, refusal := m.fit(p.step)
		require.Empty(m.t, m.edit(s.Claim()))
		require.False(m.t, m.plan().ready, "a second step may start")
		require.True(m.t, m.plan().Confirms(p.step))
		if refusal == nil {
			m.perform(s)
		}
		m.edit(s.Release(m.v, refusal))
	}
}

func TestRandomLayoutsReachTheDeclaredShape(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		spec := Spec{1 + r.IntN(5), r.IntN(3), r.IntN(3) / 2}
		nodes, zones := spec.Nodes()+r.IntN(2)*r.IntN(5), 1+r.IntN(4)
		words := make([]string, 1+r.IntN(min(nodes, 6)))
		for i := range nodes {
			if i >= len(words) {
				i = r.IntN(len(words))
			}
			words[i] += string(rune('a' + r.IntN(zones)))
		}
		m := newModel(t, strings.Join(words, " "))
		for i, k := range r.Perm(nodes) {
			m.v.Nodes[i].Host = fmt.Sprint("n", k)
		}
		m.migrate = seed%2 == 0
		if seed%3 == 0 {
			m.run()
			require.Zero(t, m.moved, "slots have moved without a declaration")
		}
		m.declare(spec)
		p := m.run()
		require.True(t, p.State == Settled && p.Drained && p.Problem == "", "seed %d: %+v after %q", seed, p, m.steps)
		require.False(t, p.Record.WasSharded)
		l := arrange(m.v, p.Record, 0)
		require.Len(t, l.serving, spec.Shards)
		for _, g := range l.serving {
			require.Greater(t, len(g.staying), spec.Replicas)
			require.Contains(t, g.staying, g.primary)
			require.InDelta(t, slot.Count/spec.Shards, g.slots(), 2)
		}
	}
}

func TestPlacementMovesSlotsOnlyWithoutASpareCopy(t *testing.T) {
	for shards, spec := range map[string]Spec{"aa bc bc": {3, 1, 0}, "aa bb": {2, 1, 0}, "aa bc aba": {3, 1, 1}, "aab bcc": {2, 2, 0}, "a bc cab": {3, 1, 0}} {
		m := newModel(t, shards)
		m.declare(spec)
		require.NotEmpty(t, m.plan().Problem, shards)
		require.Empty(t, arrange(m.v, m.run().Record, 0).narrow(), shards)
		require.Equal(t, shards == "aa bc bc" || shards == "aa bb", m.moved > 0, shards)
	}
}

func TestPlacementMovesSlotsOnlyOnRequest(t *testing.T) {
	spec := Spec{2, 1, 0}
	m := newModel(t, "aa bb")
	adopt := func() *Plan {
		require.Empty(t, m.edit(Adopt(m.v, Read(m.state).Version, spec, 0, nil)))
		return m.run()
	}
	adopt()
	require.NotEmpty(t, adopt().Problem)
	require.Zero(t, m.moved)
	m.declare(spec)
	require.Empty(t, adopt().Problem)

	m = newModel(t, "ab ba")
	m.declare(spec)
	m.run()
	m.v.Nodes[1].Zone, m.v.Nodes[3].Zone = "a", "b"
	require.Contains(t, adopt().Next, "sextant cluster scale")
	require.Zero(t, m.moved)
}

func TestPinnedReplicasMoveOnlyOnRequest(t *testing.T) {
	m := newModel(t, "a bc cab")
	m.pinned = true
	require.Contains(t, m.run().Next, "cluster-allow-replica-migration")
	m.declare(Spec{3, 1, 0})
	require.Equal(t, Settled, m.run().State)
}

func TestEmptyPrimaryFillsAShardOnlyUnderADeclaration(t *testing.T) {
	m := newModel(t, "ab ca")
	m.v.Nodes[3].Role, m.v.Nodes[3].Shard = topology.RolePrimary, bus.ShardID{9}
	require.Empty(t, m.plan().Next)
	m.declare(Spec{2, 1, 0})
	require.Equal(t, "make n3:1 a replica of n2:1", m.plan().Next)
}

func TestSupersededRequestsDoNothing(t *testing.T) {
	m := newModel(t, "ab bc ca")
	m.declare(Spec{2, 1, 0})
	require.False(t, m.plan().Drained)
	s := m.plan().step
	require.Empty(t, m.edit(s.Claim()))
	m.declare(Spec{3, 1, 0})
	require.True(t, m.plan().Cancels(s))
	m.edit(s.Release(m.v, nil))
	for _, late := range []Edit{s.Claim(), Declare(m.v, 1, Spec{2, 1, 0}, 0, nil), Hold(m.v.Self, 1)} {
		require.Equal(t, ErrSuperseded.Error(), m.edit(late))
	}
	require.Equal(t, Settled, m.run().State)
	require.Zero(t, m.moved)
}

func TestNoStepStarts(t *testing.T) {
	for reason, prepare := range map[string]func(*model){
		"paused":    func(m *model) { m.edit(Pause(true)) },
		"held":      func(m *model) { m.edit(Hold(m.v.Self, 0)) },
		"no quorum": func(m *model) { m.v.HasQuorum = false },
		"failover":  func(m *model) { m.v.Nodes[1].Health = topology.Suspect },
	} {
		m := newModel(t, "a bc cab")
		require.True(t, m.plan().ready)
		prepare(m)
		require.False(t, m.plan().ready, reason)
	}
}

func TestRestartingReplicaIsNotReplacedAtOnce(t *testing.T) {
	const timeout = 15 * core.Second
	m, machine := newModel(t, "ab cab"), Machine{}
	m.v.Nodes[1].Health = topology.Failed
	require.Nil(t, machine.Start(m.plan(), 0, timeout))
	require.Nil(t, machine.Start(m.plan(), timeout, timeout))
	require.NotNil(t, machine.Start(m.plan(), 2*timeout, timeout))
}

func TestRetiringNodeIsForgottenSoonOnlyAfterAnAnnouncedStop(t *testing.T) {
	m, machine := newModel(t, "abc"), Machine{}
	m.declare(Spec{1, 1, 0})
	m.run()
	m.v.Nodes[2].Health = topology.Failed
	require.Nil(t, machine.Start(m.plan(), 0, core.Second))
	require.Nil(t, machine.Start(m.plan(), 10*core.Second, core.Second))
	m.stop(2)
	require.Equal(t, Forget, machine.Start(m.plan(), 10*core.Second, core.Second).Kind)
}

func TestStoppingNodes(t *testing.T) {
	m := newModel(t, "ab bc ca")
	m.stop(4)
	require.Equal(t, &m.v.Nodes[5], m.run().Successor)
	m.stop(5)
	require.True(t, m.plan().Needed)
	m.edit(Pause(true))
	require.False(t, m.run().Needed)
	require.Zero(t, m.v.Nodes[4].SlotCount)
	require.Equal(t, "the cluster has 2 of 3 shards", m.plan().Problem)

	m = newModel(t, "ab bc")
	m.stop(2, 3)
	for range 3 {
		s := m.plan().step
		require.Equal(t, Move, s.Kind)
		m.edit(s.Claim())
		m.edit(s.Release(m.v, errors.New("connection refused")))
	}
	require.Equal(t, "make n1:1 a replica of n2:1", m.plan().Next)
	s := m.plan().step
	m.edit(s.Claim())
	require.True(t, m.plan().Confirms(s))
	m.stop(1, 0)
	require.False(t, m.plan().Needed, "the whole cluster stops")
}

func FuzzRecord(f *testing.F) {
	f.Add(`{"version":1,"shards":2,"replicas":1,"resharding":true,"retiring":["n0:1"],"draining":["x"]}`)
	f.Add(`{"version":1,"shards":-1}`)
	f.Fuzz(func(t *testing.T, text string) {
		d := shared.State{}.Edit()
		d.Set(shared.Shape, entryName, text)
		require.True(t, Next(newModel(t, "aa bc b").v, Read(d.State), Settings{1, true}).Spec.Valid())
	})
}

func TestAnEmptyShardIsLedByTheSuccessorOfItsFailedPrimary(t *testing.T) {
	m := newModel(t, "a")
	for i, health := range []topology.Health{topology.Failed, topology.Online} {
		m.v.Nodes = append(m.v.Nodes, node{
			ID: bus.NodeID{byte(i + 2)}, Shard: bus.ShardID{2}, Host: fmt.Sprint("n", i+1), Port: 1,
			Role: topology.RolePrimary, Health: health, Linked: health == topology.Online,
		})
	}
	l := arrange(m.v, Record{Version: 1, Spec: Spec{Shards: 2}, Resharding: true}, 0)
	require.Len(t, l.kept, 2)
	require.Equal(t, "n2", l.kept[1].primary.Host)
}

// The chart adds Pods to one shard, and Kubernetes spreads them over the zones in any order.
func TestGrowingFromOneShardSurvivesAnyZone(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	for _, spec := range []Spec{{2, 2, 0}, {3, 2, 0}, {3, 2, 1}, {3, 1, 0}, {3, 1, 1}, {4, 2, 0}, {5, 2, 0}, {6, 1, 0}} {
		for range 10 {
			var zones []byte
			for len(zones) < spec.Nodes() {
				for _, i := range r.Perm(3) {
					zones = append(zones, "abc"[i])
				}
			}
			m := newModel(t, string(zones[:spec.Nodes()]))
			m.declare(spec)
			m.run()
			nodes := m.v.Nodes
			perZone, total := map[string]int{}, 0
			for i, votes := range core.PlannedVotes(nodes) {
				perZone[nodes[i].Zone] += votes
				total += votes
			}
			for zone, votes := range perZone {
				require.Less(t, 2*votes, total, "zone %s of %v: %q", zone, spec, m.steps)
			}
		}
	}
}
