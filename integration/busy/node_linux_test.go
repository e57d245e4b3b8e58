//go:build memory

package busy_test

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/integration/internal/rss"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// node is a server with a memory limit.
type node struct {
	*proc.Node
	name        string
	maxMemory   int
	extraMemory int // the documented exceptions to the memory bound that apply to it
}

func (c *cell) startNode(name, dir string, maxMemory int, directives ...string) *node {
	n := proc.NewNode(c.t, slices.Concat([]string{"--maxmemory", strconv.Itoa(maxMemory)}, c.directives, directives)...).In(dir)
	n.Patience = c.waitLimit
	return &node{Node: n.Start(), name: name, maxMemory: maxMemory}
}

func errorOf(reply resp.Value, err error) error {
	if err != nil {
		return err
	}
	return reply.Err()
}

func isMoved(reply resp.Value) bool {
	return reply.Err() != nil && bytes.HasPrefix(reply.Str, []byte("MOVED "))
}

func (n *node) memoryBound() int { return rss.Bound(n.maxMemory) + n.extraMemory }

// await is proc.Await with the limit of the cell's size.
func (c *cell) await(what string, ok func() bool) {
	c.t.Helper()
	c.primary.Await(what, ok)
}

// The primary owns all slots but the last two. The data is in the slots up to lastDataSlot.
const (
	lastDataSlot    = 15999
	lastPrimarySlot = 16381
)

// formCluster starts three primaries and a replica, so that a failover is possible. The directives are for the primary.
func (c *cell) formCluster(directives []string) {
	start := func(name string, maxMemory int, more ...string) *node {
		return c.startNode(name, c.t.TempDir(), maxMemory, append([]string{"--cluster-enabled", "yes"}, more...)...)
	}
	c.primary, c.replica = start("primary", c.maxMemory, directives...), start("replica", c.maxMemory)
	c.target, c.third = start("target", c.maxMemory), start("third primary", 64*mb)
	c.owner = c.primary
	c.primary.Must("CLUSTER", "ADDSLOTSRANGE", "0", lastPrimarySlot)
	c.target.Must("CLUSTER", "ADDSLOTS", lastPrimarySlot+1)
	c.third.Must("CLUSTER", "ADDSLOTS", lastPrimarySlot+2)
	others := []*node{c.replica, c.target, c.third}
	for _, n := range others {
		c.primary.Must("CLUSTER", "MEET", "127.0.0.1", n.Port)
	}
	for _, n := range others {
		c.await("the cluster has formed", func() bool {
			return n.ClusterInfo("cluster_state") == "ok" && n.ClusterInfo("cluster_known_nodes") == "4"
		})
	}
	c.replica.Must("CLUSTER", "REPLICATE", c.primary.ID)
	c.await("the replica can be elected", func() bool {
		return c.primary.ClusterInfo("in_sync") == "2" && c.primary.ClusterInfo("cluster_protocol") == "2" && c.primary.ClusterInfo("cluster_state") == "ok"
	})
}
