//go:build integration

package cluster

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

func TestDeclaredShapeSurvivesScalingAndStops(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 2, 1)
	slices.SortFunc(g.Nodes, func(a, b *proc.Node) int { return a.Port - b.Port })
	entry := g.Nodes[0]
	declare := func(shards string, flags ...string) []string {
		return append([]string{"shape", entry.Addr(), "--shards", shards, "--replicas", "1", "--yes"}, flags...)
	}
	g.Start(g.Nodes[:3]...)
	entry.Await("two more nodes", func() bool { return entry.ClusterInfo("cluster_known_nodes") == "3" })
	require.NotContains(t, g.ToolFails("check", entry.Addr()), "cluster fix")
	require.Contains(t, g.Tool(declare("1", "--if-formed", "--seeds", entry.Addr())...), "Nothing was declared")
	g.Start(g.Nodes[3])
	awaitFormation("member", g.Nodes...)
	g.writeKeys("k", 200, 10)
	want := contentsOf(t, clustertest.Primaries(g.Cluster)...)

	unavailable := []string{"shape", "127.0.0.1:" + strconv.Itoa(proc.FreePort(t)), "--if-formed", "--seeds", entry.Addr(), "--replicas", "1", "--shards"}
	require.Contains(t, g.ToolFails(append(unavailable, "1")...), "cannot be drained")
	require.Contains(t, g.Tool(append(unavailable, "2")...), "Nothing was declared")

	g.Tool("shape", entry.Addr(), "--pause")
	job := proc.Prepare(t, append([]string{proc.Binary(), "cluster"}, declare("1")...)...)
	job.Start()
	entry.Await("the declaration", func() bool { return entry.ClusterInfo("cluster_shape_shards") == "1" })
	require.Contains(t, g.Tool("status", entry.Addr()), "next step towards shape version 1: drain")
	g.Tool(declare("2")...)
	g.Await("the end of the superseded request", job.HasEnded)
	require.Contains(t, entry.Do("CLUSTER", "SHAPE", "SET", 1, 1, 1, 0, 0), "SUPERSEDED")
	g.Tool("shape", entry.Addr(), "--resume")

	primary := clustertest.Primaries(g.Cluster)[1]
	leaving := []*proc.Node{g.ReplicaOf(primary), primary}
	for _, n := range leaving {
		g.Tool("prepare-stop", n.Addr(), "--linger", "0", "--timeout", proc.Patience.String())
	}
	require.True(t, primary.View(primary).Slots.Empty())
	for _, n := range leaving {
		n.Stop()
	}
	require.Equal(t, want, contentsOf(t, clustertest.Primaries(g.Cluster)...))

	g.Start(leaving...)
	g.Tool(declare("2", "--wait", "settled")...)
	require.Len(t, clustertest.Primaries(g.Cluster), 2)
	require.Equal(t, want, contentsOf(t, clustertest.Primaries(g.Cluster)...))
}

// The repair passes through one shard, where a script can use several slots. The nodes need TLS and a login for all its steps.
func TestTwoShardsAreSeparatedOnRequest(t *testing.T) {
	t.Parallel()
	f := tlstest.New(t).Files(t.TempDir(), "node")
	g := seededGrid(t, 2, 1, "--cluster-node-timeout", "2000", "--requirepass", "secret", "--masterauth", "secret", "--tls-cluster", "yes",
		"--tls-replication", "yes", "--tls-cert-file", f.Cert, "--tls-key-file", f.Key, "--tls-ca-cert-file", f.CA)
	g.Directives = g.Directives[:len(g.Directives)-len(g.Nodes)]
	var endpoint string
	for _, n := range g.Nodes {
		secure := strconv.Itoa(proc.FreePort(t))
		n.Client.Password, endpoint = "secret", strconv.Itoa(proc.FreePort(t))
		n.Directives = []string{"--tls-port", secure, "--cluster-endpoint-port", endpoint}
		g.Directives = append(g.Directives, "127.0.0.1:"+secure)
	}
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	entry := g.Nodes[0]
	send := func(argv ...string) string { return proc.Text(proc.Send("127.0.0.1:"+endpoint, entry.Client, argv)[0]) }
	entry.Await("a write to both shards", func() bool { return send("MSET", "a", "1", "b", "2") == "OK" })
	g.AwaitAll("a replica in each shard", func(n *proc.Node) bool { return n.ClusterInfo("cluster_shape_state") == "settled" })
	for _, n := range g.Nodes {
		n.Must("CONFIG", "SET", "availability-zone", n.Must("CLUSTER", "MYSHARDID"))
	}
	g.AwaitAll("the bad placement", func(n *proc.Node) bool { return n.ClusterInfo("cluster_shape_state") == "waiting" })
	declare := []string{"shape", entry.Addr(), "--pass", "secret", "--shards", "2", "--replicas", "1", "--yes"}
	require.Contains(t, g.Tool(append(declare, "--adopt")...), "wait for a spare node")

	g.Tool(declare...)
	entry.Await("a script on one shard", func() bool { return send("EVAL", "return redis.call('EXISTS', 'y:1')", "1", "x:1") == "0" })
	g.Tool(append(declare, "--wait", "settled", "--timeout", proc.Patience.String())...)
	require.Len(t, clustertest.Primaries(g.Cluster), 2)
	require.Equal(t, "[1 2]", send("MGET", "a", "b"))
}

