//go:build integration

package availability

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// loadDelay makes the load of the keys from fillShard take longer than proc.Patience.
const loadDelay = 100 * time.Millisecond

// fillShard writes 1,000 keys with one command each, and waits for the connected replicas.
func (c *cluster) fillShard(tag string) {
	c.T.Helper()
	var commands [][]string
	for range 1000 {
		key := fmt.Sprintf("{%s}%d", tag, len(c.acked[tag]))
		commands, c.acked[tag] = append(commands, []string{"SET", key, key}), append(c.acked[tag], key)
	}
	c.Await("the shard accepts the keys", func() bool {
		for _, reply := range c.primaryOf(tag).Send(commands...) {
			if reply.Err() != nil {
				return false
			}
		}
		return true
	})
	c.write()
}

func TestReplicaTakesOverWhileItsRestartedPrimaryLoads(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, proc.Forever, mode...)
		c.awaitSettled()
		c.awaitInSync()
		for i, persistence := range [][]string{nil, {"--appendonly", "yes"}, durable} {
			primary, tag := primaries[i], c.tags[i]
			primary.Directives = persistence
			for directive := range slices.Chunk(persistence, 2) {
				primary.MustRetry("CONFIG", "SET", directive[0][2:], directive[1])
			}
			primary.AwaitAOF()
			c.fillShard(tag)
			primary.MustRetry("SAVE")
			c.Kill(primary)
			launchSlowly(primary, loadDelay)
			primary.AwaitInfo("loading", "1")

			require.Equal(t, replicas[i].Addr(), c.primaryOf(tag).Addr(), persistence)
			c.requireServing()
			require.Equal(t, "1", primary.Info("loading"), persistence)
			finishLoading(primary)
			c.AwaitReplicating(primary, replicas[i])
			c.awaitSettled()
			c.awaitInSync()
		}
		c.requireServing()
	})
}

// In async mode a restart costs no more time than staying dead, and the writes that the replica lacks remain on the primary's disk.
func TestInSyncReplicaReplacesALoadingPrimaryThatIsAhead(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, shortTimeout, durableAsync...)
	primary, replica := primaries[0], replicas[0]
	c.breakReplication(replica)
	c.fillShard(c.tags[0])
	c.Kill(primary)
	launchSlowly(primary, loadDelay)
	primary.AwaitInfo("loading", "1")
	replica.AwaitInfo("role", "master")
	require.Equal(t, "1", primary.Info("loading"))
	finishLoading(primary)
	c.AwaitReplicating(primary, replica)
	require.DirExists(t, primary.Dir+"/dump.rdb.replaced/appendonlydir")
}

func TestReplicaOutsideTheSetWaitsForALoadingPrimary(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, shortTimeout, append(append(mode, durable...),
			"--repl-ping-replica-period", "1", "--cluster-replica-validity-factor", "1")...)
		primary, replica := primaries[0], replicas[0]
		c.breakReplication(replica)
		c.fillShard(c.tags[0])
		c.Await("the replica leaves the set", func() bool { return proc.Field(replica.Do("CLUSTER", "INFO"), "in_sync_member") == "0" })
		c.Kill(primary)
		launchSlowly(primary, loadDelay)
		primary.AwaitInfo("loading", "1")

		c.requireRefusing(replica, c.tags[0])
		assert.Equal(t, "OK", primaries[1].Do("SET", c.tags[1], "1"), "another shard")
		assert.False(t, primaries[1].View(primary).Has("fail"))
		require.Equal(t, "1", primary.Info("loading"))
		finishLoading(primary)
		repairReplication(replica)
		c.AwaitReplicating(replica, primary)
		c.requireServing()
	})
}

func TestRolledBackPrimaryLosesToItsRunningReplica(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, proc.Forever, append(mode, durable...)...)
		c.awaitSettled()
		c.awaitInSync()
		snapshot := c.snapshot(primaries[0])
		c.write()
		c.Kill(primaries[0])
		c.restore(primaries[0], snapshot)
		c.AwaitReplicating(primaries[0].Start(), replicas[0])
		c.requireServing()
	})
}

func TestStrictModeWaitsForTheCopyThatWasNotRolledBack(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"primary", "replica"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			c, primaries, replicas := sixNodes(t, shortTimeout, append([]string{"--cluster-consistency", "strict"}, durable...)...)
			stale, complete := primaries[0], replicas[0]
			if role == "replica" {
				stale, complete = complete, stale
			}
			c.awaitSettled()
			c.awaitInSync()
			snapshot := c.snapshot(stale)
			c.write()
			c.outliveLeases() // renewals tell the voters about the writes
			c.Kill(stale, complete)
			c.restore(stale, snapshot)

			c.requireRefusing(stale.Start(), c.tags[0])
			complete.Start()
			c.AwaitReplicating(stale, complete)
			c.requireServing()
		})
	}
}

func TestClonesDoNotDisplaceTheirOriginals(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, shortTimeout, append(mode, durable...)...)
		c.awaitSettled()
		c.awaitInSync()
		originals := []*proc.Node{primaries[0], replicas[0], primaries[1], replicas[1]}
		var snapshots []string
		for _, n := range originals {
			snapshots = append(snapshots, c.snapshot(n))
		}
		// The snapshots of the second shard predate a restart of each original.
		for _, pair := range [][2]*proc.Node{{primaries[1], replicas[1]}, {replicas[1], primaries[1]}} {
			c.Stop(pair[0])
			c.AwaitReplicating(pair[0].Start(), pair[1])
			c.write()
		}

		var clones []*proc.Node
		for _, snapshot := range snapshots {
			clones = append(clones, c.startClone(snapshot))
		}
		c.requireRefusing(clones[0], c.tags[0])
		for i, original := range originals {
			assert.Regexp(t, "^-", clones[i].Do("SET", c.tags[i/2], "1"), "clone %d", i)
			assert.Equal(t, original.Addr(), primaries[2].View(original).Addr())
		}
		for i, tag := range c.tags {
			assert.Equal(t, primaries[i].Addr(), c.primaryOf(tag).Addr())
			assert.True(t, replicas[i].Replicates(primaries[i]))
		}
		c.requireServing()

		// An outdated clone takes the place of a dead original, but not its shard.
		c.Kill(clones[1:]...)
		c.Kill(primaries[0])
		c.Nodes, clones[0].ID = append(c.Nodes, clones[0]), primaries[0].ID
		c.AwaitReplicating(clones[0], replicas[0])
		c.requireServing()
	})
}

func TestMovedVolumeRejoins(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, nodes := threeNodes(t, append(mode, durable...)...)
		for i, end := range []func(...*proc.Node){c.Stop, c.Kill} {
			end(nodes[i])
			nodes[i].Dir = c.snapshot(nodes[i])
			nodes[i].Start()
			c.requireServing()
		}
	})
}
