package node

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/internal/membership/peers"
	"github.com/sextantdb/sextant/cluster/internal/shard/commit"
	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// newMover joins MIGRATE to the walk of a request, which does not exist yet.
func (n *Node) newMover(cluster *migrate.Cluster) *migrate.Mover {
	return migrate.New(migrate.Options{
		Hold:  func(db int, keys [][]byte) { n.disp.HoldKeys(db, keys) },
		LetGo: func(db int, keys [][]byte) { n.disp.LetKeysGo(db, keys) },
		Unit: func(db int, slots *slot.Set, f func(*command.Ctx)) bool {
			return n.units.Run(nowMs(), db, slots, f)
		},
		Primary:   func() bool { return n.shard.State().Term != 0 && !n.stopping() },
		Cluster:   cluster,
		Busy:      n.stall.LongWork,
		Clustered: n.cfg.Now().ClusterEnabled,
		Compress:  func() bool { return n.cfg.Now().RDBCompression },
		LocalAddr: func() string { return n.cfg.Now().BindSourceAddr },
		TLS:       n.peerTLS(peers.Migrate),
	})
}

// moverCluster returns what MIGRATE needs to survive a failover.
func (c *clusterMode) moverCluster() *migrate.Cluster {
	var deniedAtMs atomic.Int64 // when an ACL refusal was last logged
	return &migrate.Cluster{
		Ledger: c.ledger, View: c.agent.View, Strict: c.strict,
		Commit: func(ctx context.Context) bool {
			return c.commits.Wait(ctx, commit.Committed) == nil && c.agent.leased()
		},
		Denied: func(target string, refusal error) {
			if now, last := nowMs(), deniedAtMs.Load(); now-last > time.Minute.Milliseconds() && deniedAtMs.CompareAndSwap(last, now) {
				c.log.Warn("MIGRATE to {target} is not fully protected against failovers: \"{error}\". Allow WAIT and CLIENT SETNAME, LIST and KILL on the target.",
					zap.String("target", target), zap.String("error", refusal.Error()))
			}
		},
	}
}
