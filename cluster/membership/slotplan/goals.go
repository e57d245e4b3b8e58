package slotplan

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/store/slot"
)

// Weighting has the fields of manage.RebalanceOptions.
type Weighting struct {
	Weights   map[string]float32
	Threshold float32
	UseEmpty  bool
}

// Weight returns a primary's weight, and whether it takes part in the rebalancing. A witness only gives slots away.
func (o Weighting) Weight(n *nodelist.Node) (w float32, takesPart bool) {
	w, given := o.Weights[n.ID]
	if !given && !n.Witness {
		w = 1
	}
	return w, !n.Slots.Empty() || o.UseEmpty && !n.Witness
}

// participants returns the primaries that take part, and the sum of their weights.
func (o Weighting) participants(nodes []nodelist.Node) (primaries []*nodelist.Node, weights float32, _ error) {
	known := map[string]bool{}
	for i := range nodes {
		n := &nodes[i]
		if n.Replica() {
			continue
		}
		known[n.ID] = true
		switch w, takesPart := o.Weight(n); {
		case math.IsNaN(float64(w)) || math.IsInf(float64(w), 0):
			return nil, 0, fmt.Errorf("the weight of %s is not a finite number", n.ID)
		case w < 0:
			return nil, 0, fmt.Errorf("the weight of %s is negative", n.ID)
		case n.Witness && w > 0:
			return nil, 0, fmt.Errorf("%s is a witness, which holds no data", n.Addr())
		case takesPart:
			primaries, weights = append(primaries, n), weights+w
		}
	}
	for id := range o.Weights {
		if !known[id] {
			return nil, 0, fmt.Errorf("No such master node %s", id)
		}
	}
	if weights == 0 {
		return nil, 0, errors.New("at least one weight must be greater than 0")
	}
	return primaries, weights, nil
}

// ByWeight returns the goals and the order of redis-cli --cluster rebalance, or nil if all primaries are within the threshold.
func ByWeight(nodes []nodelist.Node, o Weighting) (shards []Shard, _ error) {
	primaries, weights, err := o.participants(nodes)
	uneven, unclaimed := false, 0
	for _, n := range primaries {
		w, _ := o.Weight(n)
		have, want := n.Slots.Len(), int(slot.Count/weights*w)
		shards, unclaimed = append(shards, Shard{ID: n.ID, Slots: n.Slots, Goal: want}), unclaimed+have-want
		if have > 0 {
			uneven = uneven || math.Abs(100-100*float64(want)/float64(have)) > float64(cmp.Or(o.Threshold, 2))
		} else {
			uneven = uneven || want > 1
		}
	}
	if !uneven {
		return nil, err
	}
	for i := 0; unclaimed > 0; i = (i + 1) % len(shards) { // the receivers get the slots that rounding has left
		if s := &shards[i]; s.Surplus() <= 0 {
			s.Goal++
			unclaimed--
		}
	}
	slices.SortStableFunc(shards, func(a, b Shard) int { return a.Surplus() - b.Surplus() })
	return shards, nil
}

// Without returns the goals that empty one primary and even out the other primaries with slots. It is nil if either is missing.
func Without(nodes []nodelist.Node, id string) (shards []Shard) {
	leaving := slices.IndexFunc(nodes, func(n nodelist.Node) bool { return n.ID == id })
	for i := range nodes {
		if n := &nodes[i]; i != leaving && !n.Replica() && !n.Slots.Empty() {
			shards = append(shards, Shard{ID: n.ID, Slots: n.Slots, Goal: n.Slots.Len()})
		}
	}
	if leaving < 0 || len(shards) == 0 {
		return nil
	}
	for range nodes[leaving].Slots.Len() {
		least := 0
		for i := range shards {
			if shards[i].Goal < shards[least].Goal {
				least = i
			}
		}
		shards[least].Goal++
	}
	slices.SortFunc(shards, func(a, b Shard) int { return cmp.Compare(a.ID, b.ID) })
	return append(shards, Shard{ID: id, Slots: nodes[leaving].Slots})
}
