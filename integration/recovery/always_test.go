//go:build integration

package recovery

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

var (
	strictAlways = []string{"--cluster-consistency", "strict", "--cluster-strict-replica-reads", "stale",
		"--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"}
	needsRewrite   = []string{"--repl-diskless-load", "swapdb", "--aof-use-rdb-preamble", "no"}
	endlessRewrite = []string{"--rdb-key-save-delay", "1000000000"}
)

func awaitMember(n *proc.Node) {
	n.Await("the in-sync set", func() bool { return n.ClusterInfo("in_sync_member") == "1" })
}

func TestStrictReplicaWithoutABaseIsNotPromoted(t *testing.T) {
	t.Parallel()
	c, primary := singleShard(t, strictAlways...)
	primary.MustRetry("SET", "k", "old")
	replica := c.NewNode(proc.Words(strictAlways, endlessRewrite, needsRewrite)...).Start()
	c.Join(replica, primary)
	replica.AwaitReply("OK", "CLUSTER", "REPLICATE", primary.ID)
	replica.AwaitCaughtUp(primary)
	replica.AwaitInfo("aof_rewrite_in_progress", "1")

	replica.Do("CLUSTER", "FAILOVER") // refused, or never completed
	// The test expects this wait to time out.
	require.Equal(t, "0", proc.Text(primary.Send([]string{"SET", "k", "new"}, []string{"WAIT", "1", "1000"})[1]))
	require.Equal(t, "0", replica.ClusterInfo("in_sync_member"))
	require.Equal(t, "slave", replica.Info("role"))
	primary.MustRetry("SET", "k", "acknowledged")

	c.Kill(replica, primary)
	replica.Directives = proc.Words(replica.Directives, "--rdb-key-save-delay", 0)
	c.Start(replica, primary)
	primary.AwaitReply("acknowledged", "GET", "k")
	awaitMember(replica)
	c.Failover(primary, replica)
	replica.AwaitReply("acknowledged", "GET", "k")
}

func TestEnablingTheAOFKeepsAStrictShardWritable(t *testing.T) {
	t.Parallel()
	directives := proc.Words(strictAlways, "--appendonly", "no", "--save", "")
	c, primary := singleShard(t, directives...)
	replica := c.NewNode(directives...).Start()
	c.Join(replica, primary)
	c.Replicate(replica, primary)
	primary.MustRetry("SET", "k", "old")
	awaitMember(replica)
	for _, n := range c.Nodes {
		n.Must("CONFIG", "SET", "cluster-strict-min-in-sync", 2, "rdb-key-save-delay", endlessRewrite[1])
		n.Must("CONFIG", "SET", "appendonly", "yes")
		n.AwaitInfo("aof_rewrite_in_progress", "1")
	}
	primary.AwaitReply("OK", "SET", "k", "new") // needs the replica's acknowledgement
	require.Equal(t, "1", primary.Info("aof_rewrite_in_progress"))
	require.Equal(t, "1", replica.Info("aof_rewrite_in_progress"))
	c.Kill(c.Nodes...)
}

func TestStrictMemberLeavesTheSetAfterADisklessSync(t *testing.T) {
	t.Parallel()
	directives := proc.Words(strictAlways, needsRewrite, "--enable-debug-command", "yes")
	c, primary := singleShard(t, directives...)
	replica := c.NewNode(directives...).Start()
	c.Join(replica, primary)
	c.Replicate(replica, primary)
	primary.MustRetry("SET", "k", "v")
	awaitMember(replica)
	replica.AwaitAOF()

	replica.Must("CONFIG", "SET", "rdb-key-save-delay", endlessRewrite[1])
	primary.Must("DEBUG", "CHANGE-REPL-ID")
	primary.Must("CLIENT", "KILL", "TYPE", "replica")
	replica.AwaitInfo("aof_rewrite_in_progress", "1")
	replica.Await("the end of the membership", func() bool { return replica.ClusterInfo("in_sync_member") == "0" })
	proc.Throughout(time.Second, func() { require.Equal(t, "0", replica.ClusterInfo("in_sync_member")) })
	c.Kill(c.Nodes...)
}

