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

	"github.com/sextantdb/sextant/integration/proc"
)

// releaseCluster is sixNodes with a release. Nodes added later run the current version.
func releaseCluster(t *testing.T, version string, directives ...string) (c *cluster, primaries, replicas []*node) {
	c = newCluster(t, shortTimeout, directives...)
	c.binary = proc.ReleaseOf(t, version)
	nodes := c.create(1, c.startNodes(6))
	c.binary = sextant
	return c, nodes[:3:3], nodes[3:]
}

// upgrade starts a stopped node with the current version.
func (n *node) upgrade() *node {
	id := n.id
	n.binary = sextant
	require.Equal(n.c.t, id, n.start().id)
	return n
}

// requireUpgraded checks that the new protocol is in effect: release 0.1.0 cannot survive this failure.
func (c *cluster) requireUpgraded() {
	c.t.Helper()
	c.requireServing()
	c.awaitAll("has its shard in sync", func(n *node) bool {
		return n.info("in_sync") == "2" && n.info("master_link_status") != "down"
	})
	c.write()
	c.awaitSettled()
	c.kill(c.primaryOf(c.tags[0]), c.primaryOf(c.tags[1]))
	c.requireServing()
}

func TestRollingUpgradeUnderLoad(t *testing.T) {
	t.Parallel()
	proc.EachRelease(t, "0.1.0", testRollingUpgradeUnderLoad)
}

func testRollingUpgradeUnderLoad(t *testing.T, version string) {
	for _, mode := range []string{"async", "strict"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c, primaries, replicas := releaseCluster(t, version, "--appendonly", "yes", "--cluster-consistency", mode)
			restart := func(replica, primary *node) {
				c.stop(replica)
				replica.upgrade().awaitReplicating(primary)
				c.await("the replica is in sync", func() bool { return primary.info("in_sync") == "2" })
				c.requireServing()
			}
			c.underLoad(func() {
				for i := range primaries {
					restart(replicas[i], primaries[i])
					if version == "0.1.0" {
						assert.Equal(t, "1", replicas[i].info("cluster_protocol"), "an old node is still a member")
					}
					c.failover(primaries[i], replicas[i])
					restart(primaries[i], replicas[i])
				}
				c.awaitSettled()
			})
			c.requireUpgraded()
		})
	}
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
			c.signal(sig, c.nodes...)
			for _, n := range c.nodes {
				n.upgrade()
			}
			c.requireUpgraded()
		})
	}
}

func TestToolsManageAClusterOfTheRelease(t *testing.T) {
	t.Parallel()
	proc.EachRelease(t, "0.1.0", testToolsManageAClusterOfTheRelease)
}

func testToolsManageAClusterOfTheRelease(t *testing.T, version string) {
	c, primaries, replicas := releaseCluster(t, version)
	entry := primaries[2].addr()
	for i := range 2 { // the demoted nodes hold two of the three votes
		c.failover(primaries[i], replicas[i])
	}
	for _, n := range primaries[:2] {
		c.tool("del-node", entry, n.id, "--yes")
		c.kill(n)
	}
	c.outliveLeases()
	c.requireServing()
	c.tool("add-node", c.newNode().start().addr(), entry, "--replica-of", replicas[0].id, "--yes")
	c.tool("check", entry)

	c.kill(replicas[0])
	c.requireServing()
	assert.Contains(t, c.toolFails("check", entry), "sextant cluster del-node")
}

func TestStateFileOfALaterVersionIsRefused(t *testing.T) {
	t.Parallel()
	c, nodes := threeNodes(t)
	c.kill(nodes...)
	// The file has a version in its header, and each base64 bus frame in it has one in its first byte.
	for i, edit := range []struct{ pattern, replacement string }{
		{`sextant-cluster \d+`, "sextant-cluster 99"},
		{`([ =])A([A-Za-z0-9+/]{30,})`, "${1}Y$2"},
	} {
		n, edited := nodes[i], ""
		for line := range strings.Lines(n.readFile("nodes.conf")) {
			sum, body, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
			if changed := regexp.MustCompile(edit.pattern).ReplaceAllString(body, edit.replacement); changed != body {
				sum, body = fmt.Sprintf("%08x", crc32.Checksum([]byte(changed), crc32.MakeTable(crc32.Castagnoli))), changed
			}
			edited += sum + " " + body + "\n"
		}
		require.NotEqual(t, n.readFile("nodes.conf"), edited)
		n.writeFile("nodes.conf", edited)
		n.writeFile("log", "")
		n.launch()
		assert.NotZero(t, n.process.Code(patience))
		assert.Contains(t, n.readFile("log")+n.process.Out.String(), "nodes.conf")
		assert.Equal(t, edited, n.readFile("nodes.conf"), "the file stays usable for the later version")
	}
}

func TestNodeOfTheReleaseJoinsANewCluster(t *testing.T) {
	t.Parallel()
	release := proc.Release(t)
	c, primaries, _ := sixNodes(t, shortTimeout)
	old, entry := c.newNode(), primaries[0].addr()
	old.binary = release
	c.tool("add-node", old.start().addr(), entry, "--replica-of", entry, "--yes")
	c.awaitAll("falls back to protocol 1", func(n *node) bool { return n.info("cluster_protocol") != "2" && n.info("cluster_state") == "ok" })
	c.await("the old node is in sync", func() bool { return primaries[0].info("in_sync") == "3" }) // 0.1.0 does not retry a handover
	c.failover(primaries[0], old)
	c.outliveLeases()
	c.requireServing()
	c.failover(old, primaries[0])
	c.tool("del-node", entry, old.id, "--yes")
	c.kill(old)
	c.requireUpgraded()
}
