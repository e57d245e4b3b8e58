//go:build integration

package cluster

import (
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

// seededGrid prepares the nodes of a cluster that forms by itself, and does not start them.
func seededGrid(t *testing.T, shards, replicas int, directives ...string) *grid {
	g := newGrid(t, 0, append([]string{"--cluster-node-timeout", "5000", "--save", "",
		"--cluster-shards", strconv.Itoa(shards), "--cluster-replicas", strconv.Itoa(replicas)}, directives...)...)
	for range shards * (1 + replicas) {
		g.NewNode()
	}
	g.Directives = append(append(g.Directives, "--cluster-seeds"), g.Addrs()...)
	return g
}

func awaitFormation(state string, nodes ...*proc.Node) {
	proc.AwaitEach(nodes, "cluster_formation_state:"+state, func(n *proc.Node) bool { return n.ClusterInfo("cluster_formation_state") == state })
}

func emptyDirectory(n *proc.Node) {
	require.NoError(n.T, os.RemoveAll(n.Dir))
	require.NoError(n.T, os.Mkdir(n.Dir, 0o700))
}

// Each node restarts with an empty directory as soon as the previous one is ready, as in a StatefulSet without volumes.
func TestRollingUpdateWithoutVolumesOverTLS(t *testing.T) {
	t.Parallel()
	f := tlstest.New(t).Files(t.TempDir(), "node")
	g := seededGrid(t, 1, 2, "--requirepass", "secret", "--masterauth", "secret", "--tls-cluster", "yes", "--tls-replication", "yes",
		"--tls-cert-file", f.Cert, "--tls-key-file", f.Key, "--tls-ca-cert-file", f.CA)
	g.Directives = g.Directives[:len(g.Directives)-len(g.Nodes)]
	probes := map[*proc.Node]string{}
	for _, n := range g.Nodes {
		secure, web := strconv.Itoa(proc.FreePort(t)), strconv.Itoa(proc.FreePort(t))
		n.Client.Password, probes[n] = "secret", "http://127.0.0.1:"+web+"/readyz"
		n.Directives = []string{"--tls-port", secure, "--http-port", web, "--cluster-announce-hostname", "localhost"}
		g.Directives = append(g.Directives, "localhost:"+secure)
	}
	ready := func(n *proc.Node) bool {
		reply, err := http.Get(probes[n])
		return err == nil && reply.Body.Close() == nil && reply.StatusCode == http.StatusOK
	}

	g.Start(g.Nodes[:2]...)
	g.Await("the wait for the third seed", func() bool { return g.Nodes[0].ClusterInfo("cluster_known_nodes") == "2" })
	require.Contains(t, g.Nodes[0].ClusterInfo("cluster_formation_reason"), "seeds have not answered")
	require.False(t, ready(g.Nodes[0]))
	g.Start(g.Nodes[2])
	g.AwaitAll("readiness", ready)
	clustertest.Primaries(g.Cluster)[0].Must("SET", "written", "before")

	for _, n := range slices.Backward(g.Nodes) {
		n.Stop()
		emptyDirectory(n)
		n.Start().Await("readiness", func() bool { return ready(n) })
		// If a member has invited the node first, the node's own MEET may still be listed as a handshake.
		nodes := n.MustReply("CLUSTER", "NODES").Text()
		require.Equal(t, 3, strings.Count(nodes, "\n")-strings.Count(nodes, "handshake"), nodes)
	}
	require.Equal(t, "before", clustertest.Primaries(g.Cluster)[0].Do("GET", "written"))
}

// After an outage one shard has lost the directory of its primary, and another that of its replica.
func TestOutageWithLostVolumesNeedsNoOperator(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "strict"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			g := seededGrid(t, 3, 1, "--cluster-node-timeout", "2000", "--appendonly", "yes", "--appendfsync", "always",
				"--cluster-consistency", mode)
			g.Start(g.Nodes...)
			awaitFormation("member", g.Nodes...)
			g.writeKeys("k", 100, 10)
			primaries := clustertest.Primaries(g.Cluster)
			for _, p := range primaries {
				g.ReplicaOf(p).AwaitCaughtUp(p)
				g.ReplicaOf(p).AwaitAOF()
			}
			want, replica := contentsOf(t, primaries...), g.ReplicaOf(primaries[1])
			g.Kill(g.Nodes...)
			emptyDirectory(primaries[0])
			emptyDirectory(replica)
			g.Start(g.Nodes...)
			awaitFormation("member", g.Nodes...)
			g.AwaitHealthy(replica)
			require.Equal(t, want, contentsOf(t, clustertest.Primaries(g.Cluster)...))
			for _, p := range clustertest.Primaries(g.Cluster) {
				p.AwaitInfo("connected_slaves", "1")
			}
		})
	}
}

