package node

import (
	"context"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/internal/shard"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command/admin"
)

// agentTimeout is reached only if the cluster agent hangs, for example in fsync.
const agentTimeout = 10 * time.Second

// farewellLinger lets the bus send the node's last row before the links close.
const farewellLinger = 50 * time.Millisecond

// leave hands this node's shard and vote over before a shutdown. The cluster machine bounds the wait.
func (c *clusterMode) leave(ctx context.Context, o admin.ShutdownOptions) error {
	if !o.Now {
		bounded, cancel := context.WithTimeout(ctx, time.Duration(c.cfg.Now().ShutdownTimeout)*time.Second)
		c.feed.AwaitDrained(bounded)
		c.feed.AwaitArchived(bounded)
		cancel()
	}
	v := c.agent.View()
	leave := c.shard.step(shard.Leave{
		Epoch: v.Rec.Epoch, OwnsSlots: ownsSlots(v), Now: o.Now, Failover: o.Failover, Safe: o.Safe, Force: o.Force,
	}).Admin
	if leave == nil {
		return nil
	}
	var catchUp time.Duration
	if !o.Now {
		catchUp = time.Duration(c.cfg.Now().ShutdownTimeout) * time.Second
	}
	leave.CatchUp = core.Mono(catchUp)
	done := make(chan struct{})
	if _, queued := c.agent.Do(*leave, func(core.AdminReply) { close(done) }); queued {
		select {
		case <-done:
		case <-c.quit:
		case <-time.After(catchUp + agentTimeout):
		case <-ctx.Done():
			return errShutdownAborted
		}
	}
	left := shard.Left{OwnsSlots: ownsSlots(c.agent.View())}
	if err := c.shard.step(left).Err; err != nil {
		return err
	}
	if left.OwnsSlots && leave.Handover {
		c.log.Notice("No replica has taken over: this node's slots are unavailable until it restarts or is replaced.")
	}
	return nil
}

func ownsSlots(v *topology.View) bool { return v.Nodes[v.Me].SlotCount > 0 }

// finishLeaving runs when the shutdown can no longer fail and writes have ended.
func (n *Node) finishLeaving(final bus.Position, saved bool) {
	_, offset, marker := n.repl.Stream.Position()
	if n.aof.Waiting() {
		offset = 0 // the files hold earlier data, which must not rank at this offset
	}
	e := n.shard.step(shard.Stopped{Changes: n.store.Stats().Changes, Offset: marker.Limit(offset), Final: final, Saved: saved})
	n.departure.Store(e.Record)
	if e.Admin != nil {
		_ = n.mode.submit(*e.Admin) // the node stops in any case
		time.Sleep(farewellLinger)  // the bus does not report when a message has been written
	}
}

// cancelShutdown resumes service after a shutdown has failed or was aborted. A node that cannot serve again keeps leaving, so that
// it is not elected.
func (n *Node) cancelShutdown() {
	if n.shard.partial() {
		return
	}
	if stay := n.shard.step(shard.Stay{}).Admin; stay != nil {
		_ = n.mode.submit(*stay) // fails only if the agent hangs
	}
}
