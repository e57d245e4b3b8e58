package shape

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// filled returns a model whose slots have equal sizes, and fill each shard to a percentage.
func filled(t *testing.T, shards string, percent int64) *model {
	m := newModel(t, shards)
	for s := range m.bytes {
		m.bytes[s] = 100
	}
	m.maxMemory = m.used(&m.v.Nodes[0]) * 100 / percent
	return m
}

func TestStoppingShardMovesOnlyIfAllOfItFits(t *testing.T) {
	m := filled(t, "ab bc ca", 85)
	m.stop(5, 4)
	for range 2 * evacuationAttempts {
		s, refusal := m.fit(m.plan().step)
		require.ErrorIs(t, refusal, ErrNoRoom)
		m.edit(s.Claim())
		m.edit(s.Release(m.v, refusal))
	}
	require.Contains(t, m.plan().Problem, ErrNoRoom.Error())
	require.False(t, m.plan().Record.Resharding, "slots would move after the restart")

	m = filled(t, "ab bc ca", 66)
	m.stop(5, 4)
	require.False(t, m.run().Needed)
}

func TestStoppingCacheShedsOnlyWhatDoesNotFit(t *testing.T) {
	const slotBytes = 100
	for name, test := range map[string]struct {
		room, pinned, caches int64
		minKept, maxKept     int // whole slots in the first of two moves
		refused              bool
	}{
		"full targets":         {room: -5},
		"some room":            {room: 1000 * slotBytes, minKept: 1000, maxKept: 1000},
		"pinned keys that fit": {room: 1000 * slotBytes, pinned: 10, minKept: 500, maxKept: 1000},
		"too many pinned keys": {room: 1000 * slotBytes, pinned: 40, refused: true},
		"targets with caches":  {room: -5, pinned: 10, caches: 600 * slotBytes},
		"too small caches":     {room: -5, pinned: 10, caches: 500 * slotBytes, refused: true},
	} {
		m := filled(t, "ab bc ca", 100)
		m.stop(5, 4)
		step := m.plan().step
		require.True(t, step.Evacuates(), name)
		s, err := step.FitCache(func(slot.Slot) int64 { return slotBytes }, func(slot.Slot) int64 { return test.pinned },
			[]int64{test.room, test.room}, []int64{test.caches, test.caches})
		if test.refused {
			require.ErrorIs(t, err, ErrNoRoom, name)
			require.True(t, s.Shed.Empty(), name)
			continue
		}
		require.NoError(t, err, name)
		kept := len(s.Slots) - s.Shed.Len()
		require.NotEmpty(t, s.Slots, name)
		require.True(t, test.minKept <= kept && kept <= test.maxKept, "%s: %d slots keep their keys", name, kept)
		require.LessOrEqual(t, int64(kept)*slotBytes+int64(s.Shed.Len())*test.pinned, max(test.room+test.caches/2, 0), name)
		require.Equal(t, test.caches > 0, s.Evicts, name)

		m.edit(s.CountDropped(m.v, 7))
		require.Equal(t, map[string]int64{m.v.Nodes[4].ID.String(): 7, m.v.Nodes[5].ID.String(): 7}, m.plan().Record.Dropped, name)
		m.edit(Announce(m.v, Activity{}))
		require.Len(t, m.plan().Record.Dropped, 1, name)
	}
}

func TestShardHasNoFilesOnlyIfEveryNodeSaysSo(t *testing.T) {
	m := filled(t, "ab bc ca", 100)
	announce := func(i int, a Activity) bool {
		v := *m.v
		v.Self = v.Nodes[i].ID
		m.edit(Announce(&v, a))
		return m.plan().Record.HasNoFiles(m.v, v.Nodes[i].Shard)
	}
	fileless := Activity{Stopping: true, Fileless: true}
	require.False(t, announce(4, fileless), "the replica has not announced a stop")
	require.False(t, announce(5, Activity{Stopping: true}), "the replica has files")
	require.True(t, announce(5, fileless))
	require.False(t, announce(5, Activity{}), "the replica has restarted")
}

