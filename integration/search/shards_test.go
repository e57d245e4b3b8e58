//go:build integration

package search

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// startShards returns three shards and their endpoints. The tags b, c and a are on the first, second and third shard.
func startShards(t *testing.T, directives ...string) (c *proc.Cluster, endpoints []*proc.Node) {
	c = proc.NewCluster(t, proc.Words("--save", "", "--cluster-node-timeout", proc.Patience.Milliseconds(), directives)...)
	for _, port := range proc.FreePorts(t, 3) {
		c.NewNode("--cluster-endpoint-port", strconv.Itoa(port)).Start()
		endpoints = append(endpoints, proc.NewNodeAt(t, port))
	}
	c.Create(0)
	c.AwaitReady()
	return c, endpoints
}

// storeOrders writes each order directly to its shard, which is faster than a pipeline across shards.
func storeOrders(c *proc.Cluster, count int, key func(i int) string) {
	c.Nodes[0].MustRetry("FT.CREATE", "orders", "SCHEMA", "amount", "NUMERIC", "seller", "TAG")
	for _, n := range c.Nodes {
		var writes [][]string
		for i := range count {
			writes = append(writes, proc.Words("HSET", key(i), "amount", 1, "seller", i))
		}
		for _, reply := range n.Send(writes...) {
			require.Regexp(c.T, "^(2|-MOVED.*)$", proc.Text(reply))
		}
	}
}

func TestConcurrentQueriesWaitForMemory(t *testing.T) {
	t.Parallel()
	c, endpoints := startShards(t, "--maxmemory", "32mb")
	storeOrders(c, 6000, func(i int) string { return fmt.Sprint("order:", i) })
	var clients sync.WaitGroup
	for i := range 18 {
		clients.Go(func() {
			reply := endpoints[i%3].Reply("FT.AGGREGATE", "orders", "*", "TIMEOUT", proc.Patience.Milliseconds(),
				strings.Fields("GROUPBY 1 @seller REDUCE SUM 1 @amount AS total SORTBY 1 @total MAX 10"))
			assert.Len(t, reply.Elems, 11, proc.Text(reply))
		})
	}
	clients.Wait()
}

// counters are the commands that add up the shards, each with the way to its number.
var counters = map[string]func(resp.Value) string{
	"DBSIZE": proc.Text,
	"INFO keyspace": func(v resp.Value) string {
		keys, _, _ := strings.Cut(strings.TrimPrefix(proc.Field(v.Text(), "db0"), "keys="), ",")
		return keys
	},
	"FT.SEARCH orders * LIMIT 0 0":                                  func(v resp.Value) string { return v.Elems[0].Text() },
	"FT.AGGREGATE orders * GROUPBY 0 REDUCE SUM 1 @amount AS total": func(v resp.Value) string { return v.Elems[1].Elems[1].Text() },
	"FT.INFO orders": func(v resp.Value) string {
		docs, _ := v.Get("num_docs")
		return docs.Text()
	},
}

// requireCountsDuring runs all counters on all endpoints until move has returned.
func requireCountsDuring(t *testing.T, endpoints []*proc.Node, want int, move func()) {
	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for _, endpoint := range endpoints {
		for request, number := range counters {
			conn := endpoint.Dial()
			readers.Go(func() {
				for last := false; !last && !t.Failed(); time.Sleep(5 * time.Millisecond) {
					last = ctx.Err() != nil
					reply, err := conn.Do(strings.Fields(request)...)
					if assert.NoError(t, err) && assert.NoError(t, reply.Err(), request) {
						assert.Equal(t, strconv.Itoa(want), number(reply), request)
					}
				}
			})
		}
	}
	move()
}

func TestCountsWhileKeysMoveToGroups(t *testing.T) {
	t.Parallel()
	const orders, shops = 600, 12
	c, endpoints := startShards(t, "--cluster-endpoint-retry-timeout", fmt.Sprint(proc.Patience.Milliseconds()))
	storeOrders(c, orders, func(i int) string { return fmt.Sprintf("shop%d:%d", i%shops, i) })
	requireCountsDuring(t, endpoints, orders, func() {
		for shop := range shops {
			endpoints[shop%3].MustRetry("KEYGROUP", "ADD", fmt.Sprint("shop", shop), fmt.Sprintf("shop%d:", shop))
		}
	})
}

func TestCountsWhileSlotsMove(t *testing.T) {
	t.Parallel()
	const orders = 300
	c, endpoints := startShards(t, "--cluster-databases", "2", "--cluster-endpoint-retry-timeout", fmt.Sprint(proc.Patience.Milliseconds()))
	storeOrders(c, orders, func(i int) string { return fmt.Sprintf("{%c}%d", "abc"[i%3], i) })
	source, target, open := c.Nodes[0], c.Nodes[1], slot.OfString("b")
	require.Equal(t, "OK", source.DoIn(1, "SET", "{b}session", "v", "EX", 3600))
	migrate := func(db int, key string, options ...string) {
		require.Equal(t, "OK", source.DoIn(db, "MIGRATE", target.Host, target.Port, key, db, proc.Patience.Milliseconds(), options))
	}
	requireCountsDuring(t, endpoints, orders, func() {
		target.MustRetry("CLUSTER", "SETSLOT", open, "IMPORTING", source.ID)
		source.MustRetry("CLUSTER", "SETSLOT", open, "MIGRATING", target.ID)

		migrate(1, "{b}session", "COPY") // on both shards, as in the middle of MIGRATE
		require.Equal(t, "1", endpoints[2].DoIn(1, "DBSIZE"))
		require.Regexp(t, "^keys=1,expires=1,", proc.Field(endpoints[2].Must("INFO", "keyspace"), "db1"))
		migrate(1, "{b}session", "REPLACE")

		for _, key := range source.MustReply("CLUSTER", "GETKEYSINSLOT", open, orders).Texts() {
			migrate(0, key)
		}
		for _, n := range []*proc.Node{target, source} {
			n.MustRetry("CLUSTER", "SETSLOT", open, "NODE", target.ID)
		}
		c.AwaitHealthy(source)
		c.Tool("reshard", source.Addr(), "--from", c.Nodes[2].ID, "--to", source.ID, "--slots", "5000", "--yes")
	})
}

func TestCountAsksForARetryWhileALargeSlotIsOpen(t *testing.T) {
	t.Parallel()
	c, endpoints := startShards(t)
	source, target, open := c.Nodes[0], c.Nodes[1], slot.OfString("b")
	source.Must("EVAL", "for i = 1, 100001 do redis.call('set', KEYS[1] .. i, '') end", 1, "{b}")
	target.MustRetry("CLUSTER", "SETSLOT", open, "IMPORTING", source.ID)
	source.MustRetry("CLUSTER", "SETSLOT", open, "MIGRATING", target.ID)
	require.Regexp(t, "^-TRYAGAIN", endpoints[0].Do("DBSIZE"))
	require.Regexp(t, "^keys=100001,", proc.Field(endpoints[0].Must("INFO"), "db0"), "a plain INFO does not list the moving keys")
	source.Must("DEL", "{b}1")
	require.Equal(t, "100000", endpoints[0].Do("DBSIZE"))
}