func TestDisposableShardReturnsEmpty(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 3, 0, "--cluster-node-timeout", "1500", "--cluster-disposable-data", "yes")
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	g.writeKeys("k", 30, 10)
	kept, lost := g.Nodes[0].Do("DBSIZE"), g.Nodes[1:] // and with them the quorum
	g.Kill(lost...)
	for _, n := range lost {
		emptyDirectory(n)
	}
	g.Start(lost...)
	awaitFormation("member", g.Nodes...)
	g.AwaitAll("service", func(n *proc.Node) bool {
		return n.ClusterInfo("cluster_state") == "ok" && n.ClusterInfo("cluster_size") == strconv.Itoa(len(g.Nodes))
	})
	require.Equal(t, kept, g.Nodes[0].Do("DBSIZE"))
}

func TestStoppingShardThatDoesNotFitStaysInPlace(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 2, 0, "--maxmemory-policy", "volatile-lru") // no key has a TTL
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	g.writeKeys("k", 400, 50_000)
	stopping, other := g.Nodes[0], g.Nodes[1]
	used, err := strconv.Atoi(other.Info("used_memory"))
	require.NoError(t, err)
	other.Must("CONFIG", "SET", "maxmemory", used+6<<20) // room for about half of the other shard
	stop := []string{"prepare-stop", stopping.Addr(), "--drain", "--linger", "0", "--timeout", proc.Patience.String()}
	require.Regexp(t, "(?s)do not fit.*no data files", g.ToolFails(stop...))
	require.Contains(t, g.ToolFails("shape", other.Addr(), "--shards", "1", "--replicas", "0", "--yes"), "Nothing was changed")
	require.Equal(t, 8192, other.View(other).Slots.Len())
	other.AwaitOutput("do not fit")

	stopping.Must("CLUSTER", "SHAPE", "LEAVING", 0)
	other.Must("CONFIG", "SET", "maxmemory", 0)
	g.Tool(stop...)
	other.AwaitReply("400", "DBSIZE")
}

func TestStoppingCacheDropsTheKeysThatDoNotFit(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 2, 0, "--maxmemory-policy", "allkeys-lru")
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	g.writeKeys("k", 400, 50_000)
	stopping, other := g.Nodes[0], g.Nodes[1]
	before, err := strconv.Atoi(other.Do("DBSIZE"))
	require.NoError(t, err)
	other.Must("CONFIG", "SET", "maxmemory", other.Number("used_memory")+6<<20) // room for about half of the other shard
	stop := []string{"prepare-stop", stopping.Addr(), "--drain", "--linger", "0", "--timeout", proc.Patience.String()}
	stopping.Must("CONFIG", "SET", "save", "3600 1")
	require.Regexp(t, "(?s)do not fit.*has data files", g.ToolFails(stop...))

	stopping.Must("CLUSTER", "SHAPE", "LEAVING", 0)
	stopping.Must("CONFIG", "SET", "save", "")
	out := g.Tool(stop...)
	other.Await("all slots", func() bool { return other.View(other).Slots.Len() == 16384 })
	after, err := strconv.Atoi(other.Do("DBSIZE"))
	require.NoError(t, err)
	require.Greater(t, after, before, "the keys that fit have moved")
	require.Contains(t, out, "dropped "+strconv.Itoa(400-after)+" keys")
	require.Equal(t, "0", other.Info("evicted_keys"))
}

