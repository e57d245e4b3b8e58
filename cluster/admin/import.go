package admin

import (
	"context"

	"github.com/sextantdb/sextant/cluster/tools/importer"
)

const (
	// DefaultCutoverPause and DefaultHold are the defaults of ImportOptions.MaxPause and Hold.
	DefaultCutoverPause = importer.DefaultCutoverPause
	DefaultHold         = importer.DefaultHold
	// DefaultMaxRecheck and DefaultMaxAltered are the defaults of ImportOptions.MaxRecheck and MaxAltered.
	DefaultMaxRecheck = importer.DefaultMaxRecheck
	DefaultMaxAltered = importer.DefaultMaxAltered
)

// ImportOptions describe a live import.
type ImportOptions = importer.ImportOptions

// ImportStatus is an event or a progress report.
type ImportStatus = importer.ImportStatus

// ShardStatus is the progress of one source shard.
type ShardStatus = importer.ShardStatus

// Imported is the result of an import.
type Imported = importer.Imported

// PlanImport plans to copy the Redis or Valkey server at from, or its whole cluster, into the cluster of the node at addr, and to
// follow its writes. Apply returns after the cutover.
func PlanImport(ctx context.Context, opts Options, addr, from string, o ImportOptions) (*Plan[Imported], error) {
	return exportPlan(importer.PlanImport(ctx, opts, addr, from, o))
}
