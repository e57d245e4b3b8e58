//go:build integration

package recovery

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// readingShard returns a strict shard with an acknowledged write of "k". An endless script keeps the replica from applying it.
func readingShard(t *testing.T) (c *proc.Cluster, primary, replica *proc.Node) {
	t.Parallel()
	directives := proc.Words(strictAlways, "--appendfsync", "everysec", "--cluster-strict-ack-timeout", 600000, "--busy-reply-threshold", 10)
	c, primary = singleShard(t, directives...)
	replica = c.NewNode(directives...).Start()
	c.Replicate(c.Join(replica, primary), primary)
	primary.MustRetry("SET", "k", "old")
	awaitMember(replica)
	replica.AwaitAOF()

	go replica.Send([]string{"READONLY"}, []string{"EVAL_RO", "while true do end", "1", "k"})
	replica.Await("the script runs", func() bool { return strings.HasPrefix(replica.Do("PING"), "-BUSY") })
	replies := primary.Send([]string{"SET", "k", "new"}, []string{"WAIT", "1", "200"})
	require.Equal(t, "OK", proc.Text(replies[0]))
	require.Equal(t, "0", proc.Text(replies[1]), "WAIT counts only replicas that have applied the write")
	require.Equal(t, "2", primary.ClusterInfo("in_sync"))
	return c, primary, replica
}

func TestReplicaWithASlowScriptKeepsTheWriteThatItsPrimaryLoses(t *testing.T) {
	c, primary, replica := readingShard(t)
	c.Kill(primary)
	require.NoError(t, os.RemoveAll(primary.Path("appendonlydir")))
	primary.Start()
	replica.Must("SCRIPT", "KILL")
	replica.AwaitReply("new", "GET", "k")
}
