package manage

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/store/slot"
)

func fourPrimaries() (nodes []nodelist.Node) {
	for i, id := range []string{"a", "b", "c", "d"} {
		nodes = append(nodes, nodelist.Node{ID: id, Slots: slot.SetOf(slot.Range{First: slot.Slot(i * 4096), Last: slot.Slot(i*4096 + 4095)})})
	}
	return nodes
}

func carryOut(t *testing.T, nodes []nodelist.Node, moves []Move) {
	for _, m := range moves {
		from, to := &nodes[m.From[0]-'a'], &nodes[m.To[0]-'a']
		require.True(t, from != to && from.Slots.Has(m.Slot))
		from.Slots.Remove(m.Slot)
		to.Slots.Add(m.Slot)
	}
}

func TestRebalanceLoadReachesWeightedGoals(t *testing.T) {
	for seed := range uint64(20) {
		r, nodes, total := rand.New(rand.NewPCG(seed, 0)), fourPrimaries(), 0.0
		var loads SlotLoads
		for s := range loads {
			loads[s] = r.Float64() * float64(s%9000)
			if r.IntN(4000) == 0 {
				loads[s] = 1e6
			}
			total += loads[s]
		}
		o := RebalanceOptions{Weights: map[string]float32{"a": 2, "b": 0}}
		moves, err := RebalanceLoad(nodes, o, &loads)
		require.NoError(t, err)
		carryOut(t, nodes, moves)
		require.True(t, nodes[1].Slots.Empty())
		for i, share := range []float64{0.5, 0, 0.25, 0.25} {
			require.InDelta(t, share, loads.Sum(&nodes[i].Slots)/total, 0.005, "seed %d", seed)
		}
	}
}

func TestRebalanceLoadLeavesDominantSlot(t *testing.T) {
	moves, err := RebalanceLoad(fourPrimaries(), RebalanceOptions{}, &SlotLoads{7: 1000, 8: 1})
	require.NoError(t, err)
	require.Len(t, moves, 1)
	require.EqualValues(t, 8, moves[0].Slot)
}

func TestWitnessReceivesNoSlots(t *testing.T) {
	nodes, err := ParseNodes("a a:1@2 master - 0 0 1 connected 0-16383\nb b:1@2 master - 0 0 1 connected\nw w:1@2 master - 0 0 1 connected\n")
	require.NoError(t, err)
	nodes[2].Witness = true
	transfers, _, err := Rebalance(nodes, RebalanceOptions{UseEmpty: true})
	require.NoError(t, err)
	require.Equal(t, []Transfer{{"a", "b", 8192}}, transfers)

	var loads SlotLoads
	for i := range loads {
		loads[i] = 1
	}
	moves, err := RebalanceLoad(nodes, RebalanceOptions{UseEmpty: true}, &loads)
	require.NoError(t, err)
	require.Len(t, Group(moves, len(moves)), 1)
	require.Equal(t, "b", moves[0].To)

	_, _, err = Rebalance(nodes, RebalanceOptions{UseEmpty: true, Weights: map[string]float32{"w": 1}})
	require.ErrorContains(t, err, "w:1 is a witness")
}
