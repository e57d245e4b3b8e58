//go:build integration

package cluster

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// keysOf returns keys, one in a slot of each of the given nodes.
func keysOf(t *testing.T, nodes ...*proc.Node) (keys []string) {
	for _, n := range nodes {
		keys = append(keys, ownedKey(t, n))
	}
	return keys
}

// A whole shard dies: primary and replica by kill -9. The switches for coverage and reads do
// what redis.conf says; when the two come back (without data, nothing was saved) the shard is
// there again, empty, and says that data may have been lost.
func TestWholeShardLost(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 6, "--cluster-node-timeout", "1000", "--save", "")
	g.formOurs(1)
	lost, rest := []*proc.Node{g.Nodes[0], g.Nodes[3]}, []*proc.Node{g.Nodes[1], g.Nodes[2], g.Nodes[4], g.Nodes[5]}
	keys := keysOf(t, lost[0], g.Nodes[1])
	for i, k := range keys {
		require.Equal(t, "OK", g.Nodes[i].Do("SET", k, "v"))
	}
	// Both at once: killed one after the other within a second the heir would have taken over.
	lost[0].Kill()
	lost[1].Kill()
	proc.AwaitEach(rest, "state fail", func(n *proc.Node) bool { return n.ClusterInfo("cluster_state") == "fail" })
	assert.Equal(t, "-CLUSTERDOWN The cluster is down", g.Nodes[1].Do("SET", keys[1], "w"))
	assert.Equal(t, "-CLUSTERDOWN The cluster is down", g.Nodes[1].Do("GET", keys[1]))

	for _, n := range rest {
		require.Equal(t, "OK", n.Do("CONFIG", "SET", "cluster-allow-reads-when-down", "yes"))
	}
	assert.Equal(t, "v", g.Nodes[1].Do("GET", keys[1]), "reads go on")
	assert.Equal(t, "-CLUSTERDOWN The cluster is down and only accepts read commands", g.Nodes[1].Do("SET", keys[1], "w"))

	for _, n := range rest {
		require.Equal(t, "OK", n.Do("CONFIG", "SET", "cluster-require-full-coverage", "no"))
		require.Equal(t, "ok", n.ClusterInfo("cluster_state"))
	}
	assert.Equal(t, "OK", g.Nodes[1].Do("SET", keys[1], "w"), "covered slots go on")
	assert.True(t, strings.HasPrefix(g.Nodes[2].Do("GET", keys[1]), "-MOVED"))
	assert.Contains(t, []string{"-CLUSTERDOWN Hash slot not served", "-MOVED"}, strings.Fields(g.Nodes[1].Do("SET", keys[0], "w"))[0],
		"a slot whose owner has failed is still its own: Redis redirects there")

	for _, n := range lost {
		n.Start()
	}
	proc.AwaitEach(g.Nodes, "ok again", func(n *proc.Node) bool { return n.ClusterInfo("cluster_state") == "ok" })
	var now *proc.Node
	lost[0].Await("one of the two serves the shard", func() bool {
		for _, n := range lost {
			if n.Do("GET", keys[0]) == "(nil)" {
				now = n
				return true
			}
		}
		return false
	})
	assert.Equal(t, "1", now.ClusterInfo("possible_loss"), "it came back without its data and says so")
	assert.Equal(t, "w", g.Nodes[1].Do("GET", keys[1]))
}