// An operator follows the advice of status for a shard whose only node has lost its disk.
func TestEmptyNodeLeavesALostShardToTheOperator(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 3, 0, "--cluster-node-timeout", "1500")
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	lost, entry := g.Nodes[0], g.Nodes[1]
	old := lost.ID
	g.Kill(lost)
	emptyDirectory(lost)
	awaitFormation("waiting", lost.Start())
	require.Equal(t, old, lost.ClusterInfo("cluster_formation_replaces"))
	require.True(t, lost.View(lost).Slots.Empty())

	status, _ := proc.Run(proc.Binary(), "cluster", "status", entry.Addr())
	require.Contains(t, status, "whose data may return")
	require.Contains(t, status, old+" --drop-slots and sextant cluster fix")
	g.AwaitAll("the failure of the old node", func(n *proc.Node) bool { return strings.Contains(n.Do("CLUSTER", "NODES"), "master,fail") })
	g.Tool("del-node", lost.Addr(), old, "--drop-slots", "--yes")
	g.Tool("fix", lost.Addr(), "--yes")
	g.Tool("scale", entry.Addr(), "--shards", "3", "--yes")
	require.Len(t, clustertest.Primaries(g.Cluster), 3)
	awaitFormation("member", g.Nodes...)
}

// Two nodes have lost only nodes.conf, so both claim every slot. If they met, one would drop its keys.
func TestNodesWithKeysAndNoClusterWaitForTheOperator(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 1, 2, "--enable-debug-command", "yes")
	keyed, empty := g.Nodes[:2], g.Nodes[2]
	const keys = "250000" // enough for all slots
	for _, n := range keyed {
		g.Start(n)
		n.Must("DEBUG", "POPULATE", keys)
		n.Must("SAVE")
		n.Stop()
		require.NoError(t, os.Remove(filepath.Join(n.Dir, "nodes.conf")))
	}
	g.Start(g.Nodes...)
	empty.Await("the refusal to meet", func() bool { return strings.Contains(empty.ClusterInfo("cluster_formation_reason"), "has keys") })
	for _, n := range keyed {
		n.Await("its claims", func() bool { return n.ClusterInfo("cluster_slots_assigned") == "16384" })
		require.Equal(t, "waiting", n.ClusterInfo("cluster_formation_state"))
		require.Equal(t, "1", n.ClusterInfo("cluster_known_nodes"))
	}

	keyed[1].Stop()
	emptyDirectory(keyed[1])
	keyed[1].Start()
	require.Equal(t, "0", keyed[0].ClusterInfo("cluster_voter_set_version"))
	for _, n := range g.Nodes[1:] {
		keyed[0].Must("CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(n.Port))
	}
	awaitFormation("member", g.Nodes...)
	for _, n := range g.Nodes {
		require.Equal(t, keys, n.Do("DBSIZE"))
	}
}

