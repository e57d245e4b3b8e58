//go:build integration

package oneserver

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

// The tags b, c and a, and so the group b, are on the first, second and third shard.
const jobCount = 1000

func writeJobs(entry *proc.Node) {
	words := []string{"MSET"}
	for i := range jobCount {
		words = append(words, fmt.Sprint("job:", i), fmt.Sprint(i))
	}
	entry.MustRetry(words)
}

func requireJobs(t *testing.T, entry *proc.Node) {
	t.Helper()
	var keys, values []string
	for i := range jobCount {
		keys, values = append(keys, fmt.Sprint("job:", i)), append(values, fmt.Sprint(i))
	}
	require.Equal(t, values, entry.MustReply("MGET", keys).Texts())
}

// send starts a command on a new connection.
func send(t *testing.T, n *proc.Node, words ...string) *client.Client {
	conn := n.Dial()
	require.NoError(t, conn.Send(words...))
	require.NoError(t, conn.Flush())
	return conn
}

func replyOn(t *testing.T, conn *client.Client) string {
	t.Helper()
	reply, err := conn.Receive()
	require.NoError(t, err)
	return proc.Text(reply)
}

// awaitSwept waits until no node hides or changes keys, and requires that the primaries then have one copy of each of a number of keys.
func awaitSwept(t *testing.T, primaries []*proc.Node, keys int) {
	t.Helper()
	for _, n := range primaries {
		n.AwaitInfo("key_groups_changing", "0")
		keys -= int(n.MustReply("DBSIZE").Int)
		require.NotContains(t, n.Do("CLUSTER", "NODES"), "-<-")
	}
	require.Zero(t, keys)
}

func TestKeyGroupAddMovesExistingKeys(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0)
	entry, target := c.at(1), c.Nodes[0]
	writeJobs(entry)
	entry.Must("SETRANGE", "job:{a}large", 3<<20, "x")
	entry.Must("EVAL", "for i = 1, 50000 do redis.call('rpush', KEYS[1], i) end", 1, "job:{c}list")
	entry.Must("PEXPIREAT", "job:{c}list", 1<<42)
	entry.Must("SET", "other{a}", "stays")
	require.Equal(t, "OK", entry.DoIn(3, "SET", "job:{a}", "elsewhere"))
	worker := send(t, c.at(2), "BLPOP", "job:{c}wait", "0")
	c.Nodes[1].AwaitInfo("blocked_clients", "1")
	intact := func(keys int) {
		t.Helper()
		requireJobs(t, entry)
		require.Equal(t, fmt.Sprint(3<<20+1), entry.Do("STRLEN", "job:{a}large"))
		require.Equal(t, "[50000]", entry.Do("LRANGE", "job:{c}list", 49999, -1))
		require.Equal(t, fmt.Sprint(1<<42), entry.Do("PEXPIRETIME", "job:{c}list"))
		require.Equal(t, "elsewhere", entry.DoIn(3, "GET", "job:{a}"))
		awaitSwept(t, c.Nodes, keys)
	}

	target.Must("CONFIG", "SET", "maxmemory", target.Number("used_memory")+2<<20)
	require.Contains(t, entry.Do("KEYGROUP", "ADD", "b", "job:"), "do not fit")
	require.Equal(t, "[]", entry.Do("KEYGROUP", "LIST"))
	intact(jobCount + 3)

	target.Must("CONFIG", "SET", "maxmemory", 0)
	add, increments := send(t, c.at(2), "KEYGROUP", "ADD", "b", "job:"), 0
	for entry.Do("KEYGROUP", "LIST") == "[]" {
		increments++
		require.Equal(t, fmt.Sprint(increments), entry.Do("INCR", "job:{a}counter"))
	}
	require.Equal(t, "OK", replyOn(t, add))
	require.Equal(t, fmt.Sprint(increments+1), entry.Do("INCR", "job:{a}counter"))
	intact(jobCount + 4)
	require.Equal(t, fmt.Sprint(jobCount+3), target.Do("CLUSTER", "COUNTKEYSINSLOT", slot.OfString("b")))
	entry.Must("RPUSH", "job:{c}wait", "x")
	require.Equal(t, "[job:{c}wait x]", replyOn(t, worker))
}

