package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCompareNames(t *testing.T) {
	want := []string{"", "10.0.0.9:7000", "10.0.0.10:900", "10.0.0.10:7000", "pod-2.svc", "pod-10", "pod-10.svc", "pod-a"}
	for i, a := range want {
		for j, b := range want {
			require.Equal(t, i < j, CompareNames(a, b) < 0, "%q and %q", a, b)
		}
	}
}

// Nodes that place themselves one at a time, in any order, separate the copies of every shard.
func TestAssignSeparatesZonesInAnyOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		shards, copies := 3*(1+r.IntN(3)), 2+r.IntN(2)
		nodes := make([]Node, shards*copies)
		for i, k := range r.Perm(len(nodes)) {
			nodes[i] = Node{Zone: fmt.Sprint(k % 3), Host: fmt.Sprint(k), Shard: Unplaced}
		}
		for shard, i := range Spread(nodes, shards) {
			nodes[i].Shard = shard
		}
		for i := range nodes {
			all := slices.Clone(nodes)
			Assign(all, shards)
			nodes[i] = all[i]
		}
		zones := map[string]bool{}
		for _, n := range nodes {
			zones[fmt.Sprint(n.Shard, "/", n.Zone)] = true
		}
		require.Len(t, zones, len(nodes), "%v", nodes)
	}
}

func TestScaleBalancesAndIsIdempotent(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 2000 {
		members := make([]Member, 1+r.IntN(14))
		primaries := r.Perm(len(members))[:1+r.IntN(len(members))]
		staying := 1 + r.IntN(len(members))
		for i := range members {
			members[i] = Member{Zone: fmt.Sprint(i % 3), Host: fmt.Sprint(i), Primary: primaries[r.IntN(len(primaries))], Leaves: i >= staying}
		}
		for _, p := range primaries {
			members[p].Primary, members[p].Slots = p, r.IntN(3)*100
		}
		shards := 1 + r.IntN(staying)
		leaderOf := Scale(members, shards)

		sizes := map[int]int{}
		for i, leader := range leaderOf {
			require.Equal(t, members[i].Leaves, leader == Unplaced)
			if leader != Unplaced {
				require.Equal(t, leader, leaderOf[leader])
				sizes[leader]++
			}
		}
		require.Len(t, sizes, shards)
		for _, size := range sizes {
			require.Contains(t, []int{staying / shards, (staying + shards - 1) / shards}, size, "%v: %v", members, leaderOf)
		}
		done := slices.Clone(members[:staying])
		for i := range done {
			done[i].Primary, done[i].Slots = leaderOf[i], 100
		}
		require.Equal(t, leaderOf[:staying], Scale(done, shards), "a second run changes %v", done)
	}
}

func TestScaleMovesFewNodes(t *testing.T) {
	cluster := func(primaryOf ...int) (members []Member) {
		for i, p := range primaryOf {
			members = append(members, Member{Host: fmt.Sprint(i), Primary: p, Slots: 100})
		}
		return members
	}
	require.Equal(t, []int{0, 1, 2, 0, 1, 2, 6, 6}, Scale(cluster(0, 1, 2, 0, 1, 2, 0, 2), 4), "the newest replicas form the new shard")

	draining := cluster(0, 1, 2, 0, 1, 2)
	draining[0].Slots = 40
	require.Equal(t, []int{1, 2, 1, 2}, slices.Delete(Scale(draining, 2)[1:], 2, 3), "the shard with the fewest slots is drained")
}
