//go:build integration

package cluster

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// fillCacheDatabase offers each key to every node, and its owner stores it in database 1.
func fillCacheDatabase(nodes []*proc.Node, keys, size int) {
	var commands [][]string
	for i := range keys {
		commands = append(commands, []string{"SET", fmt.Sprint("cached", i), strings.Repeat("v", size)})
	}
	for _, n := range nodes {
		proc.Send(n.Addr(), client.Options{DB: 1}, commands...)
		n.Await("the estimate", func() bool { return n.Number("mem_cache_databases") > 0 })
	}
}

func TestStoppingShardShedsOnlyItsCacheDatabases(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 2, 0, "--cluster-databases", "2", "--maxmemory-cache-databases", "1")
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	g.writeKeys("k", 80, 50_000)
	fillCacheDatabase(g.Nodes, 400, 50_000)
	stopping, other := g.Nodes[0], g.Nodes[1]
	other.Await("the estimate of all keys", func() bool { return other.Number("mem_cache_databases") > 9<<20 })
	other.Must("CONFIG", "SET", "maxmemory", other.Number("used_memory"))
	cached := stopping.DoIn(1, "DBSIZE")

	out := g.Tool("prepare-stop", stopping.Addr(), "--drain", "--linger", "0", "--timeout", proc.Patience.String())
	require.Contains(t, out, "dropped "+cached+" keys")
	other.AwaitReply("80", "DBSIZE")
}

func TestRestoreOfAFullNodeEvictsNoProtectedKey(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 1, 0, "--cluster-databases", "2")
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	n, dir := g.Nodes[0], filepath.Join(t.TempDir(), "backup")
	n.MustRetry("SHAREDSTATE", "LOAD", "APPLY", "setting", "maxmemory-cache-databases", "1")
	g.writeKeys("k", 80, 50_000)
	fillCacheDatabase(g.Nodes, 200, 50_000)
	g.Tool("backup", n.Addr(), dir)

	limit := n.Number("used_memory") - 2<<20
	n.Must("FLUSHALL", "SYNC")
	n.Must("CONFIG", "SET", "maxmemory", limit, "maxmemory-cache-databases", "", "maxmemory-policy", "allkeys-lru")
	restore := []string{"restore", n.Addr(), dir, "--settings", "--ignore-capacity", "--yes"}
	require.Contains(t, g.ToolFails(restore...), "could evict keys during the load")

	n.Must("CONFIG", "SET", "maxmemory-cache-databases", "0", "maxmemory-policy", "noeviction")
	restore = []string{"restore", n.Addr(), dir, "--settings", "--yes"}
	require.Contains(t, g.ToolFails(restore...), "Nothing was changed")

	n.Must("CONFIG", "SET", "maxmemory-cache-databases", "1")
	g.Tool(restore...)
	require.Positive(t, n.Number("evicted_keys"))
	require.Equal(t, "80", n.Do("DBSIZE"))
}
