//go:build integration

package oneserver

import (
	"cmp"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestNoHoldsWhileAShardIsUnreachable(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "2000", "--cluster-require-full-coverage", "no", "--cluster-endpoint-retry-timeout", "600000")
	// An attempt holds the shards in the order of their ids.
	shards := slices.SortedFunc(slices.Values(c.Nodes), func(a, b *proc.Node) int {
		return cmp.Compare(a.Do("CLUSTER", "MYSHARDID"), b.Do("CLUSTER", "MYSHARDID"))
	})
	healthy, entry, lost := shards[0], shards[1], shards[2]
	lost.Freeze()
	entry.Await("suspects the frozen node", func() bool { return entry.ClusterInfo("cluster_slots_ok") != "16384" })

	healthy.Must("CONFIG", "RESETSTAT")
	retries, conn := entry.Number("cross_shard_retries"), c.endpoints[entry].Dial()
	require.NoError(t, conn.Send("MSET", "a", "1", "b", "1", "c", "1"))
	require.NoError(t, conn.Flush())
	entry.Await("retries", func() bool { return entry.Number("cross_shard_retries") > retries })
	require.Empty(t, healthy.Info("cmdstat_cluster|txnstep"))

	lost.Signal(syscall.SIGCONT)
	reply, err := conn.Receive()
	require.NoError(t, err)
	require.Equal(t, "OK", proc.Text(reply))
}
