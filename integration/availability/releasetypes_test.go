//go:build integration

package availability

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// beforeNewTypes is the last release without arrays and module types.
const beforeNewTypes = "0.2.0"

func TestMixedClusterRefusesNewTypes(t *testing.T) {
	t.Parallel()
	alone := proc.NewNode(t).Start()
	alone.Must("JSON.SET", "doc", "$", "[1]")
	payload := string(alone.MustReply("DUMP", "doc").Str)

	c, primaries, replicas := releaseCluster(t, beforeNewTypes)
	c.Stop(replicas[0])
	current := upgrade(replicas[0])
	c.AwaitReplicating(current, primaries[0])
	c.Await("the replica is in sync", func() bool { return primaries[0].ClusterInfo("in_sync") == "2" })
	c.Failover(primaries[0], current)
	key := "{" + c.tags[0] + "}doc"
	for _, command := range [][]any{
		{"JSON.SET", key, "$", "[1]"}, {"ARSET", key, "0", "x"}, {"RESTORE", key, "0", payload},
		{"JSON.GET", key}, {"JSON.MGET", key, key, "$"}, {"JSON.DEBUG", "MEMORY", key}, {"BF.EXISTS", key, "a"}, {"VCARD", key}, {"ARLEN", key},
		{"EVAL", "return redis.call('ARLEN', KEYS[1])", 1, key},
	} {
		require.Contains(t, current.Do(command...), "needs release 0.3.0", command)
	}
	alone.Must("RENAME", "doc", key)
	require.Contains(t, alone.Do("MIGRATE", current.Host, current.Port, key, 0, 60_000), "needs release 0.3.0")
	require.Equal(t, "[1]", alone.Must("JSON.GET", key))
}

// An earlier release joins a cluster that already holds new types. They stay readable, and stay where they are.
func TestMixedClusterKeepsNewTypes(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t)
	c.StartNodes(3)
	c.Create(0)
	c.AwaitReady()
	source, target := c.Nodes[0], c.Nodes[1]
	const small, large = "{b}small", "{f}large" // both in the first third of the slots
	source.MustRetry("JSON.SET", small, "$", "[1]")
	source.Must("ARSET", large, 0, strings.Repeat("x", 1<<20))

	c.Program = proc.ReleaseOf(t, beforeNewTypes)
	old := c.NewNode().Start()
	source.Must("CLUSTER", "MEET", old.Host, old.Port)
	for missing, n := range map[string]*proc.Node{"{b}": source, "{c}": target} {
		n.Await("refuses the new types", func() bool { return strings.Contains(n.Do("JSON.GET", missing), "needs release 0.3.0") })
	}
	for i, key := range []string{small, large} {
		s := source.Must("CLUSTER", "KEYSLOT", key)
		source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", s, s, "NODE", target.ID)
		source.Await("the target has refused the slot", func() bool {
			return strings.Count(source.Do("CLUSTER", "GETSLOTMIGRATIONS"), "needs release 0.3.0") > i
		})
	}
	require.Equal(t, "[1]", source.Must("JSON.GET", small))
	require.Equal(t, "1", source.Must("ARLEN", large))
}
