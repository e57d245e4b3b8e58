//go:build integration

package cluster

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStandbyStopsAtALostShardButNotAtADrainedOne(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 3)
	a.writeKeys("key", 100, 1)
	a.follow()
	b.startFollower()
	b.awaitCopy(a)

	want, lost := contentsOf(t, b.Nodes...), a.Nodes[2]
	a.Kill(lost)
	a.Nodes = a.Nodes[:2]
	a.Await("the failure is noticed", func() bool { return strings.Contains(a.Nodes[0].Do("CLUSTER", "NODES"), "master,fail ") })
	a.Tool("del-node", a.entry(), lost.ID, "--drop-slots", "--yes")
	a.Tool("fix", a.entry(), "--yes")
	var gap string
	b.Await("the standby stops", func() (found bool) {
		_, gap, found = strings.Cut(b.Nodes[1].Info("standby_problem"), "--accept-gap ")
		return found
	})
	require.Contains(t, b.Nodes[1].Info("standby_problem"), "has lost the shard")
	require.Equal(t, want, contentsOf(t, b.Nodes...))
	accepting := b.start("restore", "--follow", "--accept-gap", gap)
	b.awaitCopy(a)
	accepting.Kill()

	a.Tool("del-node", a.entry(), a.Nodes[1].ID, "--drain", "--yes")
	a.Nodes = a.Nodes[:1]
	b.awaitCopy(a)
}

// The second drain moves slots that came from the first shard.
func TestStandbyFollowsAcrossAGapWithDrainedShards(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 3)
	a.writeKeys("key", 100, 1)
	a.follow()
	b.startFollower()
	b.awaitCopy(a)

	a.archiver.Kill()
	a.Tool("stop-archive", a.entry(), "--yes")
	for last := 2; last > 0; last-- {
		a.Tool("del-node", a.entry(), a.Nodes[last].ID, "--drain", "--yes")
		a.Nodes = a.Nodes[:last]
	}
	a.follow()
	b.awaitCopy(a)
}
