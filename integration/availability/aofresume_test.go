package availability

import (
	"regexp"
	"strconv"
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
			before := a.fullSyncs()

			c.stop(b)
			c.start(b)
			b.awaitReplicating(a)
			require.Equal(t, before, a.fullSyncs(), "a replica")

			c.awaitSettled()
			c.write()
			c.stop(a)
			c.write()
			c.start(a)
			a.awaitReplicating(b)
			require.Zero(t, b.fullSyncs(), "a primary that handed over")

			c.stop(a)
			c.stop(b)
			c.start(b, a)
			c.await("one node replicates the other", func() bool { return a.replicates(b) || b.replicates(a) })
			require.Zero(t, a.fullSyncs()+b.fullSyncs(), "a whole shard")
			c.requireServing()
			require.NoDirExists(t, a.path("dump.rdb.replaced"))
		})
	}
}

// fullSyncs is the number of full syncs that the node has served since its start.
func (n *node) fullSyncs() int {
	count, _ := strconv.Atoi(regexp.MustCompile(`sync_full:(\d+)`).FindStringSubmatch(n.must("INFO", "stats"))[1])
	return count
}
