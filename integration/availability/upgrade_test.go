//go:build integration

package availability

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// releaseCluster is sixNodes with the previous release. Nodes added later run the current version.
func releaseCluster(t *testing.T, directives ...string) (c *cluster, primaries, replicas []*proc.Node) {
	c = newCluster(t, shortTimeout, directives...)
	c.Program = proc.PreviousRelease(t)
	c.startNodes(6)
	nodes := c.create(1)
	c.Program = proc.Binary()
	return c, nodes[:3:3], nodes[3:]
}

// TestRollingUpgradeUnderLoad upgrades a cluster of the previous release node by node, and rolls it back.
func TestRollingUpgradeUnderLoad(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "strict"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c, primaries, replicas := releaseCluster(t, "--appendonly", "yes", "--cluster-consistency", mode)
			restartReplica := func(i int, program string) {
				c.Stop(replicas[i])
				replicas[i].Program = program
				c.rejoin(replicas[i], primaries[i])
			}
			roll := func(program string) {
				for i := range primaries {
					if replicas[i].Program != program {
						restartReplica(i, program)
					}
					c.Failover(primaries[i], replicas[i])
					primaries[i], replicas[i] = replicas[i], primaries[i]
					restartReplica(i, program)
				}
				c.awaitSettled()
			}
			crashPrimary := func() { // not under load, because async mode may lose the last writes
				c.write()
				c.Kill(primaries[0])
				c.requireServing()
				primaries[0], replicas[0] = replicas[0], primaries[0]
				c.rejoin(replicas[0], primaries[0])
			}

			c.underLoad(func() { restartReplica(0, proc.Binary()) })
			crashPrimary() // the current version replaces the release
			crashPrimary() // and the reverse
			c.underLoad(func() { roll(proc.Binary()) })
			crashPrimary()
			c.underLoad(func() { roll(proc.PreviousRelease(t)) })
			crashPrimary()
		})
	}
}

// rejoin starts a stopped node, and waits until it could replace its primary.
func (c *cluster) rejoin(replica, primary *proc.Node) {
	c.T.Helper()
	id := replica.ID
	c.AwaitReplicating(replica.Start(), primary)
	require.Equal(c.T, id, replica.ID)
	c.Await("the replica is in sync", func() bool {
		return primary.ClusterInfo("in_sync") == "2" && replica.ClusterInfo("in_sync_member") != "0"
	})
	c.requireServing()
}

func TestToolsManageAClusterOfTheRelease(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := releaseCluster(t)
	entry := primaries[2].Addr()
	for i := range 2 { // the demoted nodes hold two of the three votes
		c.Failover(primaries[i], replicas[i])
	}
	for _, n := range primaries[:2] {
		c.Tool("del-node", entry, n.ID, "--yes")
		c.Kill(n)
	}
	c.outliveLeases()
	c.requireServing()
	c.Tool("add-node", c.newNode().Start().Addr(), entry, "--replica-of", replicas[0].ID, "--yes")
	c.Tool("check", entry)

	c.Kill(replicas[0])
	c.requireServing()
	assert.Contains(t, c.ToolFails("check", entry), "sextant cluster del-node")
}

func TestStateFileOfALaterVersionIsRefused(t *testing.T) {
	t.Parallel()
	c, nodes := threeNodes(t)
	c.Kill(nodes...)
	// The file has a version in its header, and each base64 bus frame in it has one in its first byte.
	for i, edit := range []struct{ pattern, replacement string }{
		{`sextant-cluster \d+`, "sextant-cluster 99"},
		{`([ =])A([A-Za-z0-9+/]{30,})`, "${1}Y$2"},
	} {
		n, edited := nodes[i], ""
		for line := range strings.Lines(n.ReadFile("nodes.conf")) {
			sum, body, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
			if changed := regexp.MustCompile(edit.pattern).ReplaceAllString(body, edit.replacement); changed != body {
				sum, body = fmt.Sprintf("%08x", crc32.Checksum([]byte(changed), crc32.MakeTable(crc32.Castagnoli))), changed
			}
			edited += sum + " " + body + "\n"
		}
		require.NotEqual(t, n.ReadFile("nodes.conf"), edited)
		n.WriteFile("nodes.conf", edited)
		n.WriteFile("log", "")
		n.Launch()
		assert.NotZero(t, n.ExitCode())
		assert.Contains(t, n.ReadFile("log")+n.Out.String(), "nodes.conf")
		assert.Equal(t, edited, n.ReadFile("nodes.conf"), "the file stays usable for the later version")
	}
}

// moveAtomically migrates the slot of a tag and waits until both sides have finished the job.
func (c *cluster) moveAtomically(tag string, from, to *proc.Node) {
	c.T.Helper()
	c.AwaitAll("is up", func(n *proc.Node) bool { return n.ClusterInfo("cluster_state") == "ok" })
	c.awaitSettled()
	from.MustRetry("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slotOf(tag), slotOf(tag), "NODE", to.ID)
	c.AwaitAll("sees the new owner of {"+tag+"}", func(n *proc.Node) bool { return n.View(to).Slots.Has(slot.OfString(tag)) })
	c.AwaitAll("has no job", func(n *proc.Node) bool {
		status := n.Do("CLUSTER", "MIGRATION", "STATUS", "ALL")
		return strings.Count(status, " state ") == strings.Count(status, " state completed")
	})
}

func TestAtomicMoveAndFailoverInAMixedCluster(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := releaseCluster(t, "--save", "3600 1", "--appendonly", "no", "--cluster-consistency", "strict")
	// Shard 0 has an old primary and a new replica, and shard 1 the reverse.
	for i := range 2 {
		c.Stop(replicas[i])
		replicas[i].Program = proc.Binary()
		c.rejoin(replicas[i], primaries[i])
	}
	c.Failover(primaries[1], replicas[1])
	oldPrimary, newPrimary := primaries[0], replicas[1]
	c.underLoad(func() {
		c.moveAtomically(c.tags[0], oldPrimary, newPrimary)
		c.moveAtomically(c.tags[1], newPrimary, oldPrimary)
	})
	c.requireServing()
	c.awaitSettled()
	c.Kill(oldPrimary, newPrimary)
	c.requireServing()
	assert.Equal(t, replicas[0], c.primaryOf(c.tags[1]))
	assert.Equal(t, primaries[1], c.primaryOf(c.tags[0]))
}
