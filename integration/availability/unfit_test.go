package availability

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// requireWaitsForPrimary kills the first shard's primary, and requires that replica leaves the shard to it.
func requireWaitsForPrimary(c *cluster, primary, replica *node, afterKill func()) {
	c.t.Helper()
	c.kill(primary)
	afterKill()
	replica.requireRefusing(c.tags[0])
	primary.start()
	replica.awaitReplicating(primary)
	c.requireServing()
}

func TestReplicaThatWasCutOffForTooLongIsNotPromoted(t *testing.T) {
	t.Parallel()
	if !partitionable(t) {
		return
	}
	eachMode(t, func(t *testing.T, mode []string) {
		const validity = time.Second + shortTimeout
		c, primaries, replicas := sixNodes(t, shortTimeout, slices.Concat(mode, durable,
			[]string{"--repl-timeout", "3", "--repl-ping-replica-period", "1", "--cluster-replica-validity-factor", "1"})...)
		heal := c.cut(replicas[0], c.nodes...)
		c.await("the link times out", func() bool {
			return primaries[0].info("connected_slaves") == "0" && !replicas[0].replicates(primaries[0])
		})
		c.write()
		time.Sleep(validity + shortTimeout/2)
		requireWaitsForPrimary(c, primaries[0], replicas[0], heal)
	})
}

func TestReplicaInAFullSyncIsNotPromoted(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, shortTimeout, slices.Concat(mode, durable, []string{"--enable-debug-command", "yes"})...)
		primary, replica := primaries[0], replicas[0]
		replica.breakReplication()
		c.fillShard(c.tags[0])
		primary.must("DEBUG", "CHANGE-REPL-ID")
		primary.must("CONFIG", "SET", "rdb-key-save-delay", "100000")
		replica.repairReplication()
		c.await("a full sync is in progress", func() bool { return replica.info("master_sync_in_progress") == "1" })
		requireWaitsForPrimary(c, primary, replica, func() {})
	})
}

func TestReplicaWithAnotherShardsDataIsNotPromoted(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, shortTimeout, append(mode, durable...)...)
		primary, moved := primaries[0], replicas[1]
		c.stop(replicas[0])
		c.fillShard(c.tags[1]) // gives the moved replica the higher offset
		moved.breakReplication()
		moved.must("CLUSTER", "REPLICATE", primary.id)
		c.awaitAll("sees the move", func(n *node) bool { return n.view(moved).Primary == primary.id })
		c.awaitSettled()
		require.NotEqual(t, "0", moved.do("DBSIZE"))
		requireWaitsForPrimary(c, primary, moved, moved.repairReplication)
	})
}
