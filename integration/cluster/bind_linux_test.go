//go:build integration

package cluster

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// defaultSourceAddr undoes the harness's setting. The kernel then chooses 127.0.0.1, as it may choose any address of a host that has several.
var defaultSourceAddr = []string{"--bind-source-addr", ""}

func TestNodesAnnounceTheirOnlyBindAddress(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t)
	for i := range 3 {
		n := c.NewNode(defaultSourceAddr...)
		n.Host = fmt.Sprint("127.0.0.", 2+i)
		n.Start()
		require.Contains(t, n.Do("CLUSTER", "NODES"), n.Addr()+"@")
	}
	c.Create(0)
	c.Nodes[0].Restart()
	c.AwaitHealthy(c.Nodes[1])
	for _, n := range c.Nodes {
		for _, other := range c.Nodes {
			require.Equal(t, other.Addr(), n.View(other).Addr())
		}
	}
}

func TestAMemberAnnouncesItsNewBindAddress(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t)
	for i := range 3 {
		n := c.NewNode(defaultSourceAddr...)
		n.Host = fmt.Sprint("127.0.0.", 2+i)
		n.Start()
	}
	c.Create(0)
	moved := c.Nodes[2]
	moved.Stop()
	moved.Host = "127.0.0.9"
	moved.Start()
	c.AwaitAll("knows the new address", func(n *proc.Node) bool { return n.View(moved).Addr() == moved.Addr() })
	c.AwaitHealthy(c.Nodes[0])
}
