package node

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/server"
)

var errStrictNeedsCluster = errors.New("cluster-consistency strict needs cluster-enabled yes: only a cluster can fence a former primary")

// switchConsistency passes a new cluster-consistency to the data side. The cluster machine receives it afterwards.
func switchConsistency(n *node, v *config.Values) error {
	strict := host.IsStrict(v)
	switch {
	case strict == n.shard.State().Strict: // the rollback of a refused switch
		return nil
	case !v.ClusterEnabled:
		return errStrictNeedsCluster
	case !strict && v.AppendFsync == config.FsyncAlways: // an async replica acknowledges writes before it has synced them
		if err := n.files.DropProof(); err != nil {
			return err
		}
	}
	n.commitFollows(v)
	n.shard.Step(shard.Strict(strict))
	n.repl.ModeChanged()
	n.goes(n.files.MarkAlways)
	n.log.Warn("The consistency mode is now {mode}.", zap.Stringer("mode", v.ClusterConsistency))
	return nil
}

func (n *node) newStrict() *repl.Strict {
	if !n.cfg.Now().ClusterEnabled {
		return nil
	}
	return &repl.Strict{
		On:       func() bool { return n.shard.State().Strict },
		Discard:  func() error { return n.mode.Submit(core.Admin{Kind: core.AdminDiscard}) },
		Replaced: n.files.DropProof,
		Durable:  func() bool { return n.commits.Fsync() },
	}
}

var holdPolicies = [...]server.HoldPolicy{
	shard.AwaitCommit: server.AwaitRelease, shard.FailAll: server.FailHeld, shard.FailWrites: server.FailHeldWrites,
}

// awaitCommitOfRead waits until a read that runs outside the dispatcher may reveal all writes so far. Like a held reply, it stops
// waiting when the lease expires.
func (n *node) awaitCommitOfRead(ctx context.Context) error {
	if n.commits.Reached(commit.Committed) {
		return nil
	}
	uncommitted := func() shard.Uncommitted { return n.shard.State().Admission.Uncommitted }
	leased, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		n.changed.Await(leased.Done(), func() bool { return uncommitted() != shard.AwaitCommit })
		cancel()
	}()
	switch err := n.commits.Wait(leased, commit.Committed); {
	case err == nil || leased.Err() == nil || ctx.Err() != nil:
		return err
	case uncommitted() == shard.FailWrites:
		return nil
	}
	return resp.ErrReadInDoubt
}
