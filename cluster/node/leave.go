package node

import (
	"context"
	"errors"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/resp/command/admin"
)

// leaveTimeout is reached only if the cluster agent hangs, for example in fsync.
const leaveTimeout = 10 * time.Second

// farewellLinger lets the bus send the node's last row before the links close.
const farewellLinger = 50 * time.Millisecond

var errUnsafeShutdown = errors.New("Refusing a SAFE shutdown: this primary owns slots and no replica has taken them over.")

// leaveCluster hands this node's shard and vote over before a shutdown. The cluster machine bounds
// the wait. It returns the epoch in which the node led beforehand, or 0.
func (n *Node) leaveCluster(ctx context.Context, o admin.ShutdownOptions) (led uint64, err error) {
	if n.agent == nil || !n.started.Load() {
		return 0, nil
	}
	ownsSlots := func() bool { v := n.agent.View(); return v.Nodes[v.Me].SlotCount > 0 }
	if ownsSlots() {
		led = n.agent.View().Rec.Epoch
	}
	done := make(chan struct{})
	leave := core.Admin{Kind: core.AdminLeave, Handover: !o.Now || o.Failover}
	if _, queued := n.agent.Do(leave, func(core.AdminReply) { close(done) }); queued {
		select {
		case <-done:
		case <-n.quit:
		case <-time.After(leaveTimeout):
		case <-ctx.Done():
			return 0, errShutdownAborted
		}
	}
	if ownsSlots() && o.Safe && !o.Force {
		return 0, errUnsafeShutdown
	}
	if ownsSlots() && leave.Handover {
		n.log.Notice("No replica has taken over: this node's slots are unavailable until it restarts or is replaced.")
	}
	return led, nil
}

// finishLeaving runs when the shutdown can no longer fail and writes have ended.
func (n *Node) finishLeaving(led uint64) {
	if n.agent == nil || n.loading() || n.restore.from.Load() != 0 {
		return
	}
	r := &shutdownRecord{Led: led, Unchanged: n.unchangedAfter(), Offset: n.repl.Stream.Offset()}
	n.restore.atExit.Store(r)
	if r.Unchanged != 0 {
		n.agent.DoWait(core.Admin{Kind: core.AdminStopped, Epoch: int64(r.Unchanged)}, leaveTimeout)
		time.Sleep(farewellLinger)
	}
}

// stayInCluster reverses leaveCluster after a shutdown has failed or was aborted.
func (n *Node) stayInCluster() {
	if n.agent != nil {
		n.agent.DoWait(core.Admin{Kind: core.AdminStay}, leaveTimeout)
	}
}
