// Package smoke takes six-node clusters of real processes through an operator's main tasks. It needs only Go.
package smoke

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

func TestMain(m *testing.M) { proc.Main(m) }

// steadyTimeout is a node timeout that a busy machine does not reach, so the nodes keep their roles.
const steadyTimeout = 30 * time.Second

type cluster struct {
	*proc.Cluster
	endpoints []*proc.Node // of the nodes, in their order
}

// newCluster prepares six nodes and does not start them.
func newCluster(t *testing.T, nodeTimeout time.Duration, directives ...string) *cluster {
	c := &cluster{Cluster: proc.NewCluster(t, proc.Words("--cluster-node-timeout", nodeTimeout.Milliseconds(), "--enable-debug-command", "yes",
		"--repl-diskless-sync-delay", 0, "--cluster-endpoint-retry-timeout", proc.Patience.Milliseconds(), directives)...)}
	for _, port := range proc.FreePorts(t, 6) {
		c.NewNode("--cluster-endpoint-port", strconv.Itoa(port))
		c.endpoints = append(c.endpoints, proc.NewNodeAt(t, port))
	}
	return c
}

// create starts the nodes and runs `sextant cluster create`. The first three become the primaries.
func (c *cluster) create() *cluster {
	c.Start(c.Nodes...)
	c.Create(1)
	c.AwaitReady()
	clustertest.AwaitSettled(c.Cluster)
	return c
}

// write stores keys on all shards in one transaction, and returns the command that reads them and its reply.
func (c *cluster) write() (read []string, want string) {
	var pairs, values []string
	read = []string{"MGET"}
	for i := range 300 {
		key, value := fmt.Sprint("key:", i), fmt.Sprint("value:", i)
		pairs, read, values = append(pairs, key, value), append(read, key), append(values, value)
	}
	c.endpoints[0].MustRetry("MSET", pairs)
	return read, "[" + strings.Join(values, " ") + "]"
}

func TestCreatedClusterRedirectsAndReplicates(t *testing.T) {
	t.Parallel()
	c := newCluster(t, steadyTimeout).create()
	owner := c.Nodes[2]
	require.Equal(t, "-MOVED 12182 "+owner.Addr(), c.Nodes[0].Do("SET", "foo", "bar"))
	owner.Must("SET", "foo", "bar")
	c.ReplicaOf(owner).AwaitReply("1", "DBSIZE")
	for i, slots := range []string{"0-5460", "5461-10922", "10923-16383"} {
		assert.Regexp(t, "(?m)^"+c.Nodes[i].ID+" .*master .* connected "+slots+"$", c.Nodes[5].Do("CLUSTER", "NODES"))
	}
	c.AwaitHealthy(owner)
}

// The node timeout is short here, so the test assumes no roles: a busy machine may change them.
func TestReplicaReplacesAKilledPrimary(t *testing.T) {
	t.Parallel()
	for name, directives := range map[string][]string{"default": nil, "async": {"--cluster-consistency", "async", "--appendonly", "no"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			replaceAKilledPrimary(newCluster(t, 3*time.Second, directives...).create())
		})
	}
}

func replaceAKilledPrimary(c *cluster) {
	read, want := c.write()
	var primary, replica *proc.Node
	c.Await("a replica has all keys of its primary", func() bool {
		replica = c.Nodes[slices.IndexFunc(c.Nodes, func(n *proc.Node) bool { return n.Info("role") == "slave" })]
		at := slices.IndexFunc(c.Nodes, replica.Replicates)
		if at < 0 {
			return false
		}
		primary = c.Nodes[at]
		return primary.ClusterInfo("in_sync") == "2" && replica.Do("DEBUG", "DIGEST") == primary.Do("DEBUG", "DIGEST")
	})

	primary.Kill()
	replica.AwaitInfo("role", "master")
	entry := c.endpoints[slices.Index(c.Nodes, replica)]
	entry.AwaitReply(want, read)
	entry.AwaitReply("OK", "MSET", "a", 1, "b", 2, "c", 3)

	primary.Start()
	c.AwaitHealthy(replica)
	primary.Await("has the same keys", func() bool { return primary.Do("DEBUG", "DIGEST") == replica.Do("DEBUG", "DIGEST") })
}

