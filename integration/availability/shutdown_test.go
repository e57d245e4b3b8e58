//go:build integration

package availability

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestPlannedStopHandsOver(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, proc.Forever)
	primary, replica := primaries[0], replicas[0]
	for _, how := range []string{"SIGTERM", "SHUTDOWN", "SHUTDOWN FAILOVER", "SHUTDOWN NOSAVE SAFE FAILOVER"} {
		c.underLoad(func() {
			if how == "SIGTERM" {
				c.Stop(primary)
			} else {
				require.Contains(t, primary.Do(strings.Fields(how)), "IOERR", how)
				c.Await("the primary exits", primary.HasEnded)
			}
			require.Equal(t, replica.Addr(), c.primaryOf(c.tags[0]).Addr(), how)
		})
		c.AwaitReplicating(primary.Start(), replica)
		c.requireServing()
		primary, replica = replica, primary
	}
	c.awaitInSync()
	logged := len(primary.ReadFile("log"))
	primary.Do("SHUTDOWN", "NOW")
	c.Await("the primary exits", primary.HasEnded)
	for line := range strings.Lines(primary.ReadFile("log")[logged:]) {
		if strings.Contains(line, "Planned failover") {
			assert.Contains(t, line, "giving up the lease", "NOW opts out of the handover")
		}
	}
	c.requireServing() // the announced exit starts an election
}

func TestPlannedStopWaitsForAFullSync(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, proc.Forever, "--shutdown-timeout", "60")
	primary, replica := primaries[0], replicas[0]
	c.Kill(replica)
	require.NoError(t, os.Remove(replica.Path("dump.rdb"))) // from its first sync
	primary.Await("the bus link closes", func() bool { return !primary.View(replica).Linked })
	primary.Must("CONFIG", "SET", "rdb-key-save-delay", 1000000) // a second per key
	replica.Start()
	primary.AwaitInfo("sync_full", "2")
	primary.AwaitInfo("connected_slaves", "1")
	replica.AwaitInfo("master_sync_in_progress", "1")
	primary.Signal(syscall.SIGTERM)
	primary.Await("the shutdown waits", func() bool { return strings.Contains(primary.ReadFile("log"), "waiting up to shutdown-timeout") })
	primary.Await("the full sync is released", func() bool {
		return primary.HasEnded() || primary.Do("CONFIG", "SET", "rdb-key-save-delay", 0) == "OK"
	})
	primary.AwaitExit()
	assert.NotContains(t, primary.ReadFile("log"), "No replica has taken over")
	c.requireServing()
}

func TestSafeShutdownRefusesWithoutASuccessor(t *testing.T) {
	t.Parallel()
	c, nodes := threeNodes(t)
	assert.Contains(t, nodes[0].Do("SHUTDOWN", "SAFE"), "-ERR")
	c.requireServing()
}

func TestStandaloneStopCompletesAPendingFullSync(t *testing.T) {
	t.Parallel()
	for _, dualChannel := range []string{"no", "yes"} {
		directives := proc.Words("--save", "", "--repl-diskless-sync-delay", 3600, "--shutdown-timeout", 60, "--dual-channel-replication-enabled", dualChannel)
		primary := proc.NewNode(t, directives...).Start()
		primary.Must("SET", "k", "v")
		replica := proc.NewNode(t, proc.Words(directives, "--replicaof", primary.Host, primary.Port)...).Start()
		primary.AwaitInfo("connected_slaves", "1")
		primary.Stop()
		replica.AwaitReply("v", "GET", "k")
	}
}