// Two primaries and a replica die, and with them the quorum that could elect their replicas. An operator's TAKEOVER goes on without it;
// the old primaries come back as replicas.
func TestMajorityLost(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 6, "--cluster-node-timeout", "1000")
	g.formOurs(1)
	lost := []*proc.Node{g.Nodes[1], g.Nodes[2]}
	heirs := []*proc.Node{g.ReplicaOf(lost[0]), g.ReplicaOf(lost[1])}
	rest, third := append([]*proc.Node{g.Nodes[0]}, heirs...), g.ReplicaOf(g.Nodes[0])
	keys := keysOf(t, lost...)
	for i, k := range keys {
		require.Equal(t, "OK", lost[i].Do("SET", k, "v"))
		heirs[i].AwaitCaughtUp(lost[i])
	}
	for _, n := range append(lost, third) {
		n.Kill()
	}
	proc.AwaitEach(rest, "state fail", func(n *proc.Node) bool { return n.ClusterInfo("cluster_state") == "fail" })
	for _, n := range heirs {
		require.Equal(t, "OK", n.Do("CLUSTER", "FAILOVER", "TAKEOVER"))
	}
	proc.AwaitEach(rest, "all slots are served again", func(n *proc.Node) bool {
		return n.ClusterInfo("cluster_state") == "ok" && n.ClusterInfo("cluster_slots_ok") == "16384"
	})
	for i, k := range keys {
		assert.Equal(t, "v", heirs[i].Do("GET", k))
		assert.Equal(t, "OK", heirs[i].Do("SET", k, "w"))
	}
	assert.Equal(t, "OK", g.Nodes[0].Do("SET", ownedKey(t, g.Nodes[0]), "w"), "and so are those of the primary that was left")
	heirs[0].Await("a new primary logs the quorum recovery", func() bool {
		return strings.Contains(heirs[0].Out.String()+heirs[1].Out.String(), "WITHOUT A MAJORITY OF THE VOTERS")
	})

	for i, n := range lost {
		n.Start()
		n.Await("follows its heir", func() bool {
			return n.Info("role") == "slave" && n.Info("master_port") == strconv.Itoa(heirs[i].Port) && n.Info("master_link_status") == "up"
		})
	}
	third.Start()
	proc.AwaitEach(g.Nodes, "one cluster", func(n *proc.Node) bool {
		return n.ClusterInfo("cluster_state") == "ok" && n.ClusterInfo("cluster_voter_set_version") == heirs[0].ClusterInfo("cluster_voter_set_version")
	})
	for i, k := range keys {
		assert.Equal(t, "w", heirs[i].Do("GET", k))
	}
}

// All six nodes die at once, some with a saved snapshot. They come back as the same cluster;
// what was saved is there.
func TestAllKilledAtOnce(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 6, "--cluster-node-timeout", "1000", "--save", "")
	g.formOurs(1)
	keys := keysOf(t, g.Nodes[0], g.Nodes[1], g.Nodes[2])
	for i, k := range keys {
		require.Equal(t, "OK", g.Nodes[i].Do("SET", k, "saved"))
	}
	for _, n := range g.Nodes {
		require.Equal(t, "OK", n.Do("SAVE"))
	}
	for i, k := range keys {
		require.Equal(t, "OK", g.Nodes[i].Do("SET", k, "unsaved"))
	}
	id, epoch := g.Nodes[0].ClusterInfo("cluster_id"), g.Nodes[0].ClusterInfo("cluster_current_epoch")
	for _, n := range g.Nodes {
		n.Signal(9)
	}
	for _, n := range g.Nodes {
		<-n.Ended()
	}
	for _, n := range g.Nodes {
		n.Start()
	}
	proc.AwaitEach(g.Nodes, "ok again", func(n *proc.Node) bool { return n.ClusterInfo("cluster_state") == "ok" })
	assert.Equal(t, id, g.Nodes[5].ClusterInfo("cluster_id"))
	was, _ := strconv.Atoi(epoch)
	is, _ := strconv.Atoi(g.Nodes[0].ClusterInfo("cluster_current_epoch"))
	assert.GreaterOrEqual(t, is, was, "epochs never go back")
	for i, k := range keys {
		var now *proc.Node
		g.Nodes[i].Await("the shard serves", func() bool {
			for _, n := range []*proc.Node{g.Nodes[i], g.Nodes[i+3]} {
				if n.Info("role") == "master" && n.Do("GET", k) == "saved" {
					now = n
					return true
				}
			}
			return false
		})
		assert.Equal(t, "1", now.ClusterInfo("possible_loss"), "the last write is gone, and it is told")
		require.Equal(t, "OK", now.Do("SET", k, "after"))
	}
	for i := range keys { // each shard is a pair again
		a, b := g.Nodes[i], g.Nodes[i+3]
		a.Await("pair of equals", func() bool {
			d := a.Do("DEBUG", "DIGEST")
			return a.Info("role") != b.Info("role") && len(d) == 40 && d == b.Do("DEBUG", "DIGEST")
		})
	}
}

