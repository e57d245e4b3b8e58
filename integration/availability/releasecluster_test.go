package availability

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// The tests here cover the formats and protocols that release 0.2.0 introduced.

func sinceSecondRelease(t *testing.T, test func(t *testing.T, version string)) {
	t.Parallel()
	proc.EachRelease(t, "0.2.0", test)
}

// releasePrimaries is threeNodes with a release. Nodes added later run the current version.
func releasePrimaries(t *testing.T, version string, directives ...string) (*cluster, []*node) {
	c := newCluster(t, shortTimeout, directives...)
	c.binary = proc.ReleaseOf(t, version)
	nodes := c.create(0, c.startNodes(3))
	c.binary = sextant
	c.awaitSettled()
	return c, nodes
}

// moveAtomically migrates the slot of a tag and waits until both sides have finished the job.
func (c *cluster) moveAtomically(tag string, from, to *node) {
	c.t.Helper()
	c.awaitAll("is up", func(n *node) bool { return n.info("cluster_state") == "ok" })
	c.awaitSettled()
	from.must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slotOf(tag), slotOf(tag), "NODE", to.id)
	c.awaitAll("sees the new owner of {"+tag+"}", func(n *node) bool { return n.view(to).Slots.Has(slot.OfString(tag)) })
	c.awaitAll("has no job", func(n *node) bool {
		status := n.do("CLUSTER", "MIGRATION", "STATUS", "ALL")
		return strings.Count(status, " state ") == strings.Count(status, " state completed")
	})
}

func TestAtomicMoveAndFailoverInAMixedCluster(t *testing.T) {
	sinceSecondRelease(t, func(t *testing.T, version string) {
		c, primaries, replicas := releaseCluster(t, version, "--save", "3600 1", "--cluster-consistency", "strict")
		// Shard 0 has an old primary and a new replica, and shard 1 the reverse.
		for i := range 2 {
			c.stop(replicas[i])
			replicas[i].upgrade().awaitReplicating(primaries[i])
			c.await("the replica is in sync", func() bool { return primaries[i].info("in_sync") == "2" })
		}
		c.failover(primaries[1], replicas[1])
		oldPrimary, newPrimary := primaries[0], replicas[1]
		c.underLoad(func() {
			c.moveAtomically(c.tags[0], oldPrimary, newPrimary)
			c.moveAtomically(c.tags[1], newPrimary, oldPrimary)
		})
		c.requireServing()
		c.awaitSettled()
		c.kill(oldPrimary, newPrimary)
		c.requireServing()
		assert.Equal(t, replicas[0], c.primaryOf(c.tags[1]))
		assert.Equal(t, primaries[1], c.primaryOf(c.tags[0]))
	})
}

func TestStateAndBusKeysOfTheRelease(t *testing.T) {
	sinceSecondRelease(t, func(t *testing.T, version string) {
		c, nodes := releasePrimaries(t, version, "--save", "3600 1")
		keys := map[*node]string{}
		c.stop(nodes...)
		for i, n := range nodes {
			require.Contains(t, n.readFile("nodes.conf"), "sextant-cluster 2")
			keys[n] = n.readFile("nodes.conf.keys")
			// Without a common bus password, the nodes can recognize each other only by their keys.
			n.directives = []string{"--masterauth", strings.Repeat("p", i+1)}
			n.upgrade()
		}
		c.requireServing()
		c.awaitSettled()
		for _, n := range nodes {
			assert.ElementsMatch(t, strings.Fields(keys[n]), strings.Fields(n.readFile("nodes.conf.keys")))
		}
	})
}

// Only the fingerprint tells a restored file from a stale one, which the replica would replace.
func TestShutdownFingerprintOfTheRelease(t *testing.T) {
	sinceSecondRelease(t, func(t *testing.T, version string) {
		c, primaries, replicas := releaseCluster(t, version, "--save", "3600 1")
		primary, replica := primaries[0], replicas[0]
		primary.must("SAVE")
		backup := primary.readFile("dump.rdb")
		primary.must("FLUSHALL")
		c.stop(replica)
		c.stop(primary)
		primary.writeFile("dump.rdb", backup)
		replica.upgrade()
		primary.upgrade()
		replica.awaitReplicating(primary)
		c.requireServing()
	})
}

// Only the positions in the files tell which of the two copies is newer.
func TestAOFPositionsOfTheRelease(t *testing.T) {
	sinceSecondRelease(t, func(t *testing.T, version string) {
		c, primaries, replicas := releaseCluster(t, version, durable...)
		primary, replica := primaries[0], replicas[0]
		stale := filepath.Join(t.TempDir(), "aof")
		require.NoError(t, os.CopyFS(stale, os.DirFS(primary.path("appendonlydir"))))
		c.write()
		key := "{" + c.tags[0] + "}last"
		require.Equal(t, []string{"OK", "1 1"}, primary.mustAll([][]string{{"SET", key, key}, {"WAITAOF", "1", "1", "0"}}))
		c.acked[c.tags[0]] = append(c.acked[c.tags[0]], key)
		c.kill(primary, replica)
		require.NoError(t, os.RemoveAll(primary.path("appendonlydir")))
		require.NoError(t, os.CopyFS(primary.path("appendonlydir"), os.DirFS(stale)))
		replica.upgrade()
		primary.upgrade()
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
					source.must("SET", "{"+tag+"}padding"+key, strings.Repeat("x", 100_000))
				}
				own := target.must("DBSIZE")
				source.must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slotOf(tag), slotOf(tag), "NODE", target.id, "RATE", "20000")
				c.await("the target has a part of the slot", func() bool {
					return !strings.Contains(source.do("CLUSTER", "GETSLOTMIGRATIONS"), "keys_done 0 ")
				})
				target.must("SAVE")
				require.Contains(t, target.readFile("dump.rdb"), "sextant-migration")
				c.kill(target)

				// Without the record, the partial copy would count as an open import.
				assert.Equal(t, own, target.upgrade().must("DBSIZE"))
				c.requireServing()
				c.await("no slot is open", func() bool { _, ok := c.run(sextant, "cluster", "check", target.addr()); return ok })
			})
		}
	})
}

func TestBackupOfTheRelease(t *testing.T) {
	sinceSecondRelease(t, func(t *testing.T, version string) {
		c, nodes := releasePrimaries(t, version)
		backup := filepath.Join(t.TempDir(), "backup")
		c.mustRun(nodes[0].binary, "cluster", "backup", nodes[0].addr(), backup)
		c.kill(nodes...)
		c.tool("verify-backup", backup)

		restored, nodes := threeNodes(t)
		restored.tool("restore", nodes[0].addr(), backup, "--flush", "--yes")
		restored.acked = c.acked
		restored.requireServing()
	})
}
