package node

import (
	"context"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/server"
)

func (n *node) newStrict() *repl.Strict {
	if !n.strict {
		return nil
	}
	return &repl.Strict{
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
