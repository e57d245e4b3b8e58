package datatypes

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// TestModuleTypesInACluster checks the endpoint, client-side caching, backup and eviction, in that order.
func TestModuleTypesInACluster(t *testing.T) {
	t.Parallel()
	c, endpointPorts := proc.NewCluster(t, directives...), proc.FreePorts(t, 3)
	for _, port := range endpointPorts {
		c.NewNode("--cluster-endpoint-port", strconv.Itoa(port)).Start()
	}
	c.Create(0)
	c.AwaitReady()
	i := slices.IndexFunc(c.Nodes, func(n *proc.Node) bool { return n.Do("EXISTS", tag) == "0" })
	owner, entry := c.Nodes[i], (i+1)%len(c.Nodes)
	endpoint := *c.Nodes[entry]
	endpoint.Port = endpointPorts[entry]

	all := slices.DeleteFunc(instances(), func(in instance) bool { return !in.module })
	fill(&endpoint, all)
	cache := endpoint.Dial()
	cache.SetIOTimeout(proc.Patience)
	_, err := cache.Pipeline([][]string{{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON"}})
	require.NoError(t, err)
	const elsewhere = "{a}copy"
	require.Contains(t, owner.Do("EXISTS", elsewhere), "MOVED")
	for _, in := range all {
		contents := in.contents(owner, in.key)
		require.True(t, contents == in.contents(&endpoint, in.key), "forwarded reads of %s", in.key)
		endpoint.Must("COPY", in.key, elsewhere, "REPLACE")
		require.True(t, contents == in.contents(&endpoint, elsewhere), "a copy of %s on another shard", in.key)

		reply, err := cache.Do(slices.Insert(strings.Fields(in.read[0]), 1, in.key)...)
		require.NoError(t, err)
		require.NoError(t, reply.Err())
		run(owner, in.key, in.changes[0])
		push, err := cache.Receive()
		require.NoError(t, err)
		require.Equal(t, "[invalidate ["+in.key+"]]", proc.Text(push))
	}

	want, dir := states(owner, all), filepath.Join(t.TempDir(), "backup")
	c.Tool("backup", owner.Addr(), dir)
	owner.Must("FLUSHALL")
	c.Tool("restore", owner.Addr(), dir, "--yes", "--flush", "--no-undo")
	require.Equal(t, want, states(owner, all), "backup and restore")

	owner.Must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", 1)
	owner.AwaitReply("0", "DBSIZE")
	require.Equal(t, len(all), owner.Number("evicted_keys"))
}
