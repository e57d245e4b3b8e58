package admin

import (
	"context"

	"github.com/sextantdb/sextant/cluster/tools/backup"
)

// BackupOptions bound a backup's effect on clients.
type BackupOptions = backup.BackupOptions

// DefaultMaxPause is the default of BackupOptions.MaxPause.
const DefaultMaxPause = backup.DefaultMaxPause

// BackupInfo describes a verified backup.
type BackupInfo = backup.BackupInfo

// Backup writes a snapshot of all shards, taken at one point in time, to the directory dir.
func Backup(ctx context.Context, opts Options, addr, dir string, o BackupOptions) (BackupInfo, error) {
	return backup.Backup(ctx, opts, addr, dir, o)
}

// PreviewBackup describes what Backup would do, without pausing writes or creating a file.
func PreviewBackup(ctx context.Context, opts Options, addr, dir string, o BackupOptions) (steps []string, err error) {
	return backup.PreviewBackup(ctx, opts, addr, dir, o)
}

// VerifyBackup checks the backup at path without contacting a cluster.
func VerifyBackup(ctx context.Context, opts Options, path string) (BackupInfo, error) {
	return backup.VerifyBackup(ctx, opts, path)
}

// LoadOptions relax the safeguards of a restore or an import.
type LoadOptions = backup.LoadOptions

// RestoreOptions allow a restore into a cluster that is not empty.
type RestoreOptions = backup.RestoreOptions

// Restored is the result of a restore.
type Restored = backup.Restored

// PlanRestore verifies the backup at path and plans to load it into the cluster of the node at addr.
func PlanRestore(ctx context.Context, opts Options, addr, path string, o RestoreOptions) (*Plan[Restored], error) {
	return exportPlan(backup.PlanRestore(ctx, opts, addr, path, o))
}

// Timeline describes a continuous archive.
type Timeline = backup.Timeline

// FlushTime describes a flush in a continuous archive.
type FlushTime = backup.FlushTime

// ListFlushes returns the flushes in the continuous archive at path, without verifying it.
func ListFlushes(ctx context.Context, opts Options, path string) ([]FlushTime, error) {
	return backup.ListFlushes(ctx, opts, path)
}
