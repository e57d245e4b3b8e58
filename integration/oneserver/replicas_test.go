//go:build integration

package oneserver

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
)

// The failure detector would need longer than the test to notice any of these faults.
func TestUnfitReplicasDelayNoCommand(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--cluster-node-timeout", "120000", "--repl-diskless-sync-delay", "0", "--enable-debug-command", "yes")
	primary, entry := c.Nodes[0], c.at(2)
	replica := c.ReplicaOf(primary)
	serves := func(fault, inSync string) {
		t.Helper()
		for _, command := range [][]string{
			{"SCRIPT", "LOAD", "return 1"}, {"PUBSUB", "NUMSUB", "room"}, {"CONFIG", "SET", "maxmemory-samples", "7"}, {"CONFIG", "RESETSTAT"},
			{"MSET", "a", fault, "b", fault, "c", fault}, {"MGET", "a", "b", "c"},
		} {
			began := time.Now()
			require.NoError(t, entry.Send(command)[0].Err(), "%s: %s", fault, command)
			t.Log(fault, command[:2], time.Since(began))
			require.Less(t, time.Since(began), soak.Limit(5*time.Second), "%s: %s", fault, command)
		}
		primary.Await("has "+inSync+" copies in sync", func() bool { return primary.ClusterInfo("in_sync") == inSync })
	}
	rejoins := func() {
		t.Helper()
		replica.Await("rejoins", func() bool { return primary.ClusterInfo("in_sync") == "2" })
	}

	replica.Freeze()
	serves("paused", "1")
	replica.Signal(syscall.SIGCONT)
	rejoins()
	replica.Await("has the setting", func() bool { return strings.Contains(replica.Do("CONFIG", "GET", "maxmemory-samples"), "7") })

	follower := proc.NewNode(t, "--save", "").Start()
	follower.Must("REPLICAOF", "127.0.0.1", primary.Port)
	follower.AwaitCaughtUp(primary)
	require.Equal(t, "2", primary.Send([]string{"SET", "b", "1"}, []string{"WAIT", "2", "0"})[1].Text())
	follower.Freeze()
	serves("outside follower", "2")
	follower.Kill()

	replica.Kill()
	serves("killed", "1")
	replica.Start()
	rejoins()

	primary.Must("EVAL", "for i = 1, 1000 do redis.call('SET', '{b}' .. i, i) end", 1, "b")
	primary.Must("CONFIG", "SET", "rdb-key-save-delay", 100_000)
	primary.Must("DEBUG", "CHANGE-REPL-ID")
	primary.Must("CLIENT", "KILL", "TYPE", "replica")
	primary.Await("has a replica that needs a full sync", func() bool { return strings.Contains(primary.Info("slave0"), "wait_bgsave") })
	serves("syncing", "1")
}
