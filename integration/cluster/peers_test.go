//go:build integration

package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// TestLaterTools: the redis-cli of a later Redis, and valkey-cli, make a cluster, add to it and move slots with their keys.
func TestLaterTools(t *testing.T) {
	t.Parallel()
	for _, cli := range proc.Peers(t, "redis-cli") {
		t.Run(proc.PeerOf(cli), func(t *testing.T) {
			g := newGrid(t, 7)
			door, last := g.Nodes[0], g.Nodes[6]
			g.MustRun(slices.Concat([]string{cli, "--cluster", "create"}, g.Addrs()[:6], []string{"--cluster-replicas", "1", "--cluster-yes"})...)
			three := g.first(6)
			three.AwaitReady()
			client := three.client()
			for i := range 200 {
				require.NoError(t, client.Set(t.Context(), "key:"+strconv.Itoa(i), i, 0).Err())
			}
			g.MustRun(cli, "--cluster", "add-node", last.Addr(), door.Addr())
			proc.AwaitEach(g.Nodes, "it is in", func(n *proc.Node) bool {
				return n.ClusterInfo("cluster_state") == "ok" && n.ClusterInfo("cluster_known_nodes") == "7"
			})
			g.MustRun(cli, "--cluster", "reshard", door.Addr(), "--cluster-from", door.ID, "--cluster-to", last.ID, "--cluster-slots", "100", "--cluster-yes")
			proc.AwaitEach(g.Nodes, "one picture", func(n *proc.Node) bool {
				return strings.Contains(fmt.Sprint(proc.Run(cli, "--cluster", "check", n.Addr())), "[OK] All nodes agree about slots configuration.")
			})
			out := g.MustRun(cli, "--cluster", "check", last.Addr())
			assert.Contains(t, out, "[OK] All 16384 slots covered.")
			assert.NotContains(t, out, "WARNING")
			assert.Contains(t, out, "200 keys in 4")
			for i := range 200 {
				require.Equal(t, strconv.Itoa(i), client.Get(t.Context(), "key:"+strconv.Itoa(i)).Val())
			}
		})
	}
}
