package cluster

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// A cluster with append only files loses its power: every process ends at the same moment by kill -9. When they
// are started again everything that was acknowledged is served, under appendfsync always.
func TestWholeClusterKilledComesBackFromItsAppendOnlyFiles(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 6, "--cluster-node-timeout", "1500", "--save", "", "--appendonly", "yes", "--appendfsync", "always")
	g.formOurs(1)
	keys := keysOf(t, g.Nodes[0], g.Nodes[1], g.Nodes[2])
	for round := 1; round <= 2; round++ {
		for i, k := range keys {
			require.Equal(t, "OK", g.Nodes[i].Do("SET", k, strconv.Itoa(round)))
		}
		require.Contains(t, g.Nodes[0].Do("BGREWRITEAOF"), "Background append only file rewriting")
		for _, n := range g.Nodes {
			n.Kill()
		}
		for _, n := range g.Nodes {
			n.Start()
		}
		proc.AwaitEach(g.Nodes, "state ok", func(n *proc.Node) bool { return n.ClusterInfo("cluster_state") == "ok" })
		for i, k := range keys {
			owner := g.Nodes[i]
			owner.Await("serves what it acknowledged", func() bool {
				for _, n := range g.Nodes {
					if n.Do("GET", k) == strconv.Itoa(round) {
						return true
					}
				}
				return false
			})
		}
		// The next round writes where the slots are led now.
		for i, k := range keys {
			g.Nodes[i].Await("leads again", func() bool {
				for j, n := range g.Nodes {
					if n.Info("role") == "master" && n.Do("SET", k, strconv.Itoa(round)) == "OK" {
						g.Nodes[i], g.Nodes[j] = g.Nodes[j], g.Nodes[i]
						return true
					}
				}
				return false
			})
		}
	}
}