// A primary without persistence comes back, empty, long before the node timeout (H5). Its
// replica must not copy the emptiness: it is the one with the data, so it becomes the primary.
func TestQuickRestartWithoutData(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 6, "--cluster-node-timeout", forever, "--save", "") // the old lease must not be waited out
	g.formOurs(1)
	old, heir := g.Nodes[0], g.Nodes[3]
	key := ownedKey(t, old)
	require.Equal(t, "OK", old.Do("SET", key, "precious"))
	heir.AwaitCaughtUp(old)
	began := time.Now()
	old.Kill()
	old.Start()
	heir.Await("the replica leads with its data", func() bool {
		v := old.Do("GET", key)
		require.NotEqual(t, "(nil)", v, "the empty node must not serve")
		return answered(heir.Do("SET", key+"{x}", "x")) && heir.Do("GET", key) == "precious"
	})
	t.Logf("replica leads %v after the kill", time.Since(began).Round(time.Millisecond))
	old.Await("and is the old one's source", func() bool {
		return old.Info("role") == "slave" && old.Info("master_link_status") == "up" && old.Do("DEBUG", "DIGEST") == heir.Do("DEBUG", "DIGEST")
	})
	assert.Equal(t, "0", heir.ClusterInfo("possible_loss"))
}

// startCopy copies a node's state file and starts a process with it: the same id at another address.
func startCopy(t *testing.T, of *proc.Node) *proc.Node {
	dir := filepath.Join(t.TempDir(), "copy")
	require.NoError(t, os.Mkdir(dir, 0o755))
	state, err := os.ReadFile(filepath.Join(of.Dir, "nodes.conf"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "nodes.conf"), state, 0o644))
	return proc.NewNode(t, "--cluster-enabled", "yes", "--cluster-node-timeout", "2000").In(dir).Start()
}

// A copied directory: two processes with one node id. The newcomer must not harm the cluster.
func TestCopiedStateFile(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3, "--cluster-node-timeout", "2000")
	g.formOurs(0)
	key := ownedKey(t, g.Nodes[0])
	require.Equal(t, "OK", g.Nodes[0].Do("SET", key, "v"))
	// The same directory at the same time is refused at once.
	second := proc.NewNode(t, "--cluster-enabled", "yes").In(g.Nodes[0].Dir).Launch()
	require.NotZero(t, second.ExitCode())
	assert.Contains(t, second.Out.String(), "is already used by a different Redis Cluster node")

	twin := startCopy(t, g.Nodes[0])
	assert.Equal(t, g.Nodes[0].ID, twin.ID)
	// The later life wins: within a node timeout one of the two is left to serve.
	time.Sleep(2500 * time.Millisecond) // a node timeout and a little: nothing to wait for happens
	for range 20 {
		assert.False(t, twin.Do("SET", key, "twin") == "OK" && g.Nodes[0].Do("SET", key, "original") == "OK", "two nodes serve one slot")
	}
	twin.Kill()
	// Whether the one that was pushed aside hears of the other's row, and says so, depends on who
	// gossips first; that it recovers does not.
	t.Logf("the original named its twin: %v", strings.Contains(g.Nodes[0].Out.String(), "a newer process with this node's ID"))
	g.Nodes[0].Kill()
	g.Nodes[0].Start()
	proc.AwaitEach(g.Nodes, "whole without the twin", func(n *proc.Node) bool { return n.ClusterInfo("cluster_state") == "ok" })
	g.Nodes[0].Await("serves", func() bool { return g.Nodes[0].Do("SET", key, "again") == "OK" })
}

// In a cluster of two nodes one of them is the only voter. Its copy does not displace it.
func TestCopyOfTheOnlyVoter(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 2, "--cluster-node-timeout", "2000")
	voter, other := g.Nodes[0], g.Nodes[1]
	require.Equal(t, "OK", voter.Do("CLUSTER", "ADDSLOTSRANGE", 0, 16383))
	require.Equal(t, "OK", other.Do("CLUSTER", "MEET", "127.0.0.1", voter.Port))
	other.Await("a replica", func() bool { return other.Do("CLUSTER", "REPLICATE", voter.ID) == "OK" })
	g.AwaitReady()
	require.Equal(t, "["+voter.ID+"]", voter.Do("CLUSTER", "VOTERS"))
	key := ownedKey(t, voter)
	twin := startCopy(t, voter)
	proc.Throughout(5*time.Second, func() { // 2.5 node timeouts
		require.NotEqual(t, "OK", twin.Do("SET", key, "v"))
		require.NotEqual(t, "OK", other.Do("SET", key, "v"))
	})
	serves := func() bool { return voter.ClusterInfo("cluster_state") == "ok" && voter.Do("SET", key, "v") == "OK" }
	voter.Await("the original serves beside its copy", serves)
	twin.Kill()
	voter.Await("the original serves alone", serves)
}
