//go:build integration

package oneserver

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// fill writes keys all over the slots, and many into slots 0 and 15495, which belong to the first and the last shard.
func fill(t *testing.T, endpoint *proc.Node) (keys []string) {
	var commands [][]string
	for i := range 300 {
		for _, prefix := range []string{"key:", "{06S}:", "{a}:"} {
			keys = append(keys, prefix+strconv.Itoa(i))
			commands = append(commands, []string{"SET", keys[len(keys)-1], "v"})
		}
	}
	replies := endpoint.Send(append(commands, []string{"WAIT", "1", "0"})...)
	require.Equal(t, "1", proc.Text(replies[len(commands)]))
	slices.Sort(keys)
	return keys
}

func TestCommandsCoverAllShards(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--cluster-node-timeout", "2000", "--cluster-databases", "2")
	entry := c.at(4)
	require.Equal(t, "[0 []]", entry.Do("SCAN", 0))
	require.Equal(t, "(nil)", entry.Do("RANDOMKEY"))
	keys := fill(t, entry)
	requireAllKeys := func(t assert.TestingT) {
		assert.Equal(t, "900", entry.Do("DBSIZE"))
		assert.Equal(t, keys, slices.Sorted(slices.Values(entry.Reply("KEYS", "*").Texts())))
		assert.Equal(t, "keys=900,expires=0,avg_ttl=0", proc.Field(entry.Do("INFO", "keyspace"), "db0"))
	}

	t.Run("keyspace", func(t *testing.T) {
		requireAllKeys(t)
		require.Equal(t, "keys=900,expires=0,avg_ttl=0", entry.Info("db0"))
		require.Equal(t, "standalone", entry.Info("redis_mode"))
		require.Contains(t, keys, entry.Do("RANDOMKEY"))
		require.Equal(t, "[0 [key:77]]", entry.Do("SCAN", 0, "MATCH", "key:?7", "MATCH", "key:77*", "COUNT", 1000))
		require.Equal(t, "[0 []]", entry.Do("SCAN", 0, "TYPE", "list", "COUNT", 1000))
		require.Equal(t, "-ERR syntax error", entry.Do("SCAN", 0, "SLOT", 1))
		require.Equal(t, "-ERR invalid cursor", entry.Do("SCAN", "x"))
		require.Equal(t, "OK", entry.DoIn(1, "SET", "other", "v"))
		require.Equal(t, "[0 [other]]", entry.DoIn(1, "SCAN", 0))
		require.Equal(t, "OK", entry.DoIn(1, "FLUSHDB"))
		require.Equal(t, "0", entry.DoIn(1, "DBSIZE"))
	})

	t.Run("pubsub", func(t *testing.T) {
		subscribe(t, c.at(0), "SUBSCRIBE", "news")
		subscribe(t, c.at(5), "SUBSCRIBE", "news")
		subscribe(t, c.at(1), "PSUBSCRIBE", "n*")
		subscribe(t, c.at(3), "PSUBSCRIBE", "n*")
		require.Equal(t, "[news]", entry.Do("PUBSUB", "CHANNELS"))
		require.Equal(t, "[news 2 other 0]", entry.Do("PUBSUB", "NUMSUB", "news", "other"))
		require.Equal(t, "1", entry.Do("PUBSUB", "NUMPAT"))
		replies := entry.Send([]string{"MULTI"}, []string{"PUBSUB", "NUMSUB", "news"}, []string{"SCAN", "x"}, []string{"DBSIZE"}, []string{"EXEC"})
		require.Equal(t, "[[news 2] -ERR invalid cursor 900]", proc.Text(replies[4]))
	})

	t.Run("scripts", func(t *testing.T) {
		sha := entry.Must("SCRIPT", "LOAD", "return 7")
		for _, n := range c.Nodes {
			require.Equal(t, "[1]", n.Do("SCRIPT", "EXISTS", sha))
		}
		require.Equal(t, "[1 0]", c.at(0).Do("SCRIPT", "EXISTS", sha, "0"))
		require.Equal(t, "OK", entry.Do("SCRIPT", "FLUSH"))
		require.Contains(t, c.at(0).Do("EVALSHA", sha, 1, "a"), "NOSCRIPT")
		require.Contains(t, entry.Do("SCRIPT", "KILL"), "NOTBUSY")
	})

	t.Run("open slot", func(t *testing.T) {
		source, target := c.Nodes[0], c.Nodes[1]
		target.Must("CLUSTER", "SETSLOT", 0, "IMPORTING", source.ID)
		source.Must("CLUSTER", "SETSLOT", 0, "MIGRATING", target.ID)
		source.Must("MIGRATE", target.Host, target.Port, "{06S}:1", 0, proc.Patience.Milliseconds())
		requireAllKeys(t)
		page := entry.MustReply("SCAN", 0, "COUNT", 10000).Elems
		require.Equal(t, "0", page[0].Text())
		require.ElementsMatch(t, keys, page[1].Texts())
		c.Tool("fix", source.Addr(), "--yes")
	})

	// While the slots of a scan's cursor move or fail over, the other commands must keep seeing every key once.
	t.Run("scan", func(t *testing.T) {
		seen, cursor, calls := map[string]bool{}, "0", 0
		scanUntil := func(done func() bool) {
			for more := true; more; more = cursor != "0" && !done() {
				calls++
				page := c.at([]int{0, 1}[calls%2]).MustReply("SCAN", cursor, "COUNT", 20).Elems
				cursor = page[0].Text()
				for _, key := range page[1].Texts() {
					seen[key] = true
				}
			}
		}
		stop := make(chan struct{})
		var wg sync.WaitGroup
		wg.Go(func() {
			for !t.Failed() {
				select {
				case <-stop:
					return
				default:
					requireAllKeys(t)
				}
			}
		})
		defer wg.Wait()
		defer close(stop)

		scanUntil(func() bool { return seen["{06S}:1"] || len(seen) > 100 })
		clustertest.Reshard(c.Cluster, c.Nodes[1], c.Nodes[0], 2000)
		scanUntil(func() bool { return countPrefix(seen, "{a}:") > 100 })
		require.NotEqual(t, "0", cursor)
		clustertest.AwaitSettled(c.Cluster)
		c.Kill(c.Nodes[2])
		scanUntil(func() bool { return false })
		require.Equal(t, keys, slices.Sorted(maps.Keys(seen)))
	})

	t.Run("flush", func(t *testing.T) {
		require.Equal(t, "OK", entry.Do("FLUSHALL"))
		require.Equal(t, "0", entry.Do("DBSIZE"))
	})
}

