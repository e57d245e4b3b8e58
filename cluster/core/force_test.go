package core

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// catchUp has the data side of x report all replicas as caught up, which it does by itself only in async mode.
func catchUp(x *tnode) { x.local.InSync, x.local.Caught = x.inSync.Tok, 1<<len(x.inSync.Members)-1 }

// withoutReplicaInSync returns six nodes. The replica of the first primary has restarted empty, and cannot replicate.
func withoutReplicaInSync(t *testing.T, strict bool) (n *net, primary, replica *tnode) {
	n = newNet(t, 0, 2*Second)
	n.cfg.Strict = strict
	for range 6 {
		n.addNode()
	}
	n.check = catchUp
	n.create(3, 1)
	n.check = func(x *tnode) { x.local.InSync, x.local.Caught = x.inSync.Tok, 0 }
	primary, replica = n.nodes[0], n.nodes[3]
	primary.local.Offset, primary.local.Keys, primary.local.Empty = 100, 1, false
	replica.kill()
	replica.unfed = true
	replica.start(false)
	n.run(3 * Second)
	require.False(t, primary.m.myRec().Has(replica.m.member()))
	return n, primary, replica
}

func TestHopelessForceStartsNoElection(t *testing.T) {
	for _, strict := range []bool{false, true} {
		n, primary, replica := withoutReplicaInSync(t, strict)
		before := n.sent[bus.KindVoteReq]
		replica.ok(Admin{Kind: AdminFailover, Mode: FailoverForce})
		for range 100 {
			n.run(100 * Millisecond)
			require.True(t, primary.serves(), "strict: %v", strict)
		}
		require.Equal(t, before, n.sent[bus.KindVoteReq], "strict: %v", strict)
	}
}

func TestHopelessForceDoesNotDelayTheReturningPrimary(t *testing.T) {
	n, primary, replica := withoutReplicaInSync(t, true)
	primary.crash()
	n.run(5 * Second)
	replica.ok(Admin{Kind: AdminFailover, Mode: FailoverForce})
	n.run(Second)
	require.Contains(t, strings.Join(n.events, "\n"), "CLUSTER FAILOVER FORCE is refused")
	primary.start(true)
	n.until(Second, "the primary serves", primary.serves)

	replica.unfed, n.check = false, catchUp
	n.until(Second, "the replica is in sync", func() bool { return primary.m.myRec().Has(replica.m.member()) })
	n.run(5 * Second)
	require.True(t, primary.serves(), "the refused attempt does not resume")
}

// A candidate requests votes although it cannot win, if it runs an earlier release or does not know of its removal from the set.
func TestVotersGiveAHopelessForceNoPriority(t *testing.T) {
	n, primary, replica := withoutReplicaInSync(t, true)
	var request func()
	request = func() {
		l := &replica.m.candidate
		l.abandonRound()
		l.startRound(replica.m.myRec(), bus.VoteForce)
		n.at(n.cfg.NodeTimeout/4, request)
	}
	request()
	for range 50 {
		n.run(100 * Millisecond)
		require.True(t, primary.serves(), "the voters renew the lease")
	}
	primary.crash()
	n.run(5 * Second)
	primary.start(true)
	n.until(2*Second, "the primary serves", primary.serves)
}

// The primary fails before it announces the record that adds the replica, which does not stand by itself.
func TestForceWinsByARecordThatOnlyTheVotersKnow(t *testing.T) {
	n, primary, replica := withoutReplicaInSync(t, true)
	replica.kill()
	replica.cfg.NoFailover, replica.unfed, n.check = true, false, catchUp
	replica.start(false)
	n.lag = map[bus.Kind]Mono{bus.KindAcceptAck: 100 * Millisecond}
	n.until(5*Second, "a voter has the record", func() bool { return n.nodes[1].m.voter.register(replica.m.shard()).Rec.Has(replica.m.member()) })
	primary.crash()
	n.run(5 * Second)
	require.False(t, replica.m.myRec().Has(replica.m.member()))
	require.False(t, replica.serves())

	replica.ok(Admin{Kind: AdminFailover, Mode: FailoverForce})
	n.until(Second, "promoted", replica.serves)
}

