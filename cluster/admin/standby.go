package admin

import (
	"context"

	"github.com/sextantdb/sextant/cluster/tools/standbyctl"
)

const (
	// DefaultSwitchoverPause is the default of PromoteOptions.MaxPause.
	DefaultSwitchoverPause = standbyctl.DefaultSwitchoverPause
)

// PromoteOptions say how a standby becomes the active cluster.
type PromoteOptions = standbyctl.PromoteOptions

// Promotion is the result of a promotion.
type Promotion = standbyctl.Promotion

// PlanPromote plans to make the cluster at addr the active cluster of the archive at dir. It continues an interrupted promotion.
func PlanPromote(ctx context.Context, opts Options, addr, dir string, o PromoteOptions) (*Plan[Promotion], error) {
	return exportPlan(standbyctl.PlanPromote(ctx, opts, addr, dir, o))
}

// PlanFollow plans to make the cluster at addr a standby of the archive at dir. The plan runs until its context ends, and waits
// while the cluster is the active one. event gets lines for the operator.
func PlanFollow(ctx context.Context, opts Options, addr, dir string, o RestoreOptions, event func(string)) (*Plan[struct{}], error) {
	return exportPlan(standbyctl.PlanFollow(ctx, opts, addr, dir, o, event))
}
