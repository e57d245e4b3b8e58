package members

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/internal/membership/placement"
	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/store/slot"
)

func TestMovesAreChosenBySizeIfATargetWouldEvict(t *testing.T) {
	var nodes []manage.Node
	for i, r := range placement.Ranges(3) {
		nodes = append(nodes, manage.Node{ID: "abc"[i:][:1], Flags: []string{"master"}, Slots: slot.SetOf(r)})
	}
	sizes := &manage.SlotLoads{0: 100}
	for _, weight := range []float32{0, 0.5} {
		_, byCount, err := manage.Rebalance(nodes, manage.RebalanceOptions{Weights: map[string]float32{"a": weight}})
		require.NoError(t, err)
		large := byCount[0]
		require.Zero(t, large.Slot)
		room := map[string]int64{"b": 100, "c": 100}
		require.Equal(t, byCount, packMoves(nodes, byCount, sizes, room), "the plan fits")

		room[large.To] = 99
		bySize := packMoves(nodes, byCount, sizes, room)
		require.Len(t, bySize, len(byCount))
		require.NotContains(t, bySize, large)
	}
	drain := manage.Drain(nodes, "a")
	require.Equal(t, drain, packMoves(nodes, drain, sizes, map[string]int64{"b": 99, "c": 99}), "no plan fits")
	for s := range sizes {
		sizes[s] = 1
	}
	require.Equal(t, drain, packMoves(nodes, drain, sizes, map[string]int64{"b": 99, "c": slot.Count}), "only other counts fit")
}