func TestKillingAllNodesLosesNoWrite(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3*time.Second).create()
	assert.Contains(t, c.Tool("status", c.Nodes[0].Addr()), "Guarantee: strict, so a failover or a partition loses no write; the AOF survives killed processes\n")
	read, want := c.write()
	c.Kill(c.Nodes...)
	c.Start(c.Nodes...)
	c.endpoints[0].AwaitReply(want, read)
}

func TestReshardKeepsConcurrentWrites(t *testing.T) {
	t.Parallel()
	c := newCluster(t, steadyTimeout).create()
	read, want := c.write()
	from, to, entry := c.Nodes[0], c.Nodes[1], c.endpoints[2]
	const counter = "{06S}counter" // in slot 0, which moves
	entry.Must("SET", counter, 0)

	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	conn := entry.Dial()
	writer.Go(func() { countUp(ctx, t, conn, counter) })
	clustertest.Reshard(c.Cluster, from, to, 2000)
	moved := to.Must("GET", counter)
	to.Await("gets further increments", func() bool { return t.Failed() || to.Do("GET", counter) != moved })

	require.Equal(t, want, entry.Must(read))
	c.AwaitHealthy(from)
}

// countUp increments a key until ctx ends, and fails the test if an increment is lost or repeated.
func countUp(ctx context.Context, t *testing.T, conn *client.Client, key string) {
	for n := 1; ctx.Err() == nil; n++ {
		reply, err := conn.Do("INCR", key)
		if !assert.NoError(t, err) || !assert.Equal(t, strconv.Itoa(n), proc.Text(reply)) {
			return
		}
		time.Sleep(time.Millisecond) // the rate of this client
	}
}

func TestBackupRestoresIntoAnotherCluster(t *testing.T) {
	t.Parallel()
	source := newCluster(t, steadyTimeout).create()
	read, want := source.write()
	dir := filepath.Join(t.TempDir(), "backup")
	source.Tool("backup", source.Nodes[0].Addr(), dir, "--max-pause", "10s")
	source.Tool("verify-backup", dir)
	source.Kill(source.Nodes...)

	target := newCluster(t, steadyTimeout).create()
	target.Tool("restore", target.Nodes[0].Addr(), dir, "--yes")
	require.Equal(t, want, target.endpoints[4].Must(read))
	require.Equal(t, strconv.Itoa(len(read)-1), target.endpoints[4].Must("DBSIZE"))
}

func TestDefinitionsApplyToEveryNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, steadyTimeout).create()
	first, last := c.endpoints[0], c.endpoints[5]

	first.MustRetry("ACL", "SETUSER", "app", "on", ">secret")
	last.AwaitReply("OK", "AUTH", "app", "secret")

	first.MustRetry("KEYGROUP", "ADD", "mail", "inbox:")
	c.Nodes[5].AwaitReply(c.Nodes[0].Must("CLUSTER", "KEYSLOT", "{mail}"), "CLUSTER", "KEYSLOT", "inbox:1")

	first.MustRetry("FT.CREATE", "shop", "SCHEMA", "title", "TEXT", "SORTABLE")
	for _, key := range []string{"a", "b", "c"} { // one on each shard
		first.Must("HSET", key, "title", "chair "+key)
	}
	last.AwaitReply("[3 a b c]", "FT.SEARCH", "shop", "chair", "NOCONTENT", "SORTBY", "title")
}

func TestSelfFormingClusterReachesADeclaredShape(t *testing.T) {
	t.Parallel()
	c := newCluster(t, steadyTimeout)
	c.Directives = proc.Words(c.Directives, "--cluster-seeds", c.Addrs(), "--cluster-shards", 3, "--cluster-replicas", 1)
	c.Start(c.Nodes...)
	c.AwaitHealthy(c.Nodes[0])
	c.AwaitReady()
	read, want := c.write()

	c.Tool("shape", c.Nodes[0].Addr(), "--shards", "2", "--replicas", "2", "--wait", "settled", "--yes")
	require.Len(t, clustertest.Primaries(c.Cluster), 2)
	require.Equal(t, want, c.endpoints[0].Must(read))
}
