package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// This file maps a cluster's topology to its voter configuration. It is pure.
// docs/internals/cluster-protocol.md derives the weights.

// committeeSize is the number of voters when there are too many primaries for all to vote.
const committeeSize = 9

// nominee is a node that may be given a vote.
type nominee struct {
	id         bus.NodeID
	zone, host string
	primary    bool
	failed     bool
	incumbent  bool // votes in the current configuration
}

func countLive(nodes []nominee) (live int) {
	for _, n := range nodes {
		live += b2i(!n.failed)
	}
	return live
}

// votingShard is a shard that owns slots.
type votingShard struct {
	primary  nominee
	replicas []nominee
}

// planVoters returns the configuration for a topology, or an empty one if there is no shard.
func planVoters(shards []votingShard, witnesses []nominee) voterConfig {
	if len(shards) == 0 {
		return voterConfig{}
	}
	var all []nominee
	for _, s := range shards {
		all = append(append(all, s.primary), s.replicas...)
	}
	var c voterConfig
	switch {
	case len(shards) == 1:
		return singleShardVoters(shards[0].primary, slices.Concat(witnesses, shards[0].replicas))
	case len(all) <= maxWeightedVoters:
		c = weighShards(shards)
	case len(shards) <= maxWeightedVoters:
		for _, s := range shards {
			c = c.plus(s.primary.id, 1)
		}
	default:
		return electCommittee(all)
	}
	// An even number of shards leaves room for one vote that breaks a tie between two halves.
	if len(shards)%2 == 0 && len(witnesses) > 0 && len(c.voters) < maxWeightedVoters {
		c = c.plus(witnesses[0].id, 1)
	}
	return c
}

// weighShards gives each replica one vote and each primary enough votes that a majority of
// the primaries, together with one replica of every other shard, is always a quorum.
//
// Count live weight minus dead weight. A shard with k replicas and a primary of weight lead+k
// contributes at least +lead while its primary lives, and at least -(lead+2k-2) when a single
// replica is left. Live primaries outnumber dead ones, so lead must exceed the sum of 2k-2 over
// the largest minority of shards.
func weighShards(shards []votingShard) (c voterConfig) {
	counts := make([]int, len(shards))
	for i, s := range shards {
		counts[i] = len(s.replicas)
	}
	slices.Sort(counts)
	slices.Reverse(counts)
	lead := 1
	for _, k := range counts[:(len(shards)-1)/2] {
		lead += max(2*k-2, 0)
	}
	for _, s := range shards {
		weight := lead + len(s.replicas)
		if len(s.replicas) == 0 {
			weight = lead + 2*counts[0] // as much as the largest shard in total
		}
		c = c.plus(s.primary.id, weight)
		for _, r := range s.replicas {
			c = c.plus(r.id, 1)
		}
	}
	return c
}

// singleShardVoters gives one vote to each live node, up to committeeSize nodes, and a second to the primary if the
// total would be even. The shard can then fail over, but its primary needs other voters for a lease. Failed nodes
// therefore lose their votes, so that the primary keeps serving when its replicas fail one by one. With fewer than
// three live nodes, only the primary votes.
func singleShardVoters(primary nominee, others []nominee) (c voterConfig) {
	for _, n := range others {
		if !n.failed && len(c.voters) < committeeSize-1 {
			c = c.plus(n.id, 1)
		}
	}
	if len(c.voters) < 2 {
		c = voterConfig{}
	}
	return c.plus(primary.id, 1+len(c.voters)%2)
}

// electCommittee spreads committeeSize votes evenly over zones, then over hosts. With fewer than
// three failure domains no spread survives the loss of each, so the votes stay with primaries and
// the domain with the most primaries gets the odd vote.
func electCommittee(all []nominee) (c voterConfig) {
	domain := func(n nominee) string { return cmp.Or(n.zone, n.host) }
	pool := slices.DeleteFunc(all, func(n nominee) bool { return n.failed })
	primaries := map[string]int{}
	for _, n := range pool {
		primaries[domain(n)] += b2i(n.primary)
	}
	if len(primaries) < 3 {
		pool = slices.DeleteFunc(pool, func(n nominee) bool { return !n.primary })
	} else {
		clear(primaries)
	}
	perDomain, perHost := map[string]int{}, map[string]int{}
	for len(pool) > 0 && len(c.voters) < committeeSize {
		best := slices.MinFunc(pool, func(a, b nominee) int {
			return cmp.Or(perDomain[domain(a)]-perDomain[domain(b)], primaries[domain(b)]-primaries[domain(a)],
				perHost[a.host]-perHost[b.host], b2i(b.primary)-b2i(a.primary),
				b2i(b.incumbent)-b2i(a.incumbent), a.id.Compare(b.id))
		})
		perDomain[domain(best)]++
		perHost[best.host]++
		c = c.plus(best.id, 1)
		pool = slices.DeleteFunc(pool, func(n nominee) bool { return n.id == best.id })
	}
	return c
}

// PlannedVotes returns the votes that the automatic policy gives to each of nodes while all of them run. It reads their ID, Shard,
// SlotCount, Witness, Voter, Zone and IP.
func PlannedVotes(nodes []topology.Node) []int {
	nominate := func(n *topology.Node) nominee {
		return nominee{id: n.ID, zone: n.Zone, host: n.IP, primary: n.SlotCount > 0, incumbent: n.Voter}
	}
	var shards []votingShard
	var witnesses []nominee
	index := map[bus.ShardID]int{}
	for i := range nodes {
		if n := &nodes[i]; n.SlotCount > 0 {
			index[n.Shard] = len(shards)
			shards = append(shards, votingShard{primary: nominate(n)})
		}
	}
	for i := range nodes {
		n := &nodes[i]
		switch at, member := index[n.Shard]; {
		case member && n.SlotCount == 0:
			shards[at].replicas = append(shards[at].replicas, nominate(n))
		case !member && n.Witness:
			witnesses = append(witnesses, nominate(n))
		}
	}
	config, votes := planVoters(shards, witnesses), make([]int, len(nodes))
	for i := range nodes {
		votes[i] = config.weightOf(nodes[i].ID)
	}
	return votes
}