func countPrefix(keys map[string]bool, prefix string) (n int) {
	for key := range keys {
		if strings.HasPrefix(key, prefix) {
			n++
		}
	}
	return n
}

func TestCommandsFailWithoutAShard(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "2000", "--cluster-require-full-coverage", "no")
	entry := c.at(0)
	entry.Must("SET", "{06S}", "v")
	entry.Must("CONFIG", "SET", "cluster-endpoint-retry-timeout", 100)
	c.Kill(c.Nodes[2])
	for _, command := range [][]string{{"DBSIZE"}, {"KEYS", "*"}, {"RANDOMKEY"}, {"FLUSHALL"}, {"INFO", "keyspace"}, {"SCAN", "0", "COUNT", "100"}} {
		require.Regexp(t, "^-CLUSTERDOWN", entry.Do(command), command)
	}
	require.Equal(t, "1", c.Nodes[0].Do("DBSIZE"), "FLUSHALL has flushed a part")
	info := entry.Do("INFO")
	require.NotEmpty(t, proc.Field(info, "keyspace_error"))
	require.Empty(t, proc.Field(info, "db0"))
}

func subscribe(t *testing.T, n *proc.Node, command ...string) *client.Client {
	conn := n.Dial()
	require.NoError(t, conn.Send(command...))
	require.NoError(t, conn.Flush())
	receive(t, conn)
	return conn
}

// receive returns the last element of the next message.
func receive(t *testing.T, conn *client.Client) string {
	message, err := conn.Receive()
	require.NoError(t, err)
	require.NoError(t, message.Err())
	return message.Elems[len(message.Elems)-1].Text()
}

func TestKeyspaceEventsArriveOnce(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.at(1).Must("CONFIG", "SET", "notify-keyspace-events", "EA")
	replica := c.ReplicaOf(c.Nodes[0])
	subscribers := []*client.Client{
		subscribe(t, c.at(0), "PSUBSCRIBE", "__keyevent@0__:*"), subscribe(t, c.endpoints[replica], "PSUBSCRIBE", "*"),
	}
	ordinary := subscribe(t, replica, "SUBSCRIBE", "__keyevent@0__:set")
	// A duplicate or stray event would take the place of one of a later round.
	round := func(name string) {
		var keys []string
		for _, tag := range []string{"06S", "c", "a"} {
			keys = append(keys, fmt.Sprintf("{%s}%s", tag, name))
			c.at(2).Send([]string{"SET", keys[len(keys)-1], "v"}, []string{"WAIT", "1", "0"})
		}
		for _, conn := range subscribers {
			require.ElementsMatch(t, keys, []string{receive(t, conn), receive(t, conn), receive(t, conn)})
		}
	}
	round("first")
	c.Failover(c.Nodes[0], replica)
	round("failover")
	require.Equal(t, []string{"{06S}first", "{06S}failover"}, []string{receive(t, ordinary), receive(t, ordinary)})
	c.AwaitHealthy(replica)
	clustertest.Reshard(c.Cluster, replica, c.Nodes[1], 100)
	round("reshard")
	round("last")
}
