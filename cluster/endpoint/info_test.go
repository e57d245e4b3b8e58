package endpoint

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

func TestFewestReplicas(t *testing.T) {
	a, b := bus.ShardID{1}, bus.ShardID{2}
	replica := func(shard bus.ShardID, health topology.Health) topology.Node {
		return topology.Node{Shard: shard, Role: topology.RoleReplica, Health: health}
	}
	v := new(topology.View)
	require.Zero(t, fewestReplicas(v))
	v.Nodes = []topology.Node{
		{Shard: a, SlotCount: 1}, replica(a, topology.Online), replica(a, topology.Online),
		{Shard: b, SlotCount: 1}, replica(b, topology.Suspect), replica(b, topology.Failed), {Shard: b, Role: topology.RoleReplica, Witness: true},
		{Shard: bus.ShardID{3}},
	}
	require.Equal(t, 1, fewestReplicas(v))
}
