package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestStrictReplicaAcknowledgesNothingWithoutABase(t *testing.T) {
	t.Parallel()
	c, primary := singleShard(t, strictAlways...)
	primary.MustRetry("SET", "k", "old")
	replica := c.NewNode(proc.Words(strictAlways, "--repl-diskless-load", "swapdb", "--rdb-key-save-delay", 1_000_000_000)...).Start()
	c.Join(replica, primary)
	replica.AwaitReply("OK", "CLUSTER", "REPLICATE", primary.ID)
	replica.AwaitCaughtUp(primary)
	replica.AwaitInfo("aof_rewrite_in_progress", "1")

	// The test expects this wait to time out.
	require.Equal(t, "0", proc.Text(primary.Send([]string{"SET", "k", "new"}, []string{"WAIT", "1", "1000"})[1]))
	require.Equal(t, "0", replica.ClusterInfo("in_sync_member"))
	replica.AwaitCaughtUp(primary)
	require.Equal(t, "new", proc.Text(replica.Send([]string{"READONLY"}, []string{"GET", "k"})[1]), "reads on a replica do not wait")

	replica.Must("CONFIG", "SET", "rdb-key-save-delay", 0)
	replica.Must("CONFIG", "SET", "appendonly", "no") // ends the rewrite that sleeps
	replica.Must("CONFIG", "SET", "appendonly", "yes")
	replica.AwaitAOF()
	replica.Await("the in-sync set", func() bool { return replica.ClusterInfo("in_sync_member") == "1" })
}

func TestAlwaysHoldsRepliesUntilTheFirstBase(t *testing.T) {
	t.Parallel()
	proc.SkipIfShort(t, "starts a server")
	n := proc.NewNode(t, "--appendfsync", "always", "--save", "", "--rdb-key-save-delay", "1000000000").Start()
	n.Must("SET", "old", "v")
	n.Must("BGSAVE") // postpones the rewrite
	n.Must("CONFIG", "SET", "appendonly", "yes")
	changes := n.Number("rdb_changes_since_last_save")
	reply := make(chan string, 1)
	go func() { reply <- n.Do("SET", "k", "v") }()
	n.Await("the write", func() bool { return n.Number("rdb_changes_since_last_save") > changes })
	n.Must("PING")
	require.Empty(t, reply)

	n.Must("CONFIG", "SET", "rdb-key-save-delay", 0)
	n.Must("BGSAVE", "CANCEL")
	require.Equal(t, "OK", <-reply)
	n.Kill()
	n.Directives = []string{"--appendonly", "yes"}
	require.Equal(t, "v", n.Start().MustRetry("GET", "k"))
}

var strictAlways = []string{"--cluster-consistency", "strict", "--cluster-strict-replica-reads", "stale",
	"--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"}