// stallMove starts a move, and returns when the target has the copies of one source and waits for the other, which is paused.
func stallMove(t *testing.T, c *cluster) (paused *proc.Node) {
	target, first, paused := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	if first.Do("CLUSTER", "MYSHARDID") > paused.Do("CLUSTER", "MYSHARDID") {
		first, paused = paused, first
	}
	before := target.Number("used_memory")
	c.at(0).Must("SETRANGE", "job:{a}large", 3<<20, "x")
	c.at(0).Must("SETRANGE", "job:{c}large", 3<<20, "x")
	target.Must("CLIENT", "PAUSE", 600_000, "WRITE")
	send(t, first, "KEYGROUP", "ADD", "b", "job:")
	paused.AwaitInfo("key_move_in_progress", "1")
	paused.Must("CLIENT", "PAUSE", 600_000, "WRITE")
	target.Must("CLIENT", "UNPAUSE")
	target.Await("has copies", func() bool { return target.Number("used_memory") > before+2<<20 })
	return paused
}

func TestKeyMoveHidesItsCopiesAndSurvivesCrashes(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "2000", "--save", "3600 1000000", "--appendonly", "no",
		"--cluster-consistency", "async", "--cluster-endpoint-retry-timeout", "600000")
	target := c.Nodes[0]
	writeJobs(c.at(0))
	own := target.Do("DBSIZE")
	stallMove(t, c)
	require.Equal(t, own, target.Do("DBSIZE"))
	require.Contains(t, target.Do("FLUSHALL"), "Keys are moving")
	require.Contains(t, target.Do("EVAL", "return redis.call('flushdb')", 0), "TRYAGAIN")

	// Only the move has saved the sources.
	target.Must("SAVE")
	c.Kill(c.Nodes...)
	c.Start(c.Nodes...)
	c.AwaitReady()
	awaitSwept(t, c.Nodes, jobCount+2)
	require.Equal(t, "[]", c.at(1).Do("KEYGROUP", "LIST"))
	requireJobs(t, c.at(1))

	c.at(1).AwaitReply("OK", "KEYGROUP", "ADD", "b", "job:")
	c.Kill(c.Nodes...)
	c.Start(c.Nodes...)
	c.AwaitReady()
	awaitSwept(t, c.Nodes, jobCount+2)
	requireJobs(t, c.at(2))
	require.Equal(t, fmt.Sprint(3<<20+1), c.at(2).Do("STRLEN", "job:{a}large"))
}

func TestKeyMoveEndsWhenItsTargetFailsOver(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--cluster-node-timeout", "2000", "--cluster-endpoint-retry-timeout", "600000")
	writeJobs(c.at(0))
	successor := c.Nodes[3+slices.IndexFunc(c.Nodes[3:], func(n *proc.Node) bool {
		return n.Do("CLUSTER", "MYSHARDID") == c.Nodes[0].Do("CLUSTER", "MYSHARDID")
	})]
	paused := stallMove(t, c)
	c.Kill(c.Nodes[0])
	paused.Must("CLIENT", "UNPAUSE")
	successor.AwaitInfo("role", "master")
	primaries := []*proc.Node{successor, c.Nodes[1], c.Nodes[2]}
	awaitSwept(t, primaries, jobCount+2)
	require.Equal(t, "[]", c.at(1).Do("KEYGROUP", "LIST"))

	c.at(1).AwaitReply("OK", "KEYGROUP", "ADD", "b", "job:")
	awaitSwept(t, primaries, jobCount+2)
	requireJobs(t, c.at(2))
}

func TestBackupWaitsForAKeyMove(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--cluster-node-timeout", "2000")
	writeJobs(c.at(0))
	source := c.Nodes[1]
	source.Must("CONFIG", "SET", "save", "3600 1000000")
	source.Must("CONFIG", "SET", "rdb-key-save-delay", 1_000_000) // so the move stalls in this node's save
	send(t, source, "KEYGROUP", "ADD", "b", "job:")
	source.AwaitInfo("rdb_bgsave_in_progress", "1")
	c.Await("a backup names the move", func() bool {
		return strings.Contains(c.ToolFails("backup", source.Addr(), t.TempDir(), "--from-replicas", "--wait", "1ms"), "moving to a key group")
	})
	c.Kill(source)
}

