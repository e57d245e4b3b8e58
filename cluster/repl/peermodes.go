package repl

import "sync/atomic"

// This file keeps strict writes at one round trip in a shard whose nodes have different consistency modes. Each side has its own
// remedy, because the other may run release 0.11.0, in which an async replica acknowledges only once per tick unless it is asked.

// PeerModes describes the consistency modes of the other nodes in a shard.
type PeerModes struct {
	StrictPrimary bool // this node replicates a strict primary
	AsyncReplica  bool // a replica that has not failed is in async mode
}

// peerModes is the last sample of Deps.PeerModes. The engine's cron writes it, and any goroutine reads it.
type peerModes struct{ strictPrimary, asyncReplica atomic.Bool }

func (e *env) samplePeerModes() {
	if e.deps.PeerModes == nil {
		return
	}
	modes := e.deps.PeerModes()
	e.peers.strictPrimary.Store(modes.StrictPrimary)
	e.peers.asyncReplica.Store(modes.AsyncReplica)
}

// acksEachRead reports whether this replica acknowledges without being asked, because its primary's replies may wait for it.
func (e *env) acksEachRead() bool { return e.strict() || e.peers.strictPrimary.Load() }

// claimGetack reports whether the caller must append a GETACK, because a reply waits for an async replica and no earlier GETACK
// follows its write.
func (e *primarySide) claimGetack() bool {
	if !e.peers.asyncReplica.Load() || !e.commits.Holding() {
		return false
	}
	for {
		asked := e.askedUpTo.Load()
		if e.Stream.NeededOffset() <= asked {
			return false
		}
		// The GETACK covers its own bytes too. Otherwise a reply that waits for the end of the journal would need another one.
		if e.askedUpTo.CompareAndSwap(asked, e.Stream.Offset()+int64(len(getackBytes))) {
			return true
		}
	}
}
