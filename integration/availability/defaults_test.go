//go:build integration

package availability

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// savePoints undoes the save "" of newCluster, so that each release uses its own defaults.
var savePoints = []string{"--save", "3600 1"}

func requireNewDefaults(n *proc.Node) {
	n.T.Helper()
	require.Equal(n.T, "[appendonly yes cluster-consistency strict]", n.Do("CONFIG", "GET", "appendonly", "cluster-consistency"))
}

// requirePromptWrites fails if the typical write waits for a periodic acknowledgement, which takes 100 ms.
func (c *cluster) requirePromptWrites(tag string) {
	c.T.Helper()
	conn := c.primaryOf(tag).Dial()
	defer conn.Close()
	took := make([]time.Duration, 15)
	for i := range took {
		began := time.Now()
		_, err := conn.DoContext(c.T.Context(), "SET", "{"+tag+"}probe", "1")
		require.NoError(c.T, err)
		took[i] = time.Since(began)
	}
	slices.Sort(took)
	require.Less(c.T, took[len(took)/2], 80*time.Millisecond, "%v", took)
}

func TestDefaultClusterUpgradesRollsBackAndUpgradesAgain(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := releaseCluster(t, savePoints...)
	for _, program := range []string{proc.Binary(), proc.PreviousRelease(t), proc.Binary()} {
		c.underLoad(func() {
			for i := range primaries {
				for range 2 {
					c.Stop(replicas[i])
					replicas[i].Program = program
					c.AwaitReplicating(replicas[i].Start(), primaries[i])
					c.awaitInSync()
					c.requirePromptWrites(c.tags[i])
					c.Failover(primaries[i], replicas[i])
					primaries[i], replicas[i] = replicas[i], primaries[i]
					c.requirePromptWrites(c.tags[i])
				}
			}
		})
		c.requireServing()
	}
	for _, n := range c.Nodes {
		requireNewDefaults(n)
	}
	c.awaitInSync()
	c.underLoad(func() { c.Kill(c.Nodes...) })
	c.Start(c.Nodes...)
	c.requireServing()
}

func TestDefaultShardsWithoutReplicasUpgradeAndRollBack(t *testing.T) {
	t.Parallel()
	c := newCluster(t, shortTimeout, savePoints...)
	c.Program = proc.PreviousRelease(t)
	c.startNodes(3)
	nodes := c.create(0)
	for _, program := range []string{proc.Binary(), proc.PreviousRelease(t), proc.Binary()} {
		for _, n := range nodes {
			c.underLoad(func() {
				c.Stop(n)
				n.Program = program
				n.Start()
			})
			c.requireServing()
		}
	}
	requireNewDefaults(nodes[0])
}

// A node that counted its first start with an AOF as one after a crash would wait for the missing node.
func TestColdUpgradeServesWithoutOneNode(t *testing.T) {
	t.Parallel()
	for name, missing := range map[string]int{"primary": 0, "replica": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, primaries, replicas := releaseCluster(t, savePoints...)
			c.awaitSettled()
			c.awaitInSync()
			c.Stop(primaries[1], primaries[2], replicas[1], replicas[2])
			// The replica must hear the final position of its async primary, or it could not tell that it has every write.
			primaries[0].Shutdown("NOW")
			c.Stop(replicas[0])
			for i, n := range c.Nodes {
				if i != missing {
					n.Program = proc.Binary()
					requireNewDefaults(n.Start())
				}
			}
			c.requireServing()
		})
	}
}
