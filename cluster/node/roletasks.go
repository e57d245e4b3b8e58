package node

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/internal/commit"
	"github.com/sextantdb/sextant/cluster/internal/shard"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/resp"
)

// runRoleWorker is the shard controller's worker after Start.
func (n *Node) runRoleWorker() {
	for {
		select {
		case <-n.shard.wake:
			n.performTasks()
		case <-n.quit:
			return
		}
	}
}

// performTasks returns when the controller has no task left.
func (n *Node) performTasks() {
	for n.perform(n.shard.step(shard.Next{}).Task) {
	}
	if n.agent != nil {
		n.agent.Poke()
	}
}

// perform reports whether there was a task. See shard.TaskKind.
func (n *Node) perform(t shard.Task) bool {
	switch t.Kind {
	case shard.TaskNone:
		return false
	case shard.TaskStart:
		if of := n.cfg.Now().ReplicaOf; of.Host != "" {
			n.repl.Follow(of.Host, of.Port, nil)
		}
		n.exclusive(func() {}) // reports the mode in which the load has left the journal
		n.repl.Start()
	case shard.TaskPromote:
		if n.repl.Flushed() {
			n.files.Keep("hold the copy that an unfinished full sync dropped from memory")
		}
		n.repl.Promote(nil)
	case shard.TaskFollow:
		n.follow(t.Role)
	case shard.TaskMark:
		n.markers.append(t.Marker, t.Save)
	case shard.TaskFlush:
		n.repl.DiscardPosition()
		n.empty()
		n.migration.clear()
		n.repl.ChangeID()
	case shard.TaskFlushFiles:
		n.emptyFiles()
	case shard.TaskEndRestore:
		if err := n.files.DropDeparture(); err != nil {
			n.log.Warn("{error}", zap.Error(err))
		}
	case shard.TaskDrain:
		if n.crossShard != nil {
			n.crossShard.AwaitCommits() // before the feed stops asking for acknowledgements
		}
		n.awaitHeldReplies()
		n.repl.PauseFeed(true)
		n.disp.Fence(nowMs())
	case shard.TaskResume:
		n.transfers.WriteMarks()
		n.repl.PauseFeed(false)
	case shard.TaskFailReplies:
		n.failWaitingReplies("this node was demoted")
		n.commits.EndHold()
	case shard.TaskFailWrites:
		n.disp.Fence(nowMs())
		n.failWaitingReplies("too few replicas were in sync")
		n.commits.Excuse(t.Shortage)
	default:
		panic(fmt.Sprintf("node: unknown role task %d", t.Kind))
	}
	return true
}

// follow replicates the primary in r. It accepts any incarnation until the cluster machine knows one.
func (n *Node) follow(r core.RoleChange) {
	var member repl.Member
	if r.PrimaryInc != 0 {
		member = repl.Member{Node: r.Primary.String(), Incarnation: r.PrimaryInc}
	}
	n.repl.Expect(member)
	port := r.Port
	if n.cfg.Now().TLSReplication {
		port = r.TLSPort
	}
	n.repl.Follow(r.IP, int(port), nil)
}

// awaitHeldReplies lets the writes before a handover commit, because the demotion fails the replies that are still held. It leaves
// half of the handover's time for the election.
func (n *Node) awaitHeldReplies() {
	if !n.commits.Holding() {
		return
	}
	n.disp.Fence(nowMs())
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(n.cfg.Now().ClusterManualFailoverTimeout)*time.Millisecond/2)
	defer cancel()
	go func() {
		select {
		case <-n.quit:
			cancel()
		case <-ctx.Done():
		}
	}()
	_ = n.commits.Wait(ctx, commit.Committed) // failWaitingReplies reports what is left
}

func (n *Node) failWaitingReplies(reason string) {
	if replies := n.srv.Doubt(resp.ErrInDoubt, n.quit); replies > 0 {
		n.strict.inDoubt.Add(replies)
		n.log.Warn("{replies} replies were in doubt when {reason}. The clients received an error; their writes may or may not have been committed.",
			zap.Int64("replies", replies), zap.String("reason", reason))
	}
}
