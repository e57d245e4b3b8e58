//go:build integration

package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASwitchoverDoesNotWaitForALongLogInterval(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 1)
	require.Contains(t, a.run(1, "backup", "--follow", "--log-every", "31s"), "between 1s and 30s")
	a.follow("--log-every", "30s")
	b.startFollower()
	a.Await("the archiver holds writes back", func() bool {
		a.must("INCR n")
		return a.Nodes[0].Number("archive_lag_ms") > 5500 // more than a switchover accepts by default
	})
	b.run(0, "promote", "--from", a.entry(), "--max-pause", "20s")
	require.Equal(t, contentsOf(t, a.Nodes...), contentsOf(t, b.Nodes...))
}
