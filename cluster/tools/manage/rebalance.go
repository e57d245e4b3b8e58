package manage

import (
	"fmt"
	"math"
	"sort"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/slotplan"
	"github.com/sextantdb/sextant/store/slot"
)

// Move takes one slot from a primary to another; ids.
type Move struct {
	Slot     slot.Slot
	From, To string
}

// Transfers are slots that go from one primary to another together.
type Transfers struct {
	From, To string
	Slots    slot.Set
}

// Group puts moves between the same two primaries together, at most n slots each, in order.
func Group(moves []Move, n int) (groups []Transfers) {
	for _, m := range moves {
		last := len(groups) - 1
		if last < 0 || groups[last].From != m.From || groups[last].To != m.To || groups[last].Slots.Len() >= n {
			groups = append(groups, Transfers{From: m.From, To: m.To})
			last++
		}
		groups[last].Slots.Add(m.Slot)
	}
	return groups
}

// Reshard picks n slots from the sources for target, from each in proportion to what it
// has, its lowest slots first, the largest source first: redis-cli's choice.
func Reshard(sources []nodelist.Node, target string, n int) (moves []Move, err error) {
	total := 0
	sorted := make([]*nodelist.Node, 0, len(sources))
	for i := range sources {
		if sources[i].ID == target {
			return nil, fmt.Errorf("the target %s cannot be a source too", target)
		}
		total += sources[i].Slots.Len()
		sorted = append(sorted, &sources[i])
	}
	if n < 1 || n > total {
		return nil, fmt.Errorf("cannot move %d slots: the sources have %d", n, total)
	}
	sort.SliceStable(sorted, func(i, j int) bool { return sorted[i].Slots.Len() > sorted[j].Slots.Len() })
	for i, s := range sorted {
		share := float64(float32(n) / float32(total) * float32(s.Slots.Len()))
		if i == 0 {
			share = math.Ceil(share)
		}
		count := int(share)
		for at := 0; count > 0 && len(moves) < n; count-- {
			next, ok := s.Slots.Next(at)
			if !ok {
				break
			}
			moves = append(moves, Move{next, s.ID, target})
			at = int(next) + 1
		}
	}
	return moves, nil
}

// RebalanceOptions are those of redis-cli --cluster rebalance.
type RebalanceOptions struct {
	Weights   map[string]float32 // by id; 1 unless given
	Threshold float32            // percent; nodes that are off by less stay; default 2
	UseEmpty  bool               // give slots to primaries without any
}

// Transfer is how many slots go from one primary to another.
type Transfer struct {
	From, To string
	Count    int
}

// Rebalance evens out the slots of primaries by weight. No transfers means that all are
// within the threshold. Moves lists every slot in order.
func Rebalance(nodes []nodelist.Node, o RebalanceOptions) (transfers []Transfer, moves []Move, err error) {
	shards, err := slotplan.ByWeight(nodes, slotplan.Weighting(o))
	planned := slotplan.Plan(shards, slotplan.Weightless)
	for _, t := range planned {
		transfers = append(transfers, Transfer{t.From, t.To, t.Slots.Len()})
	}
	return transfers, movesOf(planned), err
}

func movesOf(transfers []slotplan.Transfer) (moves []Move) {
	for _, t := range transfers {
		for s := range t.Slots.All {
			moves = append(moves, Move{s, t.From, t.To})
		}
	}
	return moves
}
