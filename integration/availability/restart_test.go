package availability

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// loadDelay makes the load of the keys from fillShard take longer than patience.
const loadDelay = 100 * time.Millisecond

// fillShard writes 1,000 keys with one command each, and waits for the connected replicas.
func (c *cluster) fillShard(tag string) {
	c.t.Helper()
	var commands [][]string
	for range 1000 {
		key := fmt.Sprintf("{%s}%d", tag, len(c.acked[tag]))
		commands, c.acked[tag] = append(commands, []string{"SET", key, key}), append(c.acked[tag], key)
	}
	c.await("the shard accepts the keys", func() bool {
		for _, reply := range send(c.primaryOf(tag).addr(), commands...) {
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
		c, primaries, replicas := sixNodes(t, longTimeout, mode...)
		c.awaitSettled()
		c.awaitInSync()
		for i, persistence := range [][]string{nil, {"--appendonly", "yes"}, durable} {
			primary, tag := primaries[i], c.tags[i]
			primary.directives = persistence
			for directive := range slices.Chunk(persistence, 2) {
				primary.must("CONFIG", "SET", directive[0][2:], directive[1])
			}
			primary.awaitAOF()
			c.fillShard(tag)
			primary.must("SAVE")
			c.kill(primary)
			primary.launchSlowly(loadDelay)
			primary.awaitLoading()

			require.Equal(t, replicas[i].addr(), c.primaryOf(tag).addr(), persistence)
			c.requireServing()
			require.Equal(t, "1", primary.info("loading"), persistence)
			primary.finishLoading()
			primary.awaitReplicating(replicas[i])
			c.awaitSettled()
			c.awaitInSync()
		}
		c.requireServing()
	})
}

func TestLoadingPrimaryThatIsAheadIsWaitedFor(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, shortTimeout, append(mode, durable...)...)
		primary, replica := primaries[0], replicas[0]
		replica.breakReplication()
		c.fillShard(c.tags[0])
		c.kill(primary)
		primary.launchSlowly(loadDelay)
		primary.awaitLoading()

		replica.requireRefusing(c.tags[0])
		assert.Equal(t, "OK", primaries[1].do("SET", c.tags[1], "1"), "another shard")
		assert.False(t, primaries[1].view(primary).Has("fail"))
		require.Equal(t, "1", primary.info("loading"))
		primary.finishLoading()
		replica.repairReplication()
		replica.awaitReplicating(primary)
		c.requireServing()
	})
}

func TestRolledBackPrimaryLosesToItsRunningReplica(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, longTimeout, append(mode, durable...)...)
		c.awaitSettled()
		c.awaitInSync()
		snapshot := primaries[0].snapshot()
		c.write()
		c.kill(primaries[0])
		primaries[0].restore(snapshot)
		primaries[0].start().awaitReplicating(replicas[0])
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
			snapshot := stale.snapshot()
			c.write()
			c.outliveLeases() // renewals tell the voters about the writes
			c.kill(stale, complete)
			stale.restore(snapshot)

			stale.start().requireRefusing(c.tags[0])
			complete.start()
			stale.awaitReplicating(complete)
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
		originals := []*node{primaries[0], replicas[0], primaries[1], replicas[1]}
		var snapshots []string
		for _, n := range originals {
			snapshots = append(snapshots, n.snapshot())
		}
		// The snapshots of the second shard predate a restart of each original.
		for _, pair := range [][2]*node{{primaries[1], replicas[1]}, {replicas[1], primaries[1]}} {
			c.stop(pair[0])
			pair[0].start().awaitReplicating(pair[1])
			c.write()
		}

		var clones []*node
		for _, snapshot := range snapshots {
			clones = append(clones, c.startClone(snapshot))
		}
		clones[0].requireRefusing(c.tags[0])
		for i, original := range originals {
			assert.Regexp(t, "^-", clones[i].do("SET", c.tags[i/2], "1"), "clone %d", i)
			assert.Equal(t, original.addr(), primaries[2].view(original).Addr())
		}
		for i, tag := range c.tags {
			assert.Equal(t, primaries[i].addr(), c.primaryOf(tag).addr())
			assert.True(t, replicas[i].replicates(primaries[i]))
		}
		c.requireServing()

		// An outdated clone takes the place of a dead original, but not its shard.
		c.kill(clones[1:]...)
		c.kill(primaries[0])
		c.nodes, clones[0].id = append(c.nodes, clones[0]), primaries[0].id
		clones[0].awaitReplicating(replicas[0])
		c.requireServing()
	})
}

func TestMovedVolumeRejoins(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, nodes := threeNodes(t, append(mode, durable...)...)
		for i, end := range []func(...*node){c.stop, c.kill} {
			end(nodes[i])
			nodes[i].dir = nodes[i].snapshot()
			nodes[i].start()
			c.requireServing()
		}
	})
}