func TestConfiguredKeyGroupMovesNoKeys(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "2000", "--appendonly", "yes")
	writeJobs(c.at(1))
	n := c.Nodes[0]
	n.Directives = append(n.Directives, "--cluster-key-group", "b", "job:")
	n.Restart()
	n.Await("reports the group", func() bool { return strings.Contains(n.Do("INFO", "health"), "key-group-missing") })
	require.Equal(t, "[]", n.Do("KEYGROUP", "LIST"))
	requireJobs(t, c.at(1))
}

func TestCostlyScriptNamesItsGroup(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-cross-shard-max-size", "1mb", "--rdbcompression", "no")
	entry, node := c.at(1), c.Nodes[1]
	take := []string{"EVAL", "return redis.call('rpush', KEYS[2], #redis.call('lpop', KEYS[1]))", "2", "app_jobs:wait", "app_jobs:active"}
	const advice = "KEYGROUP ADD app_jobs app_jobs:"
	entry.MustRetry("RPUSH", "app_jobs:wait", "small")
	require.Equal(t, "1", entry.Do(take))
	require.NotContains(t, node.Do("INFO", "health"), advice)

	entry.Must("RPUSH", "app_jobs:wait", strings.Repeat("x", 100<<10))
	require.Equal(t, "2", entry.Do(take))
	node.AwaitOutput(advice)
	require.Contains(t, entry.Do("SLOWLOG", "GET", -1), advice)
	require.Contains(t, c.Tool("status", node.Addr()), advice)

	entry.Must("RPUSH", "app_jobs:wait", strings.Repeat("x", 2<<20))
	require.Contains(t, entry.Do(take), advice)
	entry.Must(strings.Fields(advice))
	require.Equal(t, "3", entry.Do(take))
	require.NotContains(t, node.Do("INFO", "health"), advice)
}

func TestScanFindsTheKeysThatMoveBehindItsCursor(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0)
	entry, target := c.at(1), c.Nodes[0]
	writeJobs(entry)
	scan := func(n *proc.Node, cursor string, seen map[string]bool) string {
		page := n.MustReply("SCAN", cursor, "COUNT", 100).Elems
		for _, key := range page[1].Texts() {
			seen[key] = true
		}
		return page[0].Text()
	}
	all, local := map[string]bool{}, map[string]bool{}
	cursor, localCursor := "0", "0"
	for len(all) < jobCount/2 {
		cursor = scan(entry, cursor, all)
	}
	for range 3 { // passes the slot of the group
		localCursor = scan(target, localCursor, local)
	}
	entry.Must("KEYGROUP", "ADD", "b", "job:")
	awaitSwept(t, c.Nodes, jobCount)
	for cursor != "0" {
		cursor = scan(c.at(2), cursor, all)
	}
	for localCursor != "0" {
		localCursor = scan(target, localCursor, local)
	}
	require.Equal(t, []int{jobCount, jobCount}, []int{len(all), len(local)})
}

func TestClusterScanReturnsTheKeysThatAGroupMoves(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0)
	writeJobs(c.at(0))
	c.AwaitAll("has this release's feature level", func(n *proc.Node) bool { return strings.Contains(n.Do("CLUSTER", "INFO"), "cluster_feature_level:6") })
	page := func(cursor string) (reply resp.Value) {
		c.Await("a page of the scan", func() bool {
			return slices.ContainsFunc(c.Nodes, func(n *proc.Node) bool {
				reply = n.Send([]string{"CLUSTERSCAN", cursor, "COUNT", "50"})[0]
				return reply.Err() == nil
			})
		})
		return reply
	}
	seen, added := map[string]bool{}, false
	for cursor, pages := "0", 0; pages == 0 || cursor != "0"; pages++ {
		require.Less(t, pages, 200)
		reply := page(cursor)
		cursor = reply.Elems[0].Text()
		for _, key := range reply.Elems[1].Texts() {
			seen[key] = true
		}
		if !added && slot.OfString(cursor) > slot.OfString("b") && cursor != "0" {
			c.at(0).Must("KEYGROUP", "ADD", "b", "job:")
			added = true
		}
	}
	require.True(t, added)
	require.Equal(t, jobCount, len(seen))
}
