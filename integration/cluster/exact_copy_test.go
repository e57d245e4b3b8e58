package cluster

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBackupToolsRefuseURLs(t *testing.T) {
	t.Parallel()
	g, dir := newGrid(t, 3), filepath.Join(t.TempDir(), "s3:", "local")
	g.formOurs(0)
	entry := g.Nodes[0].Addr()
	g.Tool("backup", entry, dir)
	for _, args := range [][]string{
		{"backup", entry, "s3://bucket/x"},
		{"backup", entry, "gs://bucket/x", "--keep", "2"},
		{"backup", entry, "S3:/bucket/x", "--dry-run"},
		{"verify-backup", "file://" + dir},
		{"restore", entry, "s3://bucket/x", "--yes"},
		{"restore", entry, dir, "--yes", "--undo-dir", "s3://bucket/x"},
	} {
		require.Contains(t, g.ToolFails(args...), "URLs are not supported")
	}
	require.NoDirExists(t, "s3:")
}
