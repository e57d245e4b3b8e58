package availability

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestMixedClusterRefusesNewTypes(t *testing.T) {
	sinceSecondRelease(t, func(t *testing.T, version string) {
		alone := proc.NewNode(t).Start()
		alone.Must("JSON.SET", "doc", "$", "[1]")
		payload := string(alone.MustReply("DUMP", "doc").Str)

		c, primaries, replicas := releaseCluster(t, version)
		c.Stop(replicas[0])
		current := upgrade(replicas[0])
		c.AwaitReplicating(current, primaries[0])
		c.Await("the replica is in sync", func() bool { return primaries[0].ClusterInfo("in_sync") == "2" })
		c.Failover(primaries[0], current)
		key := "{" + c.tags[0] + "}doc"
		require.Contains(t, current.Do("JSON.SET", key, "$", "[1]"), "needs release 0.3.0")
		require.Contains(t, current.Do("ARSET", key, "0", "x"), "needs release 0.3.0")
		require.Contains(t, current.Do("RESTORE", key, "0", payload), "needs release 0.3.0")
	})
}
