package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// pausedForALateReplica returns a strict primary that has paused writes for a handover, and has proposed to remove its successor from
// the in-sync set. That happens if the successor delays the writes that were running.
func pausedForALateReplica(t *testing.T, acceptLag Mono) (n *net, primary, replica *tnode) {
	n = newNet(t, 0, 2*Second)
	n.cfg.Strict = true
	for range 6 {
		n.addNode()
	}
	n.check = catchUp
	n.create(3, 1)
	n.run(Second)
	primary, replica = n.nodes[0], n.nodes[3]
	primary.local.Offset, replica.behind = 100, 50
	replica.ok(Admin{Kind: AdminFailover})
	n.until(Second, "paused", func() bool { return replica.m.departure.hand.at(handReplica, bus.HandoverBarrier) })

	n.lag = map[bus.Kind]Mono{bus.KindAcceptAck: acceptLag}
	n.check = func(x *tnode) {
		x.local.InSync, x.local.Caught, x.local.Late = x.inSync.Tok, 0, uint64(b2i(x == primary))
	}
	n.until(Second, "the removal is proposed", func() bool { return primary.inSync.Sure == 0 })
	n.check = func(x *tnode) { x.local.InSync, x.local.Caught, x.local.Late = x.inSync.Tok, 0, 0 }
	return n, primary, replica
}

func TestPrimaryKeepsItsLeaseUntilItsSuccessorHasRejoined(t *testing.T) {
	for name, acceptLag := range map[string]Mono{"removal chosen": 0, "removal pending": 300 * Millisecond} {
		t.Run(name, func(t *testing.T) {
			n, primary, replica := pausedForALateReplica(t, acceptLag)
			n.run(50 * Millisecond)
			replica.behind = 0
			n.run(Second)
			require.True(t, primary.m.lease.held, "the primary serves reads")

			n.lag, n.check = nil, catchUp
			n.until(Second, "promoted", replica.serves)
		})
	}
}

// A primary of an earlier release gives up its lease for a successor that has left the in-sync set.
func TestPrimaryResumesAtOnceIfItsSuccessorCannotWin(t *testing.T) {
	n, primary, replica := pausedForALateReplica(t, 0)
	n.run(50 * Millisecond)
	replica.behind = 0
	n.until(Second, "ready", func() bool { return replica.m.departure.hand.step == bus.HandoverReady })
	primary.m.departure.hand.step = bus.HandoverGo
	primary.m.lease.releaseLease()
	n.until(Second, "the primary serves", func() bool { return !primary.m.departure.hand.running() && primary.serves() })
}

func TestRepeatedFailoverLeavesTheElectionRunning(t *testing.T) {
	n := newNet(t, 6, 15*Second)
	n.create(3, 1)
	n.run(Second)
	replica := n.nodes[3]
	n.lag = map[bus.Kind]Mono{bus.KindVoteAck: 100 * Millisecond}
	replica.ok(Admin{Kind: AdminFailover})
	n.until(Second, "the election", func() bool { return replica.m.candidate.election.phase == voting })
	replica.ok(Admin{Kind: AdminFailover})
	n.until(Second, "promoted", replica.serves)
}

func TestRepeatedFailoverDoesNotProlongThePause(t *testing.T) {
	for _, step := range []bus.HandoverStep{bus.HandoverAsk, bus.HandoverReady} {
		n := newNet(t, 6, 15*Second)
		n.create(3, 1)
		n.run(Second)
		replica := n.nodes[3]
		n.lag = map[bus.Kind]Mono{bus.KindHandover: 50 * Millisecond}
		replica.ok(Admin{Kind: AdminFailover})
		n.until(Second, "the step", func() bool { return replica.m.departure.hand.step == step })
		replica.ok(Admin{Kind: AdminFailover})
		n.until(400*Millisecond, "promoted", replica.serves)
	}
}

func TestRepeatedFailoverOutlastsTheFirstAttempt(t *testing.T) {
	n, _, replica := pausedForALateReplica(t, 0)
	replica.behind = 0
	n.run(handoverWindow - Second)
	replica.ok(Admin{Kind: AdminFailover})
	n.run(2 * Second)
	n.check = catchUp
	n.until(2*Second, "promoted", replica.serves)
}

// The voter has missed the successor's record, but has granted it a lease. A CLUSTER BUMPEPOCH can outlast its node's term.
func TestFormerPrimaryWaitsForItsSuccessorsLease(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(Second)
	former, successor, v := n.nodes[0], n.nodes[3], &n.nodes[1].m.voter
	old := *former.m.myRec()
	successor.ok(Admin{Kind: AdminFailover})
	n.until(Second, "promoted", successor.serves)
	n.run(Second)

	r := v.register(old.Shard)
	r.Rec = old
	no := v.judgeVote(v.members.find(former.id), r, &bus.VoteReq{Shard: old.Shard, Epoch: r.Promised + 1, Cand: old.Primary, Reason: bus.VoteBump})
	require.NotNil(t, no)
	require.Equal(t, leaseRuns, no.why)
}
