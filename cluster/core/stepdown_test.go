package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// The simulator has the departures that need a hung disk or clients.

func TestPrimaryInItsFinalSaveYieldsOnlyToAFitReplicaWithItsLastWrite(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(n *net, replica *tnode)
		yields bool
	}{
		"fit":           {func(*net, *tnode) {}, true},
		"lacks a write": {func(_ *net, x *tnode) { x.behind = 1 }, false},
		"is in another history": {func(n *net, x *tnode) {
			x.behind = 1
			n.at(2*Second, func() { x.unfed, x.local.ReplID, x.local.Offset = true, bus.ReplID{9}, 1000 })
		}, false},
		"has a full disk":       {func(_ *net, x *tnode) { x.local.CannotPersist = true }, false},
		"has a stalled disk":    {func(_ *net, x *tnode) { x.local.DiskWait = 10 * Second }, false},
		"is stopping":           {func(_ *net, x *tnode) { x.leave() }, false},
		"loses its link later":  {func(n *net, x *tnode) { n.at(2*Second, func() { x.unfed = true }) }, true},
		"has no working quorum": {func(n *net, _ *tnode) { n.nodes[1].local.DiskWait, n.nodes[2].local.DiskWait = 10*Second, 10*Second }, false},
	} {
		t.Run(name, func(t *testing.T) {
			n, primary, replica := sixWithData(t)
			tc.change(n, replica)
			n.run(Second)
			primary.ok(Admin{Kind: AdminLeave})
			n.run(5 * Second)
			require.Equal(t, tc.yields, replica.serves(), n.dump())
			require.Equal(t, !tc.yields, primary.serves(), n.dump())
		})
	}
}

func TestChangeOfTheInSyncSetRenewsNoYieldedLease(t *testing.T) {
	n := newNet(t, 9, 2*Second)
	n.create(3, 2)
	n.run(2 * Second)
	primary := n.nodes[0]
	primary.ok(Admin{Kind: AdminLeave})
	n.until(Second, "yielded", primary.m.departure.pause.yielded)
	n.run(500 * Millisecond)
	expiry, seq := primary.m.lease.expires, primary.m.myRec().Seq
	n.nodes[1].ok(Admin{Kind: AdminForget, Node: n.nodes[6].id.String()})
	n.until(500*Millisecond, "the set has changed", func() bool { return primary.m.myRec().Seq > seq })
	require.Equal(t, expiry, primary.m.lease.expires)
}

func TestStopAcceptsWritesWhileItWaitsForAFullSync(t *testing.T) {
	n, primary, replica := sixWithData(t)
	replica.behind = 1
	primary.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminLeave, Handover: true, CatchUp: 10 * Second}})
	n.until(Second, "paused", func() bool { return primary.pause != 0 })
	replica.unfed, replica.local.Loading = true, true
	n.run(500 * Millisecond)
	replica.ok(Admin{Kind: AdminFailover, Mode: FailoverAbort})
	n.until(Second, "resumed", func() bool { return primary.pause == 0 })
	n.run(5 * Second)
	require.Zero(t, primary.pause)
}

func TestYieldedPrimaryStaysPausedUntilItHasASuccessor(t *testing.T) {
	n, primary, replica := sixWithData(t)
	primary.ok(Admin{Kind: AdminLeave})
	n.until(Second, "yielded", primary.m.departure.pause.yielded)
	refusal := primary.admin(Admin{Kind: AdminSetSlotMigrating, Slot: 1, Node: n.nodes[1].id.String()}).Err
	require.Contains(t, refusal, "TRYAGAIN", "the paused stream could not carry the mark")
	n.until(3*Second, "resumed", func() bool { return primary.pause == 0 })
	require.True(t, replica.serves())
	require.False(t, primary.serves())
	require.Equal(t, []bus.NodeID{primary.id}, replica.m.myRec().Keepers, "the successor's files may be older")
}

func TestReleasedLeaseEndsBeforeTheVotersLearnOfIt(t *testing.T) {
	n, primary, _ := sixWithData(t)
	primary.ok(Admin{Kind: AdminLeave})
	lastRenewal := primary.m.now
	n.until(2*Second, "released", func() bool { return primary.m.departure.pause.released })
	m := primary.m
	require.LessOrEqual(t, m.lease.deadline(), m.now)
	for i := range m.voters { // late answers
		m.lease.countLeaseAck(i, lastRenewal, m.t())
	}
	m.lease.extendLease()
	require.LessOrEqual(t, m.lease.deadline(), m.now)
}

// Such a replica would wait T/2 before it stands, and reads would fail meanwhile.
func TestPrimaryKeepsItsLeaseUntilItExpiresBesideAnOlderReplica(t *testing.T) {
	n, primary, replica := sixWithData(t)
	replica.m.follow(func(r *bus.Row) { r.Flags &^= bus.RowFeatures6 })
	n.run(Second)
	primary.ok(Admin{Kind: AdminLeave})
	n.run(quickSave + 200*Millisecond)
	require.True(t, primary.m.lease.held)
	n.until(3*Second, "the election", replica.serves)
}

// The replica has the last write of an earlier pause, but the running writes of this one have not ended.
func TestPrimaryYieldsOnlyAfterItsWritesHaveDrained(t *testing.T) {
	n, primary, _ := sixWithData(t)
	primary.ok(Admin{Kind: AdminLeave})
	n.until(Second, "yielded", primary.m.departure.pause.yielded)
	primary.ok(Admin{Kind: AdminStay})
	n.run(Second)
	n.check = func(*tnode) { primary.pause = 0 }
	primary.ok(Admin{Kind: AdminLeave})
	n.run(5 * Second)
	require.True(t, primary.serves())
}

// The driver holds the effects that follow a pending save, such as a vote.
func TestFailedSaveLeavesOnePending(t *testing.T) {
	n, primary, _ := sixWithData(t)
	require.NotNil(t, primary.m.Step(n.now, Input{Kind: InSaveFailed, WallMs: primary.wall()}).Save)
}

func TestWhenAPendingSaveCountsAsHung(t *testing.T) {
	const timeout = 16 * Second
	for _, tc := range []struct {
		age, aofDelay  Mono
		stopping, hung bool
	}{
		{age: 5*timeout - 1, aofDelay: timeout},
		{age: 5 * timeout, hung: true},
		{age: timeout/4 - 1, stopping: true},
		{age: timeout / 4, stopping: true, hung: true},
		{aofDelay: Second, stopping: true},
		{age: Second, aofDelay: Second, stopping: true, hung: true},
	} {
		require.Equal(t, tc.hung, rules{}.saveHangs(tc.age, tc.aofDelay, timeout, tc.stopping), "%+v", tc)
	}
}

// A background sync can fail while no save is pending. Later messages could then rely on state that is lost.
func TestFailedSaveHoldsBackLaterEffects(t *testing.T) {
	n, _, replica := sixWithData(t)
	save := replica.m.Step(n.now, Input{Kind: InSaveFailed}).Save
	require.NotNil(t, save)
	require.False(t, replica.m.Leaving(), "a replica exits at once")
}
