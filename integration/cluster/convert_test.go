package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// membership lists each node's id, primary and slots as p sees them.
func membership(p *process) (nodes []string) {
	for line := range strings.Lines(p.try("CLUSTER", "NODES")) {
		if f := strings.Fields(line); len(f) >= 8 {
			nodes = append(nodes, strings.Join(append([]string{f[0], f[3]}, f[8:]...), " "))
		}
	}
	slices.Sort(nodes)
	return nodes
}

// stopAll stops the replicas first, so that no shard fails over.
func (g *grid) stopAll() {
	for _, p := range slices.Backward(g.nodes) {
		p.signal(syscall.SIGTERM)
		require.Zero(g.t, p.Code(migrationPatience))
	}
}

func TestStartOnRedisDirectoriesAndGoBack(t *testing.T) {
	t.Parallel()
	for _, server := range sourceServers(t) {
		t.Run(proc.PeerOf(server), func(t *testing.T) {
			t.Parallel()
			g := newPeerGrid(t, server, 1, "--appendonly", "yes", "--cluster-node-timeout", "5000")
			g.writeSample()
			everywhere(g.nodes, migrationPatience, "replicas are known and synced", func(p *process) bool {
				return strings.Count(p.try("CLUSTER", "NODES"), "slave") == 3 && p.info("master_link_status") != "down" &&
					p.info("aof_rewrite_in_progress") == "0" && p.info("aof_rewrite_scheduled") == "0"
			})
			members, data := membership(g.nodes[0]), g.readSample()
			same := func(p *process) bool { return p.state() == "ok" && slices.Equal(members, membership(p)) }

			g.stopAll()
			for _, p := range slices.Backward(g.nodes) {
				p.Process = nil
				p.launch()
			}
			g.settled()
			everywhere(g.nodes, migrationPatience, "same members", same)
			require.Equal(t, data, g.readSample())
			require.Equal(t, "OK", g.redisCLILine(0, "SET later 1"))

			g.stopAll()
			for _, p := range g.nodes {
				conf := filepath.Join(p.dir, "nodes.conf")
				require.NoError(t, os.Rename(conf+".redis", conf))
				p.Process = proc.Prepare(t, append([]string{server}, p.args[1:]...)...)
				p.launch()
			}
			everywhere(g.nodes, migrationPatience, "same members", same)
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
		out, err := runFor(migrationPatience, binary, "server", "--port", strconv.Itoa(proc.FreePort(t)), "--bind", "127.0.0.1", "--dir", dir,
			"--cluster-enabled", "yes", "--appendonly", "yes")
		require.Error(t, err)
		require.Contains(t, out, "cluster-databases is 1")
	}
}
