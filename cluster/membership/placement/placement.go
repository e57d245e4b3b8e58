// Package placement distributes slots over shards, and the copies of each shard over zones and hosts. It is pure and
// deterministic, so nodes with the same input reach the same result. It does not know how a placement is carried out.
package placement

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/store/slot"
)

// Unplaced is the shard of a node that has none yet.
const Unplaced = -1

// Node is a node's failure domains and its shard.
type Node struct {
	Zone  string // "" if unknown
	Host  string
	Shard int // an index, or Unplaced
}

// The costs of a placement. Each outweighs any sum of the later ones.
const (
	zoneCost = 1 << 20 // two copies in one zone
	hostCost = 1 << 10 // two copies on one host
	moveCost = 1       // a node changes its shard
)

// overlap is the cost of keeping two copies of a shard on a and b.
func overlap(a, b Node) (cost int) {
	if a.Zone != "" && a.Zone == b.Zone {
		cost += zoneCost
	}
	if a.Host == b.Host {
		cost += hostCost
	}
	return cost
}

// Spread returns the indexes of the first n nodes of an order in which zones, and then hosts, alternate. Ties keep the given order.
func Spread(nodes []Node, n int) (order []int) {
	cost, taken := make([]int, len(nodes)), make([]bool, len(nodes))
	for range min(n, len(nodes)) {
		best := -1
		for i := range nodes {
			if !taken[i] && (best < 0 || cost[i] < cost[best]) {
				best = i
			}
		}
		order, taken[best] = append(order, best), true
		for i := range nodes {
			cost[i] += overlap(nodes[i], nodes[best])
		}
	}
	return order
}

// Assign gives each unplaced node a shard below shards, and moves no other node. It fills the smallest shards first, and then
// separates the copies of each shard by zone and host. REQUIRES: shards > 0.
func Assign(nodes []Node, shards int) { assign(nodes, shards, nil) }

// assign is Assign for nodes that prefer to stay in the shard that home gives by index.
func assign(nodes []Node, shards int, home []int) {
	members := make([][]int, shards)
	var movable []int
	for i, n := range nodes {
		if n.Shard == Unplaced {
			movable = append(movable, i)
		} else {
			members[n.Shard] = append(members[n.Shard], i)
		}
	}
	// cost is that of node i in a shard, in place of node except.
	cost := func(i, shard, except int) (sum int) {
		if home != nil && home[i] != shard {
			sum = moveCost
		}
		for _, j := range members[shard] {
			if j != except {
				sum += overlap(nodes[i], nodes[j])
			}
		}
		return sum
	}
	for _, i := range movable {
		best := 0
		for s := range members {
			if cmp.Or(len(members[s])-len(members[best]), cost(i, s, i)-cost(i, best, i)) < 0 {
				best = s
			}
		}
		nodes[i].Shard, members[best] = best, append(members[best], i)
	}
	for improved := true; improved; { // each exchange lowers the total cost
		improved = false
		for k, i := range movable {
			for _, j := range movable[k+1:] {
				a, b := nodes[i].Shard, nodes[j].Shard
				if a != b && cost(i, b, j)+cost(j, a, i) < cost(i, a, i)+cost(j, b, j) {
					members[a][slices.Index(members[a], i)], members[b][slices.Index(members[b], j)] = j, i
					nodes[i].Shard, nodes[j].Shard, improved = b, a, true
				}
			}
		}
	}
}

// Ranges cuts the slots into n ranges. It uses single precision, as redis-cli does, so that the boundaries are the same.
func Ranges(n int) (out []slot.Range) {
	per := slot.Count / float32(n)
	cursor := float32(0)
	first := 0
	for i := range n {
		last := int(math.Round(float64(cursor + per - 1)))
		if last > slot.Count || i == n-1 {
			last = slot.Count - 1
		}
		last = max(last, first)
		out = append(out, slot.Range{First: slot.Slot(first), Last: slot.Slot(last)})
		first = last + 1
		cursor += per
	}
	return out
}

// CompareNames orders host names and addresses with their numbers by value, so that "pod-9" precedes "pod-10".
func CompareNames(a, b string) int {
	const digits = "0123456789"
	for a != "" && b != "" {
		n, m := len(a)-len(strings.TrimLeft(a, digits)), len(b)-len(strings.TrimLeft(b, digits))
		if n == 0 || m == 0 {
			n, m = 1, 1
		}
		if order := cmp.Or(n-m, strings.Compare(a[:n], b[:m])); order != 0 {
			return order
		}
		a, b = a[n:], b[m:]
	}
	return len(a) - len(b)
}
