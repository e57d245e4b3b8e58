package members

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/session"
)

func TestGuaranteeIsThatOfTheWeakestNode(t *testing.T) {
	vitals := map[string]session.Vitals{
		"default": {"cluster-consistency": "strict", "aof_enabled": "1", "appendfsync": "everysec", "save": "3600 1"},
		"always":  {"cluster-consistency": "strict", "aof_enabled": "1", "appendfsync": "always", "save": ""},
		"old":     {"cluster-consistency": "async", "aof_enabled": "0", "appendfsync": "always", "save": "3600 1"},
		"cache":   {"cluster-consistency": "async", "aof_enabled": "0", "save": ""},
	}
	var nodes []NodeStatus
	for i, ids := range [][]string{{"always", "default"}, {"default", "old"}, {"always", "dead"}, {"cache"}, {"dead"}} {
		for _, id := range ids {
			nodes = append(nodes, NodeStatus{Node: session.Node{ID: id}, Shard: i + 1})
		}
	}
	nodes = append(nodes, NodeStatus{Node: session.Node{ID: "cache"}})
	got := listGuarantees(nodes, vitals)
	require.Equal(t, []Guarantee{
		{1, "strict", "aof"}, {2, "async", "snapshots"}, {3, "strict", "aof-always"}, {4, "async", "none"}, {5, "unknown", "unknown"},
	}, got)
	require.NotContains(t, got[0].String(), "LOSE")
	require.Regexp(t, "failover.*CAN LOSE.*LOSES the writes since the last snapshot", got[1].String())
	require.Equal(t, "unknown", got[4].String())
}
