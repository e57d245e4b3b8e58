package placement

import (
	"cmp"
	"slices"
)

// Member is a node of a cluster that is to be scaled.
type Member struct {
	Zone, Host string
	Primary    int  // the index of its shard's primary; its own for a primary
	Slots      int  // of a primary
	Leaves     bool // it is removed at the end
}

// Scale chooses the nodes that lead the given number of shards, and distributes the others evenly over them. It returns the index of
// each member's leader: its own for a leader, and Unplaced for a member that leaves.
//
// A leader that is a replica now takes over its shard if the primary leaves, and otherwise starts a new shard. A shard without a
// leader is drained. Carrying out part of the result does not change which shards stay, so an interrupted run can be repeated.
//
// REQUIRES: at least shards members stay, and shards > 0.
func Scale(members []Member, shards int) (leaderOf []int) {
	groups := keptShards(members, shards)
	place := func(i int) Node { return Node{members[i].Zone, members[i].Host, Unplaced} }
	for len(groups) < shards {
		// The largest shard gives up the replica that shares least with the leaders so far. On a tie that is the last, and newest, one.
		donor := 0
		for g := range groups {
			if len(groups[g]) > len(groups[donor]) {
				donor = g
			}
		}
		crowding := func(i int) (sum int) {
			for _, g := range groups {
				sum += overlap(place(i), place(g[0]))
			}
			return sum
		}
		leader := slices.MinFunc(groups[donor][1:], func(a, b int) int { return cmp.Or(crowding(a)-crowding(b), b-a) })
		groups[donor] = slices.DeleteFunc(groups[donor], func(i int) bool { return i == leader })
		groups = append(groups, []int{leader})
	}

	var staying []int
	for i, m := range members {
		if !m.Leaves {
			staying = append(staying, i)
		}
	}
	// If the nodes do not divide evenly, the largest shards get the extra ones. All replicas of a shard above its quota are reassigned.
	slices.SortStableFunc(groups, func(a, b []int) int { return len(b) - len(a) })
	nodes, home := make([]Node, len(staying)), make([]int, len(staying))
	for k, i := range staying {
		g := slices.IndexFunc(groups, func(g []int) bool { return slices.Contains(g, i) })
		nodes[k], home[k] = place(i), g
		if quota := (len(staying) + shards - 1 - g) / shards; g >= 0 && (groups[g][0] == i || len(groups[g]) <= quota) {
			nodes[k].Shard = g
		}
	}
	assign(nodes, shards, home)

	leaderOf = slices.Repeat([]int{Unplaced}, len(members))
	for k, i := range staying {
		leaderOf[i] = groups[nodes[k].Shard][0]
	}
	return leaderOf
}

// keptShards returns the staying members of up to limit current shards, each with its leader first. It prefers the shards that need
// no failover and have the most slots. A primary without slots counts as a shard.
func keptShards(members []Member, limit int) (groups [][]int) {
	for p := range members {
		var group []int
		if members[p].Primary == p && !members[p].Leaves {
			group = []int{p}
		}
		for i, m := range members {
			if m.Primary == p && i != p && !m.Leaves {
				group = append(group, i)
			}
		}
		if len(group) > 0 {
			groups = append(groups, group)
		}
	}
	rank := func(group []int) []int {
		primary := members[members[group[0]].Primary]
		stays := 1
		if primary.Leaves {
			stays = 0
		}
		return []int{min(primary.Slots, 1), stays, primary.Slots, len(group)}
	}
	slices.SortStableFunc(groups, func(a, b []int) int { return slices.Compare(rank(b), rank(a)) })
	return groups[:min(limit, len(groups))]
}
