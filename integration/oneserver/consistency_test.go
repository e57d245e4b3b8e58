//go:build integration

package oneserver

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func setConsistency(n *proc.Node, mode string) { n.Must("CONFIG", "SET", "cluster-consistency", mode) }

// startPair returns the primary and the in-sync replica of a single shard.
func startPair(t *testing.T, directives ...string) (c *proc.Cluster, primary, replica *proc.Node) {
	c = proc.NewCluster(t, append([]string{"--save", ""}, directives...)...)
	primary, replica = c.NewNode().Start(), c.NewNode().Start()
	primary.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	c.Replicate(c.Join(replica, primary), primary)
	primary.Await("the replica is in sync", func() bool { return primary.ClusterInfo("in_sync") == "2" })
	primary.MustRetry("SET", "old", "value")
	return c, primary, replica
}

func TestSwitchingConsistencyUnderLoadLosesNoWrite(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--cluster-consistency", "async", "--cluster-strict-ack-timeout", "600000", "--cluster-node-timeout", "4000")
	var acknowledged [6]atomic.Int64 // of one counter each
	var killed atomic.Bool
	var writers sync.WaitGroup
	defer writers.Wait()
	defer killed.Store(true)
	for i := range acknowledged {
		conn := c.at(1 + i%2).Dial()
		writers.Go(func() {
			defer conn.Close()
			key, want := "counter"+strconv.Itoa(i), int64(1)
			for ; !killed.Load(); want++ {
				reply, err := conn.Do("INCR", key)
				if failed := err != nil || reply.Int != want; failed {
					assert.True(t, killed.Load(), "INCR %s: %v %s", key, err, proc.Text(reply))
					return
				}
				acknowledged[i].Store(want)
				if reply, err = conn.Do("MGET", key, "{b}absent"); err != nil || reply.Err() != nil {
					assert.True(t, killed.Load(), "MGET %s: %v %s", key, err, proc.Text(reply))
					return
				}
			}
		})
	}
	for round := range 21 {
		mode := []string{"strict", "async"}[round%2]
		setConsistency(c.at(round%len(c.Nodes)), mode)
		for _, n := range c.Nodes {
			require.Equal(t, mode, n.Info("cluster_consistency"))
		}
		for i := range acknowledged {
			before := acknowledged[i].Load()
			c.Await("the writer advances", func() bool { return acknowledged[i].Load() > before+10 || t.Failed() })
		}
	}

	primary := c.Nodes[0]
	replica := c.ReplicaOf(primary)
	require.NotEqual(t, "0", primary.Do("DBSIZE"))
	replica.Freeze() // an async primary would go on acknowledging
	held := sendTo(t, primary, primary, "SET {b}held 1")
	killed.Store(true)
	c.Kill(primary)
	_, err := held.Receive()
	require.Error(t, err)
	replica.Signal(syscall.SIGCONT)
	writers.Wait()
	for i := range acknowledged {
		stored, err := strconv.ParseInt(c.at(1).MustRetry("GET", "counter"+strconv.Itoa(i)), 10, 64)
		require.NoError(t, err)
		require.GreaterOrEqual(t, stored, acknowledged[i].Load())
	}
	require.Equal(t, "strict", primary.Start().Info("cluster_consistency"), "the shared setting overrides the command line")
}

func TestSwitchToAsyncEndsTheWaitForAReplica(t *testing.T) {
	t.Parallel()
	c := startStrictCluster(t, 60000)
	primary := c.Nodes[0]
	c.ReplicaOf(primary).Freeze()
	conn := sendTo(t, primary, primary, "INCR {b}n", "GET {b}n")
	setConsistency(primary, "async")
	requireReplies(t, conn, "1", "1")
	require.Equal(t, "2", primary.Do("INCR", "{b}n"))
}

func TestSwitchToAsyncThroughTheEndpointEndsAShortage(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--cluster-consistency", "strict", "--cluster-strict-min-in-sync", "2")
	primary := c.Nodes[0]
	c.Kill(c.ReplicaOf(primary))
	primary.Await("writes are refused", func() bool { return strings.HasPrefix(primary.Do("SET", "{b}k", "v"), "-NOREPLICAS") })
	setConsistency(c.at(1), "async")
	require.Equal(t, "OK", primary.Do("SET", "{b}k", "v"))
	setConsistency(c.at(1), "strict")
	require.Contains(t, primary.Do("SET", "{b}k", "v"), "-NOREPLICAS")
}

func TestSwitchToAsyncNeedsNoQuorum(t *testing.T) {
	t.Parallel()
	c := startStrictCluster(t, 4000)
	primary := c.Nodes[0]
	c.Kill(c.Nodes[1:]...)
	requireReplies(t, sendTo(t, primary, primary, "INCR {b}n"), inDoubt)
	setConsistency(primary, "async")
	primary.AwaitReply("2", "DBSIZE") // strict mode would refuse to count the write in doubt
}

