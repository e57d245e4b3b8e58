//go:build integration

package availability

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// requireWaitsForPrimary kills the first shard's primary, and requires that replica leaves the shard to it.
func requireWaitsForPrimary(c *cluster, primary, replica *proc.Node, afterKill func()) {
	c.T.Helper()
	c.Kill(primary)
	afterKill()
	c.requireRefusing(replica, c.tags[0])
	primary.Start()
	c.AwaitReplicating(replica, primary)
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
		heal := c.cut(replicas[0], c.Nodes...)
		c.Await("the link times out", func() bool {
			return primaries[0].Info("connected_slaves") == "0" && !replicas[0].Replicates(primaries[0])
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
		c.breakReplication(replica)
		c.fillShard(c.tags[0])
		primary.MustRetry("DEBUG", "CHANGE-REPL-ID")
		primary.MustRetry("CONFIG", "SET", "rdb-key-save-delay", "100000")
		repairReplication(replica)
		c.Await("a full sync is in progress", func() bool { return replica.Info("master_sync_in_progress") == "1" })
		requireWaitsForPrimary(c, primary, replica, func() {})
	})
}

func TestReplicaWithAnotherShardsDataIsNotPromoted(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, shortTimeout, append(mode, durable...)...)
		primary, moved := primaries[0], replicas[1]
		c.Stop(replicas[0])
		c.fillShard(c.tags[1]) // gives the moved replica the higher offset
		c.breakReplication(moved)
		moved.MustRetry("CLUSTER", "REPLICATE", primary.ID)
		c.AwaitAll("sees the move", func(n *proc.Node) bool { return n.View(moved).Primary == primary.ID })
		c.awaitSettled()
		require.NotEqual(t, "0", moved.Do("DBSIZE"))
		requireWaitsForPrimary(c, primary, moved, func() { repairReplication(moved) })
	})
}

// The primary dies during a sync that has emptied its replica, and returns without data.
func TestReplicaReloadsItsFilesAfterAnUnfinishedSync(t *testing.T) {
	t.Parallel()
	for _, appendonly := range []string{"no", "yes"} {
		t.Run("appendonly="+appendonly, func(t *testing.T) {
			t.Parallel()
			c, primaries, replicas := sixNodes(t, shortTimeout, "--save", "", "--repl-diskless-load", "flush-before-load", "--repl-backlog-size", "16kb")
			primary, replica := primaries[0], replicas[0]
			primary.MustRetry("CONFIG", "SET", "save", "3600 1") // a shard does not wait for a primary without files
			replica.MustRetry("CONFIG", "SET", "appendonly", appendonly)
			c.fillShard(c.tags[0])
			replica.AwaitCaughtUp(primary)
			if appendonly == "yes" {
				replica.AwaitAOF()
			} else {
				replica.MustRetry("SAVE")
			}
			keys := replica.Must("DBSIZE")
			c.breakReplication(replica)
			for range 4 {
				primary.MustRetry("SET", "{"+c.tags[0]+"}overflow", strings.Repeat("x", 1<<20))
			}
			primary.MustRetry("CONFIG", "SET", "rdb-key-save-delay", "1000000")
			repairReplication(replica)
			replica.AwaitInfo("loading", "1")
			c.Kill(primary)
			replica.AwaitReply(keys, "DBSIZE")
			c.requireRefusing(replica, c.tags[0])
			primary.Start()
			c.AwaitReplicating(primary, replica)
			primary.AwaitReply(keys, "DBSIZE")
		})
	}
}
