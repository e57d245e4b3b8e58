//go:build integration

package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// membership lists each node's id, primary and slots as p sees them.
func membership(p *proc.Node) (nodes []string) {
	for line := range strings.Lines(p.Do("CLUSTER", "NODES")) {
		if f := strings.Fields(line); len(f) >= 8 {
			nodes = append(nodes, strings.Join(append([]string{f[0], f[3]}, f[8:]...), " "))
		}
	}
	slices.Sort(nodes)
	return nodes
}

// stopAll stops the replicas first, so that no shard fails over.
func (g *grid) stopAll() {
	for _, p := range slices.Backward(g.Nodes) {
		p.Stop()
	}
}

func TestStartOnRedisDirectoriesAndGoBack(t *testing.T) {
	t.Parallel()
	for _, server := range sourceServers(t) {
		t.Run(proc.PeerOf(server), func(t *testing.T) {
			t.Parallel()
			g := newPeerGrid(t, server, 1, "--appendonly", "yes", "--cluster-node-timeout", "5000")
			g.writeSample()
			proc.AwaitEach(g.Nodes, "replicas are known and synced", func(p *proc.Node) bool {
				return strings.Count(p.Do("CLUSTER", "NODES"), "slave") == 3 && p.Info("master_link_status") != "down" &&
					p.Info("aof_rewrite_in_progress") == "0" && p.Info("aof_rewrite_scheduled") == "0"
			})
			members, data := membership(g.Nodes[0]), g.readSample()
			same := func(p *proc.Node) bool {
				return p.ClusterInfo("cluster_state") == "ok" && slices.Equal(members, membership(p))
			}

			g.stopAll()
			for _, p := range slices.Backward(g.Nodes) {
				p.Program = proc.Binary()
				p.Start()
			}
			g.AwaitReady()
			proc.AwaitEach(g.Nodes, "same members", same)
			require.Equal(t, data, g.readSample())
			require.Equal(t, "OK", g.redisCLILine(0, "SET later 1"))

			g.stopAll()
			for _, p := range g.Nodes {
				conf := filepath.Join(p.Dir, "nodes.conf")
				require.NoError(t, os.Rename(conf+".redis", conf))
				p.Program = server
				p.Start()
			}
			proc.AwaitEach(g.Nodes, "same members", same)
			require.Equal(t, data, g.readSample())
			require.Equal(t, "1", g.redisCLILine(0, "GET later"))
		})
	}
}

// Replaying this file would overwrite database 0 with the keys of database 1.
func TestConvertedNodeRefusesOtherDatabases(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, content := range map[string]string{
		"nodes.conf":     strings.Repeat("a", 40) + " :0@0 myself,master - 0 0 1 connected 0-16383\nvars currentEpoch 1 lastVoteEpoch 0\n",
		"appendonly.aof": "*2\r\n$6\r\nSELECT\r\n$1\r\n1\r\n*2\r\n$4\r\nINCR\r\n$1\r\nk\r\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	for range 2 { // the second start finds nodes.conf converted already
		out, err := proc.Run(proc.Binary(), "server", "--port", strconv.Itoa(proc.FreePort(t)), "--bind", "127.0.0.1", "--dir", dir,
			"--cluster-enabled", "yes", "--appendonly", "yes")
		require.Error(t, err)
		require.Contains(t, out, "cluster-databases is 1")
	}
}