func TestSwitchToStrictHidesUnreplicatedWrites(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--cluster-consistency", "async", "--cluster-strict-ack-timeout", "600000", "--cluster-node-timeout", "60000")
	primary := c.Nodes[0]
	c.Await("the replica is in sync", func() bool { return primary.ClusterInfo("in_sync") == "2" })
	c.ReplicaOf(primary).Freeze()
	primary.Must("SET", "{b}async", "1")
	writer := sendTo(t, primary, primary, "CONFIG SET cluster-consistency strict", "INCR {b}strict")
	requireReplies(t, writer, "OK")
	reader := sendTo(t, primary, primary, "GET {b}async")
	c.Kill(primary)
	_, err := writer.Receive()
	require.Error(t, err)
	_, err = reader.Receive()
	require.Error(t, err)
}

func TestWaitJudgesWritesByTheModeInWhichTheyRan(t *testing.T) {
	t.Parallel()
	for _, modes := range []struct{ before, after, want string }{{"strict", "async", "1"}, {"async", "strict", "0"}} {
		t.Run(modes.before, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 1, "--cluster-consistency", modes.before)
			primary := c.Nodes[0]
			replica, conn := c.ReplicaOf(primary), c.at(1).Dial()
			defer conn.Close()
			c.Await("the replica is in sync", func() bool { return primary.ClusterInfo("in_sync") == "2" })
			require.Equal(t, "OK", ask(t, conn, "SET", "{b}k", "v"))
			c.Kill(primary)
			replica.AwaitReply("OK", "SET", "{b}other", "v")
			c.AwaitReplicating(primary.Start(), replica)
			setConsistency(c.at(1), modes.after)
			require.Equal(t, modes.want, ask(t, conn, "WAIT", 1, 0))
		})
	}
}

func TestReplicaThatHasEvictedKeysIsRefilledInStrictMode(t *testing.T) {
	t.Parallel()
	_, primary, replica := startPair(t, "--cluster-consistency", "async", "--replica-ignore-maxmemory", "no", "--maxmemory-policy", "allkeys-random")
	replica.AwaitReply("1", "DBSIZE")
	replica.Must("CONFIG", "SET", "maxmemory", 1)
	replica.AwaitReply("0", "DBSIZE")
	replica.Must("CONFIG", "SET", "maxmemory", 0, "cluster-consistency", "strict")
	replica.AwaitReply("1", "DBSIZE")
	replica.Await("the replica is in sync", func() bool { return replica.ClusterInfo("in_sync_member") == "1" })
	require.Equal(t, "2", primary.Info("sync_full"))
}

// An async replica acknowledges writes before it has synced them, so its AOF must not vouch for them at a start in strict mode.
func TestOnlyAStrictNodeRecordsThatItsAOFIsComplete(t *testing.T) {
	t.Parallel()
	_, _, replica := startPair(t, "--cluster-consistency", "strict", "--appendonly", "yes", "--appendfsync", "always")
	vouches := func() bool {
		record, _ := os.ReadFile(replica.Path("nodes.conf.shutdown"))
		return strings.Contains(string(record), "always")
	}
	replica.Await("the record in strict mode", vouches)
	setConsistency(replica, "async")
	require.False(t, vouches())
	setConsistency(replica, "strict")
	replica.Await("the record after a switch", vouches)

	replica.Kill()
	replica.Directives = append(replica.Directives, "--cluster-consistency", "async")
	replica.Start().AwaitInfo("master_link_status", "up")
	require.False(t, vouches())
}

func TestStrictModeNeedsACluster(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t).Start()
	require.Contains(t, n.Do("CONFIG", "SET", "cluster-consistency", "strict"), "needs cluster-enabled yes")
	require.Contains(t, n.Do("CONFIG", "GET", "cluster-consistency"), "async")
	require.Equal(t, "OK", n.Do("SET", "k", "v"))
}

func TestSharingTheConsistencyNeedsThisReleaseOnAllNodes(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-consistency", "async")
	c.Program = proc.PreviousRelease(t)
	old := c.Join(c.newNode().Start(), c.Nodes[0])
	c.Await("the level", func() bool { return c.Nodes[0].ClusterInfo("cluster_feature_level") == "5" })
	require.Contains(t, c.at(0).Do("CONFIG", "SET", "cluster-consistency", "strict"), "needs a release after 0.11.0 on every node")
	require.Equal(t, "async", c.Nodes[0].Info("cluster_consistency"))

	c.Kill(old)
	c.Forget(old)
	c.at(0).AwaitReply("OK", "CONFIG", "SET", "cluster-consistency", "strict")
}