func TestUndersizedNodeGetsNoShard(t *testing.T) {
	withSmall := func(shards string, percent int64, small int) *model {
		m := filled(t, shards, percent)
		m.smaller = map[*node]int64{&m.v.Nodes[small]: m.used(&m.v.Nodes[0]) / 2}
		return m
	}
	m := withSmall("ab abcc", 90, 5)
	m.stop(1, 0)
	m.run()
	require.Equal(t, m.v.Nodes[0].Shard, m.v.Nodes[4].Shard, "another spare takes the shard")

	m = withSmall("ab abc", 40, 4)
	m.v.Nodes[3].Health = topology.Failed
	m.stop(1, 0)
	require.False(t, m.run().Needed, "the slots move instead")

	m = withSmall("ab", 90, 1)
	m.v.Nodes[1].Role, m.v.Nodes[1].Shard = topology.RolePrimary, bus.ShardID{9}
	m.declare(Spec{1, 1, 0})
	require.Contains(t, m.run().Problem, ErrNoRoom.Error(), "a missing replica")
	m.stop(0)
	require.True(t, m.run().Unfit, "there is no other shard")

	m = withSmall("ab", 90, 1)
	m.declare(Spec{1, 0, 0}, m.v.Nodes[0].ID.String())
	require.Contains(t, m.run().Problem, ErrNoRoom.Error(), "a handover")

	m = withSmall("aaa bbb", 90, 2)
	m.declare(Spec{2, 2, 0})
	m.smaller[&m.v.Nodes[5]] = 1
	require.Equal(t, Settled, m.run().State, "exchanges end")
}

func TestPlacementRepairThatDoesNotFitEnds(t *testing.T) {
	m := filled(t, "aa bb", 60)
	m.declare(Spec{2, 1, 0})
	require.Contains(t, m.run().Next, "no room")
	require.Zero(t, m.moved)
}

func TestLargeSlotMovesToTheShardWithRoom(t *testing.T) {
	m := newModel(t, "a a a a")
	m.maxMemory, m.bytes[0], m.bytes[4096], m.bytes[8192], m.bytes[12288] = 360, 190, 190, 50, 190
	m.declare(Spec{3, 0, 0})
	require.Equal(t, Settled, m.run().State)
	require.Equal(t, 3, m.v.Size)
}

func TestRandomSizesReachTheShapeOrAreRefused(t *testing.T) {
	outcomes := map[State]int{}
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 1))
		m := filled(t, strings.Repeat("ab ", 2+r.IntN(4)), 100)
		for range r.IntN(10) {
			m.bytes[r.IntN(slot.Count)] = r.Int64N(m.maxMemory)
		}
		var total int64
		for _, n := range dataNodes(m.v) {
			total, m.maxMemory = total+m.used(n), max(m.maxMemory, m.used(n))
		}
		m.maxMemory += r.Int64N(m.maxMemory)
		shards := 1 + r.IntN(len(m.v.Nodes))
		m.declare(Spec{shards, 0, 0})
		p := m.run()
		outcomes[p.State]++
		if p.State == Settled {
			require.Equal(t, shards, m.v.Size, "seed %d", seed)
		} else {
			require.Contains(t, p.Problem, ErrNoRoom.Error(), "seed %d", seed)
			require.Greater(t, total, m.maxMemory*int64(shards)*3/4, "seed %d", seed)
		}
	}
	require.Len(t, outcomes, 2)
}

func TestShardThatDoesNotFitDelaysNoOther(t *testing.T) {
	m := newModel(t, "a b c")
	m.maxMemory, m.bytes[0], m.bytes[6000], m.bytes[12000] = 100, 90, 10, 50
	m.stop(1, 0)
	s, refusal := m.fit(m.plan().step)
	m.edit(s.Claim())
	m.edit(s.Release(m.v, refusal))
	require.False(t, m.plan().Unfit, "its stop would end the other evacuation")
	m.v.Me = 1
	require.False(t, m.run().Unfit)
	require.Zero(t, m.v.Nodes[1].SlotCount)
	m.v.Me = 0
	require.True(t, m.plan().Unfit)
}

func TestBalancingStopsAtAFullTargetAndResumes(t *testing.T) {
	m := newModel(t, "ab")
	for s := 0; s < slot.Count; s += 2 {
		m.bytes[s] = 1
	}
	m.maxMemory = 1000
	m.declare(Spec{2, 0, 0})
	require.True(t, m.run().Uneven)
	require.Len(t, m.v.Nodes[1].Ranges, 1)

	m.maxMemory = slot.Count
	m.declare(Spec{2, 0, 0})
	require.False(t, m.run().Uneven)
	require.Equal(t, slot.Count/2, m.v.Nodes[1].SlotCount)
}

func TestRenewedHoldsDoNotDelayAnEvacuation(t *testing.T) {
	m := newModel(t, "a b c")
	m.stop(2)
	s := m.plan().step
	m.edit(Hold(m.v.Nodes[0].ID, 0))
	require.Empty(t, m.edit(s.Claim()))
}
