//go:build integration

package availability

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/sample"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// The tests here cover the formats and protocols that release 0.2.0 introduced.

func sinceSecondRelease(t *testing.T, test func(t *testing.T, version string)) {
	t.Parallel()
	proc.EachRelease(t, "0.2.0", test)
}

// releasePrimaries is threeNodes with a release. Nodes added later run the current version.
func releasePrimaries(t *testing.T, version string, directives ...string) (*cluster, []*proc.Node) {
	c := newCluster(t, shortTimeout, directives...)
	c.Program = proc.ReleaseOf(t, version)
	c.startNodes(3)
	nodes := c.create(0)
	c.Program = proc.Binary()
	c.awaitSettled()
	return c, nodes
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
	sample.Releases(t, "0.2.0", func(t *testing.T, version string) {
		c, primaries, replicas := releaseCluster(t, version, "--save", "3600 1", "--cluster-consistency", "strict")
		// Shard 0 has an old primary and a new replica, and shard 1 the reverse.
		for i := range 2 {
			c.Stop(replicas[i])
			c.AwaitReplicating(upgrade(replicas[i]), primaries[i])
			c.Await("the replica is in sync", func() bool { return primaries[i].ClusterInfo("in_sync") == "2" })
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
	})
}

func TestStateAndBusKeysOfTheRelease(t *testing.T) {
	sinceSecondRelease(t, func(t *testing.T, version string) {
		c, nodes := releasePrimaries(t, version, "--save", "3600 1")
		keys := map[*proc.Node]string{}
		c.AwaitAll("has stored the keys of its peers", func(n *proc.Node) bool {
			return len(strings.Fields(n.ReadFile("nodes.conf.keys"))) == 2*len(nodes)
		})
		c.Stop(nodes...)
		for i, n := range nodes {
			require.Contains(t, n.ReadFile("nodes.conf"), "sextant-cluster 2")
			keys[n] = n.ReadFile("nodes.conf.keys")
			// Without a common bus password, the nodes can recognize each other only by their keys.
			n.Directives = []string{"--masterauth", strings.Repeat("p", i+1)}
			upgrade(n)
		}
		c.requireServing()
		c.awaitSettled()
		for _, n := range nodes {
			assert.ElementsMatch(t, strings.Fields(keys[n]), strings.Fields(n.ReadFile("nodes.conf.keys")))
		}
	})
}

// Only the fingerprint tells a restored file from a stale one, which the replica would replace.
func TestShutdownFingerprintOfTheRelease(t *testing.T) {
	sinceSecondRelease(t, func(t *testing.T, version string) {
		c, primaries, replicas := releaseCluster(t, version, "--save", "3600 1")
		primary, replica := primaries[0], replicas[0]
		primary.MustRetry("SAVE")
		backup := primary.ReadFile("dump.rdb")
		primary.MustRetry("FLUSHALL")
		c.Stop(replica)
		c.Stop(primary)
		primary.WriteFile("dump.rdb", backup)
		upgrade(primary) // the order of the runbook
		upgrade(replica)
		c.AwaitReplicating(replica, primary)
		c.requireServing()
	})
}

// Only the positions in the files tell which of the two copies is newer.
func TestAOFPositionsOfTheRelease(t *testing.T) {
	sinceSecondRelease(t, func(t *testing.T, version string) {
		c, primaries, replicas := releaseCluster(t, version, durable...)
		primary, replica := primaries[0], replicas[0]
		stale := filepath.Join(t.TempDir(), "aof")
		require.NoError(t, os.CopyFS(stale, os.DirFS(primary.Path("appendonlydir"))))
		c.write()
		key := "{" + c.tags[0] + "}last"
		require.Equal(t, []string{"OK", "[1 1]"}, mustAll(primary, [][]string{{"SET", key, key}, {"WAITAOF", "1", "1", "0"}}))
		c.acked[c.tags[0]] = append(c.acked[c.tags[0]], key)
		c.Kill(primary, replica)
		require.NoError(t, os.RemoveAll(primary.Path("appendonlydir")))
		require.NoError(t, os.CopyFS(primary.Path("appendonlydir"), os.DirFS(stale)))
		upgrade(replica)
		upgrade(primary)
		c.requireServing()
	})
}

func TestMigrationRecordsOfTheRelease(t *testing.T) {
	sinceSecondRelease(t, func(t *testing.T, version string) {
		for name, directives := range map[string][]string{"rdb": {"--save", "3600 1"}, "aof": durable} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				c, nodes := releasePrimaries(t, version, directives...)
				source, target, tag := nodes[0], nodes[1], c.tags[0]
				c.moveAtomically(c.tags[2], nodes[2], target)
				for _, key := range c.acked[tag] {
					source.MustRetry("SET", "{"+tag+"}padding"+key, strings.Repeat("x", 100_000))
				}
				own := target.MustRetry("DBSIZE")
				source.MustRetry("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slotOf(tag), slotOf(tag), "NODE", target.ID, "RATE", "20000")
				c.Await("the target has a part of the slot", func() bool {
					return !strings.Contains(source.Do("CLUSTER", "GETSLOTMIGRATIONS"), "keys_done 0 ")
				})
				target.AwaitReply("OK", "SAVE") // a background save follows the previous move
				require.Contains(t, target.ReadFile("dump.rdb"), "sextant-migration")
				c.Kill(target)

				// Without the record, the partial copy would count as an open import.
				assert.Equal(t, own, upgrade(target).MustRetry("DBSIZE"))
				c.requireServing()
				c.AwaitHealthy(target)
			})
		}
	})
}

func TestBackupOfTheRelease(t *testing.T) {
	sinceSecondRelease(t, func(t *testing.T, version string) {
		c, nodes := releasePrimaries(t, version)
		backup := filepath.Join(t.TempDir(), "backup")
		c.MustRun(nodes[0].Program, "cluster", "backup", nodes[0].Addr(), backup)
		c.Kill(nodes...)
		c.Tool("verify-backup", backup)

		restored, nodes := threeNodes(t)
		restored.Tool("restore", nodes[0].Addr(), backup, "--flush", "--yes")
		restored.acked = c.acked
		restored.requireServing()
	})
}
