package admin

import (
	"context"

	"github.com/sextantdb/sextant/cluster/tools/archiver"
)

// ArchiveOptions configure a continuous backup.
type ArchiveOptions = archiver.ArchiveOptions

// Archive keeps a continuous backup of the cluster at addr in dir, until ctx ends. Once it has reached both, it retries after any
// failure that may pass.
func Archive(ctx context.Context, opts Options, addr, dir string, o ArchiveOptions) error {
	return archiver.Archive(ctx, opts, addr, dir, o)
}

// PlanStopArchive plans to end the continuous backup of a cluster, whose nodes then no longer retain their writes for it.
// The result says whether it had one.
func PlanStopArchive(ctx context.Context, opts Options, addr string) (*Plan[bool], error) {
	return exportPlan(archiver.PlanStopArchive(ctx, opts, addr))
}
