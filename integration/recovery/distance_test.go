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

	require.Regexp(t, "a round trip to the nodes takes .* --max-pause", c.ToolFails("backup", road.Addr(), t.TempDir(), "--wait", "0", "--max-pause", "100ms"))
	c.Tool("backup", road.Addr(), t.TempDir(), "--max-pause", (7 * roundTrip).String())
}

// A busy node answers as late as a distant one, but only for a while.
func TestBackupOutlastsSlowReplies(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, "--save", "")
	n := c.NewNode().Start()
	n.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	n.AwaitReply("OK", "SET", "k", "v")
	road := proc.NewRoad(t, n.Addr())
	road.Delay(100 * time.Millisecond)

	backup := proc.Prepare(t, proc.Binary(), "cluster", "backup", road.Addr(), t.TempDir())
	backup.Start()
	n.Await("the backup starts a snapshot", func() bool { return n.Info("sync_full") != "0" })
	road.Delay(0)
	require.Equal(t, 0, backup.Code(proc.Patience))
}
