//go:build integration

package availability

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/sample"
	"github.com/sextantdb/sextant/integration/proc"
)

// releaseCluster is sixNodes with a release. Nodes added later run the current version.
func releaseCluster(t *testing.T, version string, directives ...string) (c *cluster, primaries, replicas []*proc.Node) {
	c = newCluster(t, shortTimeout, directives...)
	c.Program = proc.ReleaseOf(t, version)
	c.startNodes(6)
	nodes := c.create(1)
	c.Program = proc.Binary()
	return c, nodes[:3:3], nodes[3:]
}

// upgrade starts a stopped node with the current version.
func upgrade(n *proc.Node) *proc.Node {
	id := n.ID
	n.Program = proc.Binary()
	require.Equal(n.T, id, n.Start().ID)
	return n
}

// requireUpgraded checks that the new protocol is in effect: release 0.1.0 cannot survive this failure.
func (c *cluster) requireUpgraded() {
	c.T.Helper()
	c.requireServing()
	c.AwaitAll("has its shard in sync", func(n *proc.Node) bool {
		return n.ClusterInfo("in_sync") == "2" && n.Info("master_link_status") != "down"
	})
	c.write()
	c.awaitSettled()
	c.Kill(c.primaryOf(c.tags[0]), c.primaryOf(c.tags[1]))
	c.requireServing()
}

func TestRollingUpgradeUnderLoad(t *testing.T) {
	t.Parallel()
	sample.Releases(t, "0.1.0", testRollingUpgradeUnderLoad)
}

func testRollingUpgradeUnderLoad(t *testing.T, version string) {
	for _, mode := range []string{"async", "strict"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c, primaries, replicas := releaseCluster(t, version, "--appendonly", "yes", "--cluster-consistency", mode)
			restartReplica := func(i int, program string) {
				c.stopAnyRelease(replicas[i])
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
			if version == "0.1.0" {
				assert.Equal(t, "1", replicas[0].ClusterInfo("cluster_protocol"), "an old node is still a member")
			}
			crashPrimary() // the current version replaces the release
			crashPrimary() // and the reverse
			c.underLoad(func() { roll(proc.Binary()) })
			if version == "0.1.0" { // it cannot read the state file of an upgraded cluster
				c.requireUpgraded()
				return
			}
			crashPrimary()
			c.underLoad(func() { roll(proc.ReleaseOf(t, version)) })
			crashPrimary()
		})
	}
}

// stopAnyRelease is Stop, but repeats the signal for release 0.1.0, which refuses it during the AOF rewrite after a full sync.
func (c *cluster) stopAnyRelease(n *proc.Node) {
	c.T.Helper()
	if n.Program != proc.Release(c.T) {
		c.Stop(n)
		return
	}
	n.Await("the exit", func() bool {
		n.Signal(syscall.SIGTERM)
		return n.HasEnded()
	})
}

// rejoin starts a stopped node of any release, and waits until it could replace its primary.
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

func TestColdUpgrade(t *testing.T) {
	t.Parallel()
	proc.EachRelease(t, "0.1.0", testColdUpgrade)
}

func testColdUpgrade(t *testing.T, version string) {
	for sig, persistence := range map[syscall.Signal][]string{syscall.SIGTERM: {"--save", "3600 1"}, syscall.SIGKILL: durable} {
		t.Run(sig.String(), func(t *testing.T) {
			t.Parallel()
			c, _, _ := releaseCluster(t, version, persistence...)
			c.Signal(sig, c.Nodes...)
			for _, n := range c.Nodes {
				upgrade(n)
			}
			c.requireUpgraded()
		})
	}
}

func TestToolsManageAClusterOfTheRelease(t *testing.T) {
	t.Parallel()
	sample.Releases(t, "0.1.0", testToolsManageAClusterOfTheRelease)
}

func testToolsManageAClusterOfTheRelease(t *testing.T, version string) {
	c, primaries, replicas := releaseCluster(t, version)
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

func TestNodeOfTheReleaseJoinsANewCluster(t *testing.T) {
	t.Parallel()
	release := proc.Release(t)
	c, primaries, _ := sixNodes(t, shortTimeout)
	old, entry := c.newNode(), primaries[0].Addr()
	old.Program = release
	c.Tool("add-node", old.Start().Addr(), entry, "--replica-of", entry, "--yes")
	c.AwaitAll("falls back to protocol 1", func(n *proc.Node) bool {
		return n.ClusterInfo("cluster_protocol") != "2" && n.ClusterInfo("cluster_state") == "ok"
	})
	c.Await("the old node is in sync", func() bool { return primaries[0].ClusterInfo("in_sync") == "3" }) // 0.1.0 does not retry a handover
	c.Failover(primaries[0], old)
	c.outliveLeases()
	c.requireServing()
	c.Failover(old, primaries[0])
	c.Tool("del-node", entry, old.ID, "--yes")
	c.Kill(old)
	c.requireUpgraded()
}
