package clustermode

import (
	"context"
	"encoding/json"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/recovery/feedserver"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/store/slot"
)

func (c *Mode) newFeed() *feedserver.Service {
	return feedserver.New(feedserver.Deps{
		Store: c.Store, Journal: c.Repl.Stream, Commits: c.Commits, Read: c.Repl.ReadFull, Transit: c.ledger.Transit,
		Prepared: c.crossShard.HasIntents, Leased: c.agent.leased, Permits: c.shared.permits, Spawn: c.Spawn,
		Leading: func() bool { return c.Shard.State().Leading },
		Groups: func() (*slot.Groups, uint64) {
			var state keygroup.State
			if json.Unmarshal(c.groups.Snapshot(), &state) != nil || state.Cluster != c.agent.nextView.Load().Cluster.String() {
				return state.Groups, 0 // there are none, or they came with the files of another cluster
			}
			return state.Groups, state.Seq
		},
		Change: func(ctx context.Context, edit func(*shared.Draft) []byte) shared.Outcome {
			return c.shared.replica.Load().Change(ctx, edit)
		},
		Approval: c.shared.approval,
		Overflowed: func(cause error) {
			c.Log.Warn("Dropping journal that is not archived yet, so the archive may need a new base: {error}", zap.Error(cause))
		},
	})
}
