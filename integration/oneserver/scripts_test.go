//go:build integration

package oneserver

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func testFullShardRunsScriptsThatFreeMemory(t *testing.T, c *cluster) {
	entry := c.at(1)
	entry.MustRetry("RPUSH", "b", "first", "second")
	c.Nodes[0].Must("CONFIG", "SET", "maxmemory", 1)
	defer c.Nodes[0].Must("CONFIG", "SET", "maxmemory", 0)
	run := func(script string) string { return entry.Do("EVAL", script, 2, "b", "a") }
	const take = "return redis.call('rpush', KEYS[2], redis.call('lpop', KEYS[1]))"
	require.Equal(t, "1", run(take))
	require.Contains(t, run("return redis.call('rpush', KEYS[1], 'x')"), "OOM")
	require.Contains(t, run("#!lua\n"+take), "OOM")
	require.Equal(t, "[second]", entry.Do("LRANGE", "b", 0, -1))
	require.Equal(t, "2", run("#!lua flags=allow-oom\nreturn redis.call('rpush', KEYS[1], 'x')"))
	require.Equal(t, "2", run("return redis.call('del', KEYS[1], KEYS[2])"))
}

func testScriptFlushReachesAllEntryNodes(t *testing.T, c *cluster) {
	const script, digest = "return 1", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
	conn := c.at(1).Dial()
	for _, unused := range []string{"c", "a"} {
		require.Equal(t, "1", ask(t, conn, "EVAL", script, 1, "a"))
		require.Equal(t, "1", ask(t, conn, "EVALSHA", digest, 1, "b"))
		c.at(2).Must("SCRIPT", "FLUSH")
		require.Regexp(t, "^-NOSCRIPT", ask(t, conn, "EVALSHA", digest, 1, unused))
	}
}
