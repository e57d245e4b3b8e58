package slotplan

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/placement"
	"github.com/sextantdb/sextant/store/slot"
)

func primaries(n int) (nodes []nodelist.Node) {
	for i, r := range placement.Ranges(n) {
		nodes = append(nodes, nodelist.Node{ID: string(rune('a' + i)), Flags: []string{"master"}, Slots: slot.SetOf(r)})
	}
	return nodes
}

// planWithRoom returns the bytes that each shard receives, and whether the goals are reached.
func planWithRoom(shards []Shard, size func(slot.Slot) int64, room map[string]int64) (map[string]int64, bool) {
	for i := range shards {
		shards[i].Room = room[shards[i].ID]
	}
	transfers, received := Plan(shards, size), map[string]int64{}
	for _, t := range transfers {
		for s := range t.Slots.All {
			received[t.To] += size(s)
		}
	}
	return received, Reaches(shards, transfers)
}

func TestLargeSlotGoesOnlyWhereItFits(t *testing.T) {
	sizes := [slot.Count]int64{0: 100}
	for name, c := range map[string]struct {
		weight         float32
		room, received map[string]int64
		reached        bool
	}{
		"one target has room":     {0, map[string]int64{"b": 99, "c": 100}, map[string]int64{"b": 0, "c": 100}, true},
		"the other has room":      {0, map[string]int64{"b": 100, "c": 99}, map[string]int64{"b": 100, "c": 0}, true},
		"the slot can stay":       {0.5, map[string]int64{"b": 99, "c": 99}, map[string]int64{"b": 0, "c": 0}, true},
		"the slot fits no target": {0, map[string]int64{"b": 99, "c": 99}, map[string]int64{"b": 0, "c": 0}, false},
	} {
		shards, err := ByWeight(primaries(3), Weighting{Weights: map[string]float32{"a": c.weight}})
		require.NoError(t, err)
		received, reached := planWithRoom(shards, func(s slot.Slot) int64 { return sizes[s] }, c.room)
		require.Equal(t, c.received, received, name)
		require.Equal(t, c.reached, reached, name)
	}
}

func TestFullTargetMissesItsGoal(t *testing.T) {
	received, reached := planWithRoom(Without(primaries(3), "a"), func(slot.Slot) int64 { return 1 }, map[string]int64{"b": 99, "c": slot.Count})
	require.Equal(t, map[string]int64{"b": 99, "c": 5461 - 99}, received)
	require.False(t, reached)
}

func TestSourcesShareTheRoomOfATarget(t *testing.T) {
	shards, err := ByWeight(primaries(4), Weighting{Weights: map[string]float32{"a": 0, "b": 0, "c": 0}})
	require.NoError(t, err)
	received, reached := planWithRoom(shards, func(slot.Slot) int64 { return 1 }, map[string]int64{"d": 5000})
	require.Equal(t, map[string]int64{"d": 5000}, received)
	require.False(t, reached)
}
