//go:build integration

package availability

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCleanRestartsWithAOFNeedNoFullSync(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "strict"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c, primaries, replicas := sixNodes(t, shortTimeout, "--appendonly", "yes", "--cluster-consistency", mode)
			a, b := primaries[0], replicas[0]
			c.write()
			before := a.Number("sync_full")

			c.Stop(b)
			c.Start(b)
			c.AwaitReplicating(b, a)
			require.Equal(t, before, a.Number("sync_full"), "a replica")

			c.awaitSettled()
			c.write()
			c.Stop(a)
			c.write()
			c.Start(a)
			c.AwaitReplicating(a, b)
			require.Zero(t, b.Number("sync_full"), "a primary that handed over")

			c.Stop(a)
			c.Stop(b)
			c.Start(b, a)
			c.Await("one node replicates the other", func() bool { return a.Replicates(b) || b.Replicates(a) })
			require.Zero(t, a.Number("sync_full")+b.Number("sync_full"), "a whole shard")
			c.requireServing()
			require.NoDirExists(t, a.Path("dump.rdb.replaced"))
		})
	}
}
