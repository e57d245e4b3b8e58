//go:build integration

package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// A new cluster is healthy before it has the voters that the record needs.
func TestRestoreOnceWaitsForTheClusterToForm(t *testing.T) {
	t.Parallel()
	c, source := singleShard(t)
	source.MustRetry("SET", "k", "v")
	dir := t.TempDir()
	backUp(c, source, dir)

	target := proc.NewCluster(t).NewNode().Start()
	target.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	c.Tool("restore", target.Addr(), dir, "--yes", "--once", "--wait", proc.Patience.String())
	require.Equal(t, "v", target.Must("GET", "k"))
	require.Contains(t, c.Tool("restore", target.Addr(), dir, "--yes", "--once"), "already been restored")
}