func TestStoppingCacheWithFilesDropsNoKeys(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		replicas int
		prepare  func(g *grid, primary *proc.Node)
		advice   string
	}{
		"after SAVE": {0, func(_ *grid, primary *proc.Node) { primary.Must("SAVE") }, "has saved a snapshot"},
		"that saves on SIGTERM": {0, func(_ *grid, primary *proc.Node) {
			primary.Must("CONFIG", "SET", "shutdown-on-sigterm", "save")
		}, "saves on SIGTERM"},
		"beside a stopped replica's AOF": {1, func(g *grid, primary *proc.Node) {
			replica := g.ReplicaOf(primary)
			replica.Must("CONFIG", "SET", "appendonly", "yes")
			replica.Must("CLUSTER", "SHAPE", "LEAVING", 600)
			g.Kill(replica)
		}, "has no data files"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := seededGrid(t, 2, test.replicas, "--maxmemory-policy", "allkeys-lru", "--cluster-allow-replica-migration", "no")
			g.Start(g.Nodes...)
			awaitFormation("member", g.Nodes...)
			g.writeKeys("k", 400, 50_000)
			g.AwaitReady()
			stopping, other := clustertest.Primaries(g.Cluster)[0], clustertest.Primaries(g.Cluster)[1]
			keys := stopping.Do("DBSIZE")
			other.Must("CONFIG", "SET", "maxmemory", other.Number("used_memory")+6<<20) // room for about half of the other shard
			test.prepare(g, stopping)
			out := g.ToolFails("prepare-stop", stopping.Addr(), "--drain", "--linger", "0", "--timeout", proc.Patience.String())
			require.Regexp(t, "(?s)do not fit.*"+test.advice, out)
			require.Equal(t, keys, stopping.Do("DBSIZE"))
			require.Equal(t, 8192, stopping.View(stopping).Slots.Len())
		})
	}
}

func TestShapeDeclaredDuringAnImportWaitsForIt(t *testing.T) {
	t.Parallel()
	source := startPeer(t, proc.Redis(t))
	source.Must("MSET", "a", 1, "b", 2, "c", 3)
	g := seededGrid(t, 2, 0)
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	slices.SortFunc(g.Nodes, func(a, b *proc.Node) int { return a.Port - b.Port })
	retiring, entry := g.Nodes[0], g.Nodes[1]
	im := startImport(g, source.Addr())
	im.await("Ready")

	out := g.Tool("shape", entry.Addr(), "--shards", "1", "--replicas", "0", "--retire", retiring.Addr(), "--wait", "none", "--yes")
	require.Contains(t, out, "retire: "+retiring.Addr())
	require.Contains(t, out, "wait for a running sextant cluster command")
	im.verifyAndCutOver()
	entry.Await("the drain", func() bool { return entry.ClusterInfo("cluster_shape_drained") == "1" })
	require.Equal(t, 16384, entry.View(entry).Slots.Len())
	entry.AwaitReply("3", "DBSIZE")
}

func TestStoppingShardSkipsASpareThatIsTooSmall(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 2, 0, "--maxmemory-policy", "volatile-lru", "--repl-backlog-size", "64kb") // no key has a TTL
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	leaving := g.Nodes[1]
	g.Tool("shape", leaving.Addr(), "--shards", "2", "--replicas", "0", "--spares", "1", "--yes")
	spare := g.NewNode().Start()
	awaitFormation("member", spare)
	if spare.View(spare).Primary == leaving.ID { // it has joined a shard as an extra replica
		leaving = g.Nodes[0]
	}
	g.fillShard(leaving, "k", 800)
	spare.Must("CONFIG", "SET", "maxmemory", leaving.Number("used_memory")-4<<20)
	g.AwaitReady()
	require.Contains(t, g.ToolFails("prepare-stop", leaving.Addr(), "--drain", "--linger", "0", "--timeout", proc.Patience.String()), "do not fit")
	require.True(t, spare.View(spare).Slots.Empty())
	require.Equal(t, "800", leaving.Do("DBSIZE"))
}

func TestUndersizedNodeStaysEmptyAndUnready(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, "--save", "", "--cluster-shards", "1", "--cluster-replicas", "0")
	primary := c.NewNode()
	c.Start(primary)
	primary.Must("CONFIG", "SET", "cluster-seeds", primary.Addr())
	primary.Await("a cluster", func() bool { return primary.ClusterInfo("cluster_formation_state") == "member" })
	primary.MustRetry("SETRANGE", "k", 32<<20, "v")
	small, large := c.NewNode("--cluster-seeds", primary.Addr(), "--maxmemory", "24mb"), c.NewNode("--cluster-seeds", primary.Addr(), "--maxmemory", "96mb")
	c.Start(small, large)
	large.Await("membership", func() bool { return large.ClusterInfo("cluster_formation_state") == "member" })
	small.Await("a refusal", func() bool { return strings.Contains(small.ClusterInfo("cluster_formation_reason"), "does not fit") })
	require.True(t, large.Replicates(primary))
	require.Equal(t, "master", small.Info("role"))
	require.Equal(t, "waiting", small.ClusterInfo("cluster_formation_state"))
}
