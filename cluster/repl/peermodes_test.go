package repl

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// withModes gives a node that has not started a cluster identity and the modes of its peers. Its cron never runs, so it sends no
// periodic acknowledgement of progress.
func withModes(n *testNode, self Member, modes PeerModes) *testNode {
	n.e.deps.Self = func() Member { return self }
	n.e.deps.PeerModes = func() PeerModes { return modes }
	n.e.deps.Pulse = make(chan time.Time)
	n.e.samplePeerModes()
	return n
}

func TestStrictWritesDoNotWaitForTheTickOfAnAsyncReplica(t *testing.T) {
	const writes = 200 // at one acknowledgement per ackPeriod, these take more than a minute
	for name, c := range map[string]struct{ atPrimary, atReplica PeerModes }{
		"the primary asks":                 {atPrimary: PeerModes{AsyncReplica: true}},
		"the replica acknowledges unasked": {atReplica: PeerModes{StrictPrimary: true}},
	} {
		t.Run(name, func(t *testing.T) {
			member := Member{nodeID("b"), 1}
			p := withModes(freshNode(t, quiet), Member{nodeID("a"), 1}, c.atPrimary)
			p.e.deps.Strict = &Strict{}
			follow(t, withModes(freshNode(t, quiet), member, c.atReplica).start(), p.start().port)
			p.e.Require(Requirement{Token: 1, Members: []Member{member}})
			client, deadline := dial(t, p.addr()), withinAMinute(t)
			for range writes {
				client.do("INCR", "n")
				require.NoError(t, p.awaitReply(deadline))
			}
		})
	}
}

func TestPrimaryAsksOnlyForRepliesThatWaitForAnAsyncReplica(t *testing.T) {
	n := withModes(freshNode(t, quiet), Member{}, PeerModes{AsyncReplica: true})
	defer n.l.Close()
	e := n.e.asPrimary
	e.barrier()
	require.False(t, e.claimGetack(), "an async primary")

	e.commits.Lead(e.barrier)
	require.True(t, e.claimGetack())
	e.Stream.AppendControl(getackBytes)
	e.Stream.Need()
	require.False(t, e.claimGetack(), "the GETACK covers itself")
	e.Stream.AppendControl(pingBytes)
	require.False(t, e.claimGetack(), "no reply waits")

	e.Stream.Need()
	e.peers.asyncReplica.Store(false)
	require.False(t, e.claimGetack(), "all replicas are strict")
}
