//go:build integration

package oneserver

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// startHosts creates three shards whose nodes have their own addresses. The first node owns the key "b".
func startHosts(t *testing.T, replicas int, directives ...string) *proc.Cluster {
	c := proc.NewCluster(t, append([]string{"--save", "", "--cluster-node-timeout", "2000", "--protected-mode", "no"}, directives...)...)
	for i := range 3 * (1 + replicas) {
		n := c.NewNode()
		n.Host = fmt.Sprint("127.0.1.", i+1)
		n.Start()
	}
	c.Create(replicas)
	return c
}

func TestReplicaReplacesASilentConnection(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	c := startHosts(t, 1, "--repl-timeout", "600")
	primary := c.Nodes[0]
	replica, fullSyncs := c.ReplicaOf(primary), primary.Info("sync_full")
	c.ForgetReplication(primary)
	primary.MustRetry("SET", "b", 1)
	replica.AwaitReply("1", "DBSIZE")
	require.Equal(t, fullSyncs, primary.Info("sync_full"))
}