func TestScaleUpAndDownUnderLoad(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 2, 1, "--appendonly", "yes")
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	entry := slices.MinFunc(g.Nodes, func(a, b *proc.Node) int { return a.Port - b.Port })
	requireShape := func(shards, nodes int) {
		t.Helper()
		require.Len(t, clustertest.Primaries(g.Cluster), shards)
		for _, p := range clustertest.Primaries(g.Cluster) {
			require.InDelta(t, 16384/shards, p.View(p).Slots.Len(), 2)
			require.Len(t, p.MustReply("CLUSTER", "REPLICAS", p.ID).Elems, nodes/shards-1)
			require.Equal(t, strconv.Itoa(nodes), p.ClusterInfo("cluster_known_nodes"))
		}
	}
	load := countUp(g, 300)
	for i := range 300 { // more than a minute's copy at the rate below
		require.NoError(t, load.client.Set(t.Context(), "padding"+strconv.Itoa(i), strings.Repeat("v", 2000), 0).Err())
	}
	g.StartNodes(2)

	// The first run is killed during a slow copy.
	interrupted := proc.Prepare(t, proc.Binary(), "cluster", "scale", entry.Addr(), "--shards", "3", "--replicas", "1", "--rate", "0.001", "--yes")
	interrupted.Start()
	g.Await("a migration", func() bool {
		require.False(t, interrupted.HasEnded())
		return slices.ContainsFunc(g.Nodes, func(n *proc.Node) bool { return n.Info("slot_migrations_active") == "1" })
	})
	interrupted.Kill()
	for _, n := range clustertest.Primaries(g.Cluster) {
		n.Do("CLUSTER", "CANCELSLOTMIGRATIONS")
	}
	g.Tool("scale", entry.Addr(), "--shards", "3", "--replicas", "1", "--yes")
	requireShape(3, 6)
	require.Contains(t, g.Tool("scale", entry.Addr(), "--shards", "3", "--dry-run"), "Nothing to do")

	g.Tool("scale", entry.Addr(), "--shards", "2", "--yes")
	requireShape(2, 6)
	load.end()

	g.Tool("scale", entry.Addr(), "--shards", "1", "--replicas", "2", "--yes")
	requireShape(1, 3)
	slices.SortFunc(g.Nodes, func(a, b *proc.Node) int { return a.Port - b.Port })
	awaitFormation("removed", g.Nodes[3:]...)
	require.Contains(t, g.ToolFails("scale", g.Nodes[5].Addr(), "--shards", "1"), "has been removed")
	require.Contains(t, g.Nodes[5].Do("CLUSTER", "SLOTS"), "-CLUSTERDOWN", "a client must not take an empty reply for the topology")

	// A StatefulSet that grows again brings the old volumes back.
	g.Nodes[5].Restart()
	awaitFormation("member", g.Nodes[5])
}

func TestResetDropsNoAcknowledgedWrite(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 1, 0)
	n := g.Nodes[0]
	g.Start(n)
	awaitFormation("member", n)
	n.MustRetry("DEL", "k")
	dial := func() (net.Conn, *resp.Reader) {
		c, err := net.Dial("tcp", n.Addr())
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.Close() })
		require.NoError(t, c.SetDeadline(time.Now().Add(proc.Patience)))
		return c, resp.NewReader(c, resp.ReadLimits{})
	}
	send := func(c net.Conn, requests string) {
		_, err := io.WriteString(c, requests)
		require.NoError(t, err)
	}
	read := func(r *resp.Reader, replies int) (last resp.Value) {
		for range replies {
			var err error
			last, err = r.ReadValue()
			require.NoError(t, err)
		}
		return last
	}
	operator, toOperator := dial()
	writer, toWriter := dial()

	send(operator, "MULTI\r\nCLUSTER RESET\r\nSET k v\r\nEXEC\r\n")
	require.Contains(t, read(toOperator, 4).Elems[0].Text(), "containing keys")
	send(writer, "DEL k\r\n")
	require.EqualValues(t, 1, read(toWriter, 1).Int)

	send(operator, "CLUSTER RESET\r\n")
	send(writer, "SET k v\r\n")
	reset, set := read(toOperator, 1).Text(), read(toWriter, 1).Text()
	require.NotEqual(t, reset == "OK", set == "OK", "CLUSTER RESET: %s; SET: %s", reset, set)
}

func TestNodeJoinsOnlyAClusterOfItsName(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 1, 0, "--cluster-name", "production")
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	n := g.NewNode("--cluster-name", "staging")
	g.Start(n)
	n.AwaitOutput("its cluster-name is")
	require.Equal(t, "1", n.ClusterInfo("cluster_known_nodes"))
	n.Must("CONFIG", "SET", "cluster-name", "production")
	n.Await("the join", func() bool { return n.ClusterInfo("cluster_id") == g.Nodes[0].ClusterInfo("cluster_id") })
}
