package clustermode

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/cluster/shard/commit"
)

// moverCluster returns what MIGRATE needs to survive a failover.
func (c *Mode) moverCluster() *migrate.Cluster {
	var deniedAt atomic.Pointer[time.Time] // when an ACL refusal was last logged
	return &migrate.Cluster{
		Ledger: c.ledger, View: c.agent.View,
		Commit: func(ctx context.Context) bool {
			return c.Commits.Wait(ctx, commit.Committed) == nil && c.agent.leased()
		},
		Denied: func(target string, refusal error) {
			if now, last := time.Now(), deniedAt.Load(); (last == nil || now.Sub(*last) > time.Minute) && deniedAt.CompareAndSwap(last, &now) {
				c.Log.Warn("MIGRATE to {target} is not fully protected against failovers: \"{error}\". Allow WAIT and CLIENT SETNAME, LIST and KILL on the target.",
					zap.String("target", target), zap.String("error", refusal.Error()))
			}
		},
	}
}
