package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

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
			door, last := g.nodes[0], g.nodes[6]
			g.run(cli, append(append([]string{"--cluster", "create"}, g.addrs()[:6]...), "--cluster-replicas", "1", "--cluster-yes")...)
			three := &grid{t: t, nodes: g.nodes[:6]}
			three.settled()
			client := three.client()
			for i := range 200 {
				require.NoError(t, client.Set(t.Context(), "key:"+strconv.Itoa(i), i, 0).Err())
			}
			g.run(cli, "--cluster", "add-node", last.addr(), door.addr())
			everywhere(g.nodes, patience, "it is in", func(n *process) bool { return n.state() == "ok" && n.cluster("cluster_known_nodes") == "7" })
			g.run(cli, "--cluster", "reshard", door.addr(), "--cluster-from", door.id(), "--cluster-to", last.id(), "--cluster-slots", "100", "--cluster-yes")
			everywhere(g.nodes, patience, "one picture", func(n *process) bool {
				return strings.Contains(fmt.Sprint(runFor(time.Minute, cli, "--cluster", "check", n.addr())), "[OK] All nodes agree about slots configuration.")
			})
			out := g.run(cli, "--cluster", "check", last.addr())
			assert.Contains(t, out, "[OK] All 16384 slots covered.")
			assert.NotContains(t, out, "WARNING")
			assert.Contains(t, out, "200 keys in 4")
			for i := range 200 {
				require.Equal(t, strconv.Itoa(i), client.Get(t.Context(), "key:"+strconv.Itoa(i)).Val())
			}
		})
	}
}
