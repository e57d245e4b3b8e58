package manage

import (
	"cmp"
	"math"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/slotplan"
	"github.com/sextantdb/sextant/store/slot"
)

// SlotLoads is a measure of each slot, such as its memory or its commands per second.
type SlotLoads [slot.Count]float64

// Sum returns the load of slots.
func (l *SlotLoads) Sum(slots *slot.Set) (sum float64) {
	for s := range slots.All {
		sum += l[s]
	}
	return sum
}

// share is a primary during planning. excess is its load minus its goal.
type share struct {
	node         *nodelist.Node
	goal, excess float64
}

// RebalanceLoad evens out the load of the primaries by weight. A slot moves only if that brings two primaries closer to their
// goals, or if its primary has weight 0.
func RebalanceLoad(nodes []nodelist.Node, o RebalanceOptions, loads *SlotLoads) ([]Move, error) {
	_, bySlots, err := Rebalance(nodes, o) // also validates the options
	if err != nil {
		return nil, err
	}
	var shares []*share
	var total, weights float64
	for i := range nodes {
		n := &nodes[i]
		if weight, takesPart := slotplan.Weighting(o).Weight(n); takesPart && !n.Replica() {
			s := &share{node: n, goal: float64(weight), excess: loads.Sum(&n.Slots)}
			shares, total, weights = append(shares, s), total+s.excess, weights+s.goal
		}
	}
	if total == 0 {
		return bySlots, nil
	}
	uneven := false
	for _, s := range shares {
		s.goal *= total / weights
		s.excess -= s.goal
		uneven = uneven || 100*math.Abs(s.excess) > float64(cmp.Or(o.Threshold, 2))*s.goal || s.goal == 0 && !s.node.Slots.Empty()
	}
	if !uneven {
		return nil, nil
	}
	return shed(shares, loads, total/100), nil
}

func byExcess(a, b *share) int { return cmp.Compare(a.excess, b.excess) }

// shed places the slots above heavy first, largest first. The others follow in slot order, which keeps ranges together.
func shed(shares []*share, loads *SlotLoads, heavy float64) (moves []Move) {
	slices.SortStableFunc(shares, func(a, b *share) int { return byExcess(b, a) })
	takers := slices.DeleteFunc(slices.Clone(shares), func(s *share) bool { return s.goal == 0 })
	for _, from := range shares {
		order := slices.SortedStableFunc(from.node.Slots.All, func(a, b slot.Slot) int {
			return cmp.Compare(max(loads[b], heavy), max(loads[a], heavy))
		})
		to, left := slices.MinFunc(takers, byExcess), len(order)
		for _, s := range order {
			load := loads[s]
			if load > heavy || to.excess >= 0 {
				to = slices.MinFunc(takers, byExcess)
			}
			// A primary that lost its last slot would become a replica.
			if from.goal == 0 || left > 1 && from.excess > 0 && load > 0 && fits(load, from, to) {
				moves = append(moves, Move{s, from.node.ID, to.node.ID})
				from.excess, to.excess, left = from.excess-load, to.excess+load, left-1
			}
		}
	}
	slices.SortFunc(moves, func(a, b Move) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To), cmp.Compare(a.Slot, b.Slot))
	})
	return moves
}

// fits reports whether moving load narrows the gap without taking the giver far below its goal.
func fits(load float64, from, to *share) bool {
	return load < from.excess-to.excess && load <= from.excess+from.goal/200
}
