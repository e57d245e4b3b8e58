package cluster

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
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

func TestBackupInterruptsBackgroundSaves(t *testing.T) {
	t.Parallel()
	g, dir := newGrid(t, 3), t.TempDir()
	g.formOurs(0)
	g.writeKeys("k", 3000, 10)
	entry, saving := g.Nodes[0].Addr(), g.Nodes[:2]
	g.configure("CONFIG SET rdb-key-save-delay 1000000")
	saving[0].Must("CONFIG", "SET", "save", "1 1")
	saving[1].Must("BGSAVE")
	for _, n := range saving {
		n.AwaitInfo("rdb_bgsave_in_progress", "1")
	}
	require.Contains(t, g.ToolFails("backup", entry, dir, "--wait", "0"), "another snapshot is in progress")

	backup := &liveImport{t: t, Process: proc.Prepare(t, proc.Binary(), "cluster", "backup", entry, dir, "--wait", "6s", "--max-pause", "20s")}
	backup.Start()
	backup.await("receiving shards")
	g.configure("CONFIG SET rdb-key-save-delay 0")
	backup.await("[OK] 3000 keys")
	for _, n := range saving {
		require.Contains(t, backup.Out.String(), "interrupted a background save of "+n.Addr())
		n.AwaitInfo("rdb_changes_since_last_save", "0")
	}
}
