package members

import (
	"context"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/slotplan"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/plural"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// planDrain plans to move all slots away from n and then remove it. The removal is planned afterwards, because a primary
// without slots and its replicas may join another shard by themselves.
func planDrain(ctx context.Context, opts session.Options, addr string, n *nodelist.Node, o MoveOptions) (*session.Plan[Removed], error) {
	drain, err := planMoves(ctx, opts, addr, o, func(c *session.Cluster) ([]manage.Transfers, error) {
		batches := planSlots(ctx, c, slotplan.Without(c.Nodes, n.ID))
		if len(batches) == 0 {
			return nil, session.Errorf("Move them with sextant cluster reshard.", "no other primary has slots, so none is chosen for those of %s", n.Addr())
		}
		return batches, checkRemovalCommands(ctx, c, n.ID)
	})
	if err != nil {
		return nil, err
	}
	plan := &session.Plan[Removed]{Session: drain.Session, Warnings: drain.Warnings, Steps: drain.Steps}
	plan.Stepf("%s (%s) leaves the cluster and is reset; its replicas follow other primaries", n.Addr(), n.ID)
	plan.Askf("Move %s away from %s, then remove and reset it?", plural.Count(n.Slots.Len(), "slot"), n.Addr())
	plan.Run = func(ctx context.Context) (Removed, error) {
		moved, err := drain.Apply(ctx)
		if err != nil {
			return Removed{}, err
		}
		removal, err := PlanDelNode(ctx, opts, addr, n.ID, DelOptions{})
		if err != nil {
			return Removed{}, err
		}
		removed, err := removal.Apply(ctx)
		removed.Drained = &moved
		return removed, err
	}
	return plan, nil
}