func TestPromotionAfterADisklessSyncIsDurable(t *testing.T) {
	t.Parallel()
	primary := proc.NewNode(t, "--repl-diskless-sync-delay", "0").Start()
	primary.Must("SET", "n", 1)
	for _, load := range []string{"swapdb", "on-empty-db", "flush-before-load"} {
		n := proc.NewNode(t, proc.Words(endlessRewrite, "--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-load", load)...).Start()
		n.Must("REPLICAOF", primary.Host, primary.Port)
		n.AwaitCaughtUp(primary)
		n.Must("REPLICAOF", "NO", "ONE")
		n.Must("INCR", "n")
		n.Kill()
		require.Equal(t, "2", n.Start().MustRetry("GET", "n"), load)
		n.Kill()
	}
}

func TestPromotedNodeAcknowledgesNoWriteBeforeItsBase(t *testing.T) {
	t.Parallel()
	primary := proc.NewNode(t, "--repl-diskless-sync-delay", "0").Start()
	primary.Must("SET", "n", 1)
	n := proc.NewNode(t, proc.Words(needsRewrite, "--appendonly", "yes", "--appendfsync", "always")...).Start()
	obstacle := n.Path(fmt.Sprintf("appendonlydir/temp-rewriteaof-bg-%d.aof", n.PID())) // the temporary name of the base
	require.NoError(t, os.MkdirAll(obstacle+"/full", 0o755))
	n.Must("REPLICAOF", primary.Host, primary.Port)
	n.AwaitCaughtUp(primary)
	n.AwaitInfo("aof_last_bgrewrite_status", "err")
	n.Must("REPLICAOF", "NO", "ONE")
	require.Equal(t, "1", n.Do("GET", "n"))
	require.Contains(t, n.Do("INCR", "n"), "MISCONF")

	require.NoError(t, os.RemoveAll(obstacle))
	n.AwaitReply("2", "INCR", "n")
	n.Kill()
	require.Equal(t, "2", n.Start().MustRetry("GET", "n"))
}

func TestStrictMemberLeavesTheSetIfItCannotAdoptABase(t *testing.T) {
	t.Parallel()
	directives := proc.Words(strictAlways, "--enable-debug-command", "yes", "--cluster-strict-ack-timeout", 600000)
	c, primary := singleShard(t, directives...)
	replica := c.NewNode(directives...).Start()
	c.Join(replica, primary)
	c.Replicate(replica, primary)
	primary.MustRetry("SET", "k", "v")
	awaitMember(replica)
	replica.AwaitAOF()

	// A directory takes the temporary name of the base.
	require.NoError(t, os.MkdirAll(replica.Path(fmt.Sprintf("appendonlydir/temp-rewriteaof-bg-%d.aof/full", replica.PID())), 0o755))
	primary.Must("DEBUG", "CHANGE-REPL-ID")
	replica.AwaitInfo("aof_last_bgrewrite_status", "err")
	replica.Await("the end of the membership", func() bool { return replica.ClusterInfo("in_sync_member") == "0" })
	c.Kill(c.Nodes...)
}

func TestStrictMemberLeavesTheSetIfItIsSwitchedToAlwaysWithoutABase(t *testing.T) {
	t.Parallel()
	directives := proc.Words(strictAlways, "--appendfsync", "everysec", "--cluster-strict-ack-timeout", 600000)
	c, primary := singleShard(t, directives...)
	primary.MustRetry("SET", "k", "v")
	replica := c.NewNode(proc.Words(directives, endlessRewrite, needsRewrite)...).Start()
	c.Replicate(c.Join(replica, primary), primary)
	awaitMember(replica)
	replica.AwaitInfo("aof_rewrite_in_progress", "1")

	replica.Must("CONFIG", "SET", "appendfsync", "always")
	left := func() bool {
		return primary.ClusterInfo("in_sync") == "1" && replica.ClusterInfo("in_sync_member") == "0"
	}
	primary.Await("the replica leaves the set", left)
	proc.Throughout(time.Second, func() { require.True(t, left()) })

	replica.Must("CONFIG", "SET", "appendfsync", "everysec")
	awaitMember(replica)
	replica.Must("CONFIG", "SET", "appendfsync", "always")
	primary.Await("the replica leaves the set again", left)
	c.Kill(c.Nodes...)
}
