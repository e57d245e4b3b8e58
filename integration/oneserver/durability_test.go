//go:build integration

package oneserver

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStatusWarnsOfCrossShardWritesWithoutFsync(t *testing.T) {
	t.Parallel()
	const code = "cross-shard-writes-without-fsync"
	c := startCluster(t, 0, "--appendonly", "yes")
	status := func() string { return c.Tool("status", c.Nodes[0].Addr(), "--json") }
	require.NotContains(t, status(), code)
	c.at(0).AwaitReply("OK", "MSET", "a", 1, "b", 1)
	c.at(0).Must("DEL", "a", "b")
	c.at(0).Must("UNLINK", "a", "b")
	c.at(0).Must("RPUSH", "a", 1, 2)
	c.at(0).Must("BLPOP", "b", "a", 0) // it writes only one shard
	require.NotContains(t, status(), code)
	c.at(0).Must("LMOVE", "a", "b", "LEFT", "LEFT")
	require.Contains(t, status(), code)
	c.Tool("check", c.Nodes[0].Addr())
	c.at(0).Must("CONFIG", "SET", "appendfsync", "always")
	require.NotContains(t, status(), code)
}
