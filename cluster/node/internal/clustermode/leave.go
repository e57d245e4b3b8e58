package clustermode

import (
	"context"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command/admin"
)

// agentTimeout is reached only if the cluster agent hangs, for example in fsync.
const agentTimeout = 10 * time.Second

// Leave hands this node's shard and vote over before a shutdown. The cluster machine bounds the wait.
func (c *Mode) Leave(ctx context.Context, o admin.ShutdownOptions) error {
	if !o.Now {
		bounded, cancel := context.WithTimeout(ctx, time.Duration(c.Config.Now().ShutdownTimeout)*time.Second)
		c.feed.AwaitDrained(bounded)
		c.feed.AwaitArchived(bounded)
		cancel()
	}
	v := c.agent.View()
	leave := c.Shard.Step(shard.Leave{
		Epoch: v.Rec.Epoch, OwnsSlots: OwnsSlots(v), Now: o.Now, Failover: o.Failover, Safe: o.Safe, Force: o.Force,
	}).Admin
	if leave == nil {
		return nil
	}
	var catchUp time.Duration
	if !o.Now {
		catchUp = time.Duration(c.Config.Now().ShutdownTimeout) * time.Second
	}
	leave.CatchUp = core.Mono(catchUp)
	done := make(chan struct{})
	if _, queued := c.agent.Do(*leave, func(core.AdminReply) { close(done) }); queued {
		select {
		case <-done:
		case <-c.Quit:
		case <-time.After(catchUp + agentTimeout):
		case <-ctx.Done():
			return host.ErrShutdownAborted
		}
	}
	left := shard.Left{OwnsSlots: OwnsSlots(c.agent.View())}
	if err := c.Shard.Step(left).Err; err != nil {
		return err
	}
	if left.OwnsSlots && leave.Handover {
		c.Log.Notice("No replica has taken over: this node's slots are unavailable until it restarts or is replaced.")
	}
	return nil
}

// OwnsSlots reports whether this node is the owner of any slot in v.
func OwnsSlots(v *topology.View) bool { return v.Nodes[v.Me].SlotCount > 0 }
