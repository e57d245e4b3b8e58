//go:build integration

package oneserver

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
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

	for job := range 8 {
		c.at(0).Send([]string{"MULTI"}, proc.Words("SET", fmt.Sprint("arq:job:", job), 1), proc.Words("ZADD", "arq:queue", 1, job), []string{"EXEC"})
	}
	require.Contains(t, c.Tool("status", c.Nodes[1].Addr()), "run KEYGROUP ADD arq arq:")
	c.at(0).Must("ACL", "SETUSER", "watcher", "on", ">password", "+@all", "-keygroup")
	restricted := c.Tool("status", c.Nodes[1].Addr(), "--user", "watcher", "--pass", "password")
	require.Contains(t, restricted, "cross-shard writes run without")
	require.NotContains(t, restricted, "arq")

	c.at(0).Must("CONFIG", "SET", "appendfsync", "always")
	require.NotContains(t, status(), code)
}