func TestForceDuringAFullSync(t *testing.T) {
	receives := func(l *Local) { l.FullSync = true }
	for name, tc := range map[string]struct {
		replica  func(*Local)
		primary  func(*tnode)
		promoted bool
	}{
		"receives it":              {replica: receives},
		"awaits it":                {replica: func(l *Local) { l.Handshaking = true }},
		"cannot connect":           {replica: func(*Local) {}, promoted: true},
		"the primary's disk hangs": {replica: receives, primary: func(x *tnode) { x.local.DiskWait = 10 * Second }, promoted: true},
		"the primary has died":     {replica: receives, primary: (*tnode).crash, promoted: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, 6, 2*Second)
			n.create(3, 1)
			n.run(4 * Second)
			primary, replica := n.nodes[0], n.nodes[3]
			replica.unfed = true
			tc.replica(&replica.local)
			n.run(200 * Millisecond)
			primary.local.Offset += 1000
			if tc.primary != nil {
				tc.primary(primary)
			}
			n.run(Second)
			replica.ok(Admin{Kind: AdminFailover, Mode: FailoverForce})
			n.run(10 * Second)
			require.Equal(t, tc.promoted, replica.serves(), n.dump())
			require.Equal(t, !tc.promoted, primary.serves(), n.dump())
		})
	}
}

func TestForceWaitsBetweenTwoAttemptsOfAFullSync(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		n := newNet(t, 6, 2*Second)
		n.create(3, 1)
		n.run(4 * Second)
		primary, replica := n.nodes[0], n.nodes[3]
		replica.unfed, replica.local.FullSync = true, !restarts
		if restarts { // the first attempt is still to come
			replica.kill()
			replica.start(true)
		}
		n.run(500 * Millisecond)
		primary.local.Offset += 1000
		replica.ok(Admin{Kind: AdminFailover, Mode: FailoverForce})
		replica.local.FullSync, replica.local.LinkUp = false, false
		n.run(Second)
		replica.local.FullSync = true
		n.run(10 * Second)
		require.True(t, primary.serves(), n.dump())
	}
}

func TestForceWaitsToHearThePrimaryAfterAStart(t *testing.T) {
	n := newNet(t, 6, 4*Second)
	n.create(3, 1)
	n.run(8 * Second)
	primary, replica := n.nodes[0], n.nodes[3]
	replica.unfed = true
	replica.kill()
	primary.local.Offset += 1000
	primary.stop()
	replica.start(true)
	n.run(200 * Millisecond)
	replica.ok(Admin{Kind: AdminFailover, Mode: FailoverForce})
	n.run(Second)
	primary.resume()
	replica.local.FullSync = true
	n.run(20 * Second)
	require.True(t, primary.serves(), n.dump())
}

func TestForceAfterAStartDoesNotWaitForAFailedPrimary(t *testing.T) {
	n := newNet(t, 6, 4*Second)
	n.create(3, 1)
	n.run(8 * Second)
	primary, replica := n.nodes[0], n.nodes[3]
	replica.kill()
	primary.crash()
	n.run(8 * Second)
	replica.start(false)
	n.run(200 * Millisecond)
	replica.ok(Admin{Kind: AdminFailover, Mode: FailoverForce})
	n.until(Second, "promoted", replica.serves)
}

func TestForceReplacesAPrimaryThatRejectsEachHandshake(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(4 * Second)
	replica := n.nodes[3]
	replica.unfed = true
	n.nodes[0].local.Offset += 1000 // so that no handover can succeed
	for attempt := range 6 {        // FORCE lasts for 3 T
		replica.local.Handshaking = true
		n.run(400 * Millisecond)
		replica.local.Handshaking = false
		n.run(600 * Millisecond)
		if attempt == 1 {
			replica.ok(Admin{Kind: AdminFailover, Mode: FailoverForce})
		}
	}
	require.True(t, replica.serves(), n.dump())
}
