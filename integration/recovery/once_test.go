//go:build integration

package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRestoreOnceKeepsLaterWrites(t *testing.T) {
	t.Parallel()
	c, n := singleShard(t, "--appendonly", "yes")
	n.MustRetry("SET", "k", "old")
	dir := t.TempDir()
	backUp(c, n, dir)
	n.Must("SET", "k", "before")

	// Neither a refused restore nor a dry run is recorded.
	require.Contains(t, c.ToolFails("restore", n.Addr(), dir, "--yes", "--once"), "not empty")
	c.Tool("restore", n.Addr(), dir, "--once", "--flush", "--dry-run")
	c.Tool("restore", n.Addr(), dir, "--yes", "--once", "--flush")
	require.Equal(t, "old", n.Must("GET", "k"))

	n.Must("SET", "k", "new")
	n.Restart()
	c.AwaitReady()
	require.Contains(t, c.Tool("restore", n.Addr(), dir, "--yes", "--once", "--flush", "--wait", "5m"), "already been restored")
	require.Contains(t, c.Tool("restore", n.Addr(), dir+"/pruned", "--yes", "--once", "--json"), `"skipped"`)
	require.Equal(t, "new", n.Must("GET", "k"))

	c.Tool("restore", n.Addr(), dir, "--yes", "--flush")
	require.Equal(t, "old", n.Must("GET", "k"))
}
