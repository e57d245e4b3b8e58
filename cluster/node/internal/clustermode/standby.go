package clustermode

import (
	"cmp"
	"context"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/recovery/standby/applier"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/store/slot"
)

func (c *Mode) newStandby() *applier.Service {
	primary := &transferShard{agent: c.agent, shard: c.Shard, repl: c.Repl, commits: c.Commits}
	return applier.New(applier.Deps{
		Store: c.Store, View: c.agent.nextView.Load, Transit: c.ledger.Transit, Permits: c.shared.permits, Spawn: c.Spawn,
		Serving:    func() bool { return primary.Leading() && c.agent.leased() },
		Migrating:  func() bool { return c.transfers.Busy() },
		Regrouping: c.groups.Changing,
		Transacting: func() bool { // Uses waits for a step that has passed the gates and has no hold yet
			return c.crossShard.Uses(new(slot.SetOf(slot.Range{Last: slot.Count - 1}))) && c.disp.HasExclusiveHold()
		},
		Commit: func(ctx context.Context) bool { return primary.Commit(ctx, false) },
		Change: func(ctx context.Context, edit func(*shared.Draft) []byte) shared.Outcome {
			return c.shared.replica.Load().Change(ctx, edit)
		},
		Approval: c.shared.approval,
		Enforce: func(r standby.Role) {
			c.Shard.Step(shard.Standby(!r.Writable()))
			c.Log.Info("The cluster's role is now {cluster_role}", zap.String("cluster_role", string(cmp.Or(r.State, standby.Active))))
		},
	})
}
