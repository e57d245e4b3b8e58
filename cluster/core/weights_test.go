package core

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// topologyOf builds shards with the given numbers of replicas. Node ids count from 1.
func topologyOf(replicas ...int) (shards []votingShard) {
	next := byte(0)
	node := func(primary bool) nominee { next++; return nominee{id: nid(next), primary: primary} }
	for _, k := range replicas {
		s := votingShard{primary: node(true)}
		for range k {
			s.replicas = append(s.replicas, node(false))
		}
		shards = append(shards, s)
	}
	return shards
}

// Every minimal set of nodes with which Redis Cluster serves all slots is a quorum.
func TestWeightsCoverRedisCluster(t *testing.T) {
	r := rng{1}
	for range 500 {
		replicas := make([]int, 2+r.next()%9)
		for i := range replicas {
			replicas[i] = int(r.next() % 5)
		}
		shards := topologyOf(replicas...)
		c := planVoters(shards, []nominee{{id: nid(255)}}[:r.next()%2])
		require.NotEmpty(t, configOf(c.wireForm()).voters)
		for dead := range 1 << len(shards) {
			var alive []bus.NodeID
			primaries := 0
			for i, s := range shards {
				if dead>>i&1 == 1 && len(s.replicas) > 0 {
					alive = append(alive, s.replicas[0].id)
				} else {
					alive, primaries = append(alive, s.primary.id), primaries+1
				}
			}
			if 2*primaries > len(shards) && !c.quorumOf(func(id bus.NodeID) bool { return slices.Contains(alive, id) }) {
				t.Fatalf("replicas %v, dead primaries %b, weights %v", replicas, dead, c.weights)
			}
		}
	}
}

func TestCommitteeSurvivesOneOfThreeDomains(t *testing.T) {
	for seed := range uint64(50) {
		r, domain := rng{seed}, map[bus.NodeID]uint64{}
		shards := topologyOf(slices.Repeat([]int{1}, 40)...)
		each := func(f func(*nominee)) {
			for i := range shards {
				f(&shards[i].primary)
				f(&shards[i].replicas[0])
			}
		}
		each(func(n *nominee) {
			domain[n.id] = r.next() % 3
			n.host = fmt.Sprint(domain[n.id])
			if seed%2 == 0 {
				n.zone, n.host = n.host, fmt.Sprint(n.host, r.next()%4)
			}
			n.failed = r.next()%10 == 0
		})
		c := planVoters(shards, nil)
		require.Len(t, c.voters, committeeSize)
		for lost := range uint64(3) {
			require.True(t, c.quorumOf(func(id bus.NodeID) bool { return domain[id] != lost }))
		}
		each(func(n *nominee) {
			n.incumbent = slices.Contains(c.voters, n.id)
			require.False(t, n.incumbent && n.failed)
		})
		require.True(t, c.sameConfig(planVoters(shards, nil)), "the plan is stable")
	}
}

func TestSingleShardWeights(t *testing.T) {
	for replicas, want := range [][]uint16{{1}, {1}, {1, 1, 1}, {2, 1, 1, 1}} {
		require.Equal(t, want, planVoters(topologyOf(replicas), nil).weights)
	}
	require.Equal(t, []uint16{1, 1, 1}, planVoters(topologyOf(1), []nominee{{id: nid(9)}}).weights)
}
