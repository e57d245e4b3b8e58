//go:build integration

package recovery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestBackupFromADistance(t *testing.T) {
	t.Parallel()
	const roundTrip = 200 * time.Millisecond
	c := proc.NewCluster(t, "--save", "")
	n := c.NewNode().Start()
	n.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	n.AwaitReply("OK", "SET", "k", "v")
	road := proc.NewRoad(t, n.Addr())
	road.Delay(roundTrip / 2)

	require.Regexp(t, "a round trip to the nodes takes .* --max-pause", c.ToolFails("backup", road.Addr(), t.TempDir(), "--wait", "0"))
	require.Equal(t, "0", n.Info("sync_full"), "a hopeless attempt starts no snapshot")
	c.Tool("backup", road.Addr(), t.TempDir(), "--max-pause", (7 * roundTrip).String())
}
