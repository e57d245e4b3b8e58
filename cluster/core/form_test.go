package core

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// unformed builds primaries with one replica each, by hand and with the forming switched off.
func unformed(t *testing.T, primaries int, timeout Mono) *net {
	n := newNet(t, 0, timeout)
	n.cfg.AutoVoters = false
	for range 2 * primaries {
		n.addNode()
	}
	for i := range primaries {
		n.nodes[i].ok(Admin{Kind: AdminAddSlots, Slots: slotsOf(i*slot.Count/primaries, (i+1)*slot.Count/primaries-1)})
	}
	for i := range n.nodes {
		n.nodes[i].ok(Admin{Kind: AdminSetConfigEpoch, Epoch: int64(i + 1)})
	}
	for _, x := range n.nodes[1:] {
		x.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
	}
	n.until(20*Second, "one view after MEET", func() bool { return n.agree(2*primaries, 2*primaries) })
	for i := range primaries {
		n.nodes[primaries+i].ok(Admin{Kind: AdminReplicate, Node: n.nodes[i].id.String()})
	}
	n.until(20*Second, "synced", func() bool {
		for _, x := range n.nodes[primaries:] {
			if !x.local.Synced || !x.local.LinkUp {
				return false
			}
		}
		return true
	})
	n.run(timeout) // positions are told by pings
	return n
}

// form lets the nodes make voters.
func (n *net) form() {
	for _, x := range n.nodes {
		x.cfg.AutoVoters = true
		cfg := x.cfg
		x.step(Input{Kind: InReconfig, Config: &cfg})
	}
}

// A primary that dies just after the cluster is up must not prevent the first voter set.
func TestOwnerThatDiesBeforeThereAreVoters(t *testing.T) {
	for dead := range 3 {
		n := unformed(t, 3, 2*Second)
		n.nodes[dead].kill()
		n.form()
		s := slot.Slot(dead * slot.Count / 3)
		took := n.until(10*Second, "its replica leads", func() bool { x := n.server(s); return x != nil && x.i == dead+3 })
		assert.Greater(t, took, 3*Second, "not before the old one has certainly stopped serving")
		n.nodes[dead].start(false)
		n.until(10*Second, "it follows", func() bool { x := n.nodes[dead]; return x.m.isReplica() && x.m.myPrimary() == n.nodes[dead+3].id })
		n.until(20*Second, "whole", func() bool { return n.healthy(1) })
	}
}

// Cut off instead of dead: it stops serving before the others go on without it, and a majority
// of the owners is needed.
func TestOwnerThatIsCutOffBeforeThereAreVoters(t *testing.T) {
	n := unformed(t, 3, 2*Second)
	n.form()
	for _, x := range n.nodes {
		x.m.form.since = 0
	}
	n.isolate(0, true)
	both := false
	n.check = func(*tnode) {
		old, heir := n.nodes[0], n.nodes[3]
		both = both || old.serves() && heir.serves() && heir.view.Nodes[heir.view.Me].Owns(0)
	}
	n.until(10*Second, "its replica leads", func() bool { x := n.nodes[3]; return x.serves() })
	assert.False(t, both, "two serve slot 0")
	n.isolate(0, false)
	n.until(20*Second, "whole", func() bool { return n.healthy(1) })

	n = unformed(t, 3, 2*Second)
	n.nodes[0].kill()
	n.nodes[1].kill()
	n.form()
	n.run(20 * Second)
	assert.Zero(t, n.nodes[2].m.voterVer, "one owner of three founds nothing")
	assert.False(t, n.nodes[2].serves())
}

// A process that was stopped before there were voters finds its right to serve run out.
func TestStoppedBeforeThereAreVoters(t *testing.T) {
	n := unformed(t, 3, 2*Second)
	require.True(t, n.nodes[0].serves())
	assert.Less(t, n.nodes[0].lease, n.now+2*Second+1)
	n.nodes[0].stop()
	n.run(3 * Second)
	assert.LessOrEqual(t, n.nodes[0].lease, n.now)
}

// It serves nothing either when it goes on after the others have founded a voter set without it and its
// replica leads: what it finds in its sockets is old, and whoever has no part in the founding has
// nothing left of its right to serve. (Found by the simulator, TestFormation seed 58.)
func TestStoppedWhileTheOthersFormed(t *testing.T) {
	n := unformed(t, 3, 2*Second)
	old, heir := n.nodes[0], n.nodes[3]
	old.stop()
	n.form()
	n.check = func(*tnode) {
		require.False(t, old.serves() && heir.serves(), "two serve slot 0: %s", n.dump())
	}
	n.until(20*Second, "its replica leads", heir.serves)
	old.resume()
	n.until(20*Second, "it follows", func() bool { return old.m.isReplica() && n.healthy(1) })
}

// Nor does one that hears the others and is not heard by them.
func TestUnheardWhileTheOthersFormed(t *testing.T) {
	for dead := range 3 {
		n := unformed(t, 3, 2*Second)
		old, heir := n.nodes[dead], n.nodes[dead+3]
		for i := range n.nodes {
			n.cut[[2]int{dead, i}] = true
		}
		n.form()
		n.check = func(*tnode) {
			require.False(t, old.serves() && heir.serves(), "two serve: %s", n.dump())
		}
		n.until(20*Second, "its replica leads", heir.serves)
		clear(n.cut)
		n.until(20*Second, "it follows", func() bool { return old.m.isReplica() && n.healthy(1) })
	}
}

// A slot owner on which a formed cluster counts, though it never heard so much as the cluster's id, need
// not be met again: shown the map, it finds its slots in it. (Found by the simulator, TestFormation seed 52.)
func TestOwnerThatIsCountedOnJoins(t *testing.T) {
	n := unformed(t, 3, 2*Second)
	x := n.nodes[2]
	n.isolate(2, true)
	x.m.cluster++ // it has met the others, and the answer with the surviving id was lost
	n.form()
	n.until(20*Second, "its replica leads", n.nodes[5].serves)
	n.isolate(2, false)
	n.until(20*Second, "it follows", func() bool { return x.m.cluster == n.nodes[0].m.cluster && x.m.isReplica() && n.healthy(1) })

	// One that claims other slots than the map gives to its shard belongs to nobody's cluster but its own.
	n = unformed(t, 3, 2*Second)
	x = n.nodes[2]
	n.isolate(2, true)
	x.m.cluster++
	n.form()
	n.until(20*Second, "its replica leads", n.nodes[5].serves)
	x.m.changed(func(r *bus.Row) { r.Slots = []uint16{0, 5} })
	n.isolate(2, false)
	n.run(10 * Second)
	assert.Zero(t, x.m.voterVer)
}

// A founder that dies in the middle of its attempt, and is no founder when it comes back, releases itself and
// whoever agreed with it. (Found by the simulator, TestFormation seed 2020.)
func TestFounderDiesAndAnotherIsBack(t *testing.T) {
	n := unformed(t, 3, 2*Second)
	n.nodes[0].kill()
	n.delay = 50 * Millisecond
	n.form()
	n.until(10*Second, "another one is the founder", func() bool { return n.nodes[1].m.form.mine != nil })
	n.until(200*Millisecond, "its proposal arrives", func() bool { return n.nodes[2].m.form.lock != nil })
	n.nodes[1].kill()
	n.nodes[1].start(true)
	n.nodes[0].start(true)
	n.until(20*Second, "formed", func() bool { return n.healthy(1) })
}

// founding runs until node 0 has asked the owners, and then for d.
func (n *net) founding(d Mono) {
	n.form()
	n.until(5*Second, "the founder asks", func() bool { return n.nodes[0].m.form.mine != nil })
	n.run(d)
}

// An owner that is started anew serves nothing before it has heard from the others, whether it had agreed or not: its
// replica may lead. (Found by the simulator, TestFormation seeds 79 and 1535.)
func TestOwnerStartsWhenTheOthersHaveFormed(t *testing.T) {
	for _, agreed := range []bool{true, false} {
		n := unformed(t, 3, 2*Second)
		n.form()
		x := n.nodes[2]
		for agreed && x.m.form.lock == nil {
			n.run(Millisecond / 4)
		}
		x.kill()
		n.until(10*Second, "its replica leads", n.nodes[5].serves)
		n.isolate(2, true)
		x.start(true)
		n.run(Second)
		require.Equal(t, agreed, x.m.form.lock != nil)
		assert.False(t, x.serves())
		n.isolate(2, false)
		n.until(20*Second, "whole", func() bool { return x.m.isReplica() && n.healthy(1) })
	}
}

// What a founder must go on with, by what the owners that it has asked are locked to.
func TestMustKeep(t *testing.T) {
	a, b, c, d := bus.NodeID{1}, bus.NodeID{2}, bus.NodeID{3}, bus.NodeID{4}
	asked := []bus.NodeID{b, c, d}
	old := &bus.Form{Founder: a, Ballot: 5, Peers: []bus.NodeID{a, b, c, d}}
	last := &bus.Form{Founder: a, Ballot: 6, Peers: []bus.NodeID{a, b, c, d}}
	without := &bus.Form{Founder: a, Ballot: 6, Peers: []bus.NodeID{a, b, c}}
	kept := &bus.Form{Founder: b, Ballot: 7, Peers: []bus.NodeID{b, c, d}, Made: bus.Ballot{Round: 5, By: a}}
	tie := &bus.Form{Founder: b, Ballot: 6, Peers: []bus.NodeID{a, b, c, d}}
	for _, f := range []*bus.Form{old, last, without, tie} {
		f.Made = ballotOf(f)
	}
	for name, tc := range map[string]struct {
		locks []*bus.Form
		want  *bus.Form
	}{
		"nobody is locked":                              {[]*bus.Form{nil, nil, nil}, nil},
		"all are: its founder may have installed it":    {[]*bus.Form{last, last, last}, last},
		"one never got it, so nobody can have":          {[]*bus.Form{last, nil, last}, nil},
		"one is locked to the attempt before":           {[]*bus.Form{last, old, last}, nil},
		"one need not agree, as it was missing":         {[]*bus.Form{without, without, nil}, without},
		"one that need not agree holds an older one":    {[]*bus.Form{without, without, old}, without},
		"another founder had it first, and may have it": {[]*bus.Form{nil, kept, nil}, kept},
		"the greater founder of one round":              {[]*bus.Form{tie, tie, last}, nil},
	} {
		assert.Same(t, tc.want, mustKeep(asked, tc.locks), name)
	}
}

// A power failure leaves any part of what a node writes when it hears of the first voters. It is locked to their proposal
// still, or knows them: otherwise the next founder would take it for a witness that they never were.
func TestTornWhileForming(t *testing.T) {
	n := unformed(t, 3, 2*Second)
	x := n.nodes[2]
	n.form()
	before := 0
	for ; !x.m.formed(); n.run(Millisecond / 4) {
		before = len(x.disk)
	}
	x.up = false
	disk, slots := x.disk, 0
	for end := before; end <= len(disk); end++ {
		if end < len(disk) && disk[end-1] != '\n' {
			continue
		}
		l, err := topology.Decode(disk[:end], false)
		require.NoError(t, err)
		m, _ := New(x.cfg, Boot{State: l, DataComplete: true}, n.now)
		require.True(t, m.formed() || m.form.lock != nil, "after %d of %d bytes", end-before, len(disk)-before)
		if !m.formed() {
			slots++
			require.NotEmpty(t, m.me.row.Slots, "after %d of %d bytes", end-before, len(disk)-before)
			require.Empty(t, m.voter.regs, "another set may be installed, with other records of the same numbers")
		}
		require.NoError(t, m.Check())
	}
	require.NotZero(t, slots)
}

// A MEET that was answered survives the power failure of who answered it, though nobody else has heard of it:
// the other one is a member by its own word and begins no second one. (Found by the simulator,
// TestFormation seed 2365.)
func TestAnsweredMeetSurvivesPowerFailure(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.nodes[1].ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
	n.run(5 * Second)
	a, b := n.nodes[0], n.nodes[2]
	b.m.cluster = ^bus.ClusterID(0) // the greater id gives way: for a nothing else changes than that it knows b
	b.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
	n.until(5*Second, "met", func() bool { return b.m.members.find(a.id) != nil })
	a.powerFails()
	a.start(false)
	assert.NotNil(t, a.m.members.find(b.id))
}

// Learning of the voters before the slot map must not look like a cluster without owners.
func TestFormingIsNotSeenByClients(t *testing.T) {
	n := unformed(t, 3, 2*Second)
	n.check = func(x *tnode) {
		if x.view != nil {
			require.Equal(t, slot.Count, x.view.Assigned, "node %d", x.i)
			require.Equal(t, topology.StateOK, x.view.State, "node %d: %s", x.i, x.view.Reason)
		}
		if x.i < 3 { // a primary serves until its first lease by what let it serve before
			require.True(t, x.serves(), "node %d stops serving while the voter set forms: %s, lease %d ms", x.i, x.view.NotServing, (x.lease-n.now)/Millisecond)
		}
	}
	n.form()
	took := n.until(5*Second, "formed", func() bool {
		return n.nodes[5].view.VotersSettled && n.nodes[5].view.VoterVer > 1 && n.nodes[5].view.SlotVer == 1
	})
	assert.Less(t, took, 500*Millisecond)
	for _, x := range n.nodes[3:] {
		assert.Len(t, x.m.rec(x.m.me.row.Shard).ISR, 2, "replicas in step are in the first set")
	}
}

// A primary restarts without its data; its replica hears of that before the voters do. They
// send it away for the rest of a lease that nobody holds any more: it must not believe them
// for long. (4.9 s instead of 0.1 with a node timeout of 5 s, one time in three.)
func TestReplicaHearsOfARestartBeforeTheVoters(t *testing.T) {
	n := newNet(t, 6, 5*Second)
	n.create(3, 1)
	n.run(Second)
	n.nodes[0].kill()
	n.nodes[0].start(false)
	for _, late := range []int{1, 2} { // the news reaches the voters late
		n.cut[[2]int{0, late}] = true
	}
	n.run(100 * Millisecond)
	clear(n.cut)
	took := n.until(10*Second, "the replica leads", func() bool { x := n.server(0); return x != nil && x.i == 3 })
	assert.Less(t, took, 3*Second) // T/4 until the old process counts as gone for a voter that hears of it, twice
}

// As in Redis, a node's own opinion is no report.
func TestOwnSuspicionIsNoReport(t *testing.T) {
	n := newNet(t, 3, Second)
	n.create(3, 0)
	n.nodes[2].kill()
	n.run(3 * Second)
	dead := n.nodes[2].id.String()
	for _, x := range n.nodes[:2] {
		assert.EqualValues(t, 1, x.admin(Admin{Kind: AdminCountFailureReports, Node: dead}).Int)
	}
}

// Nodes that were given no epochs end up with one each, as in Redis.
func TestEpochsDiffer(t *testing.T) {
	n := newNet(t, 5, 2*Second)
	for i, x := range n.nodes {
		x.ok(Admin{Kind: AdminAddSlots, Slots: slotsOf(i*3277, min(i*3277+3276, slot.Count-1))})
		x.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
	}
	n.until(20*Second, "formed", func() bool { return n.healthy(0) })
	seen := map[uint64]bool{}
	for i := range n.nodes[0].view.Nodes {
		seen[n.nodes[0].view.Nodes[i].Epoch] = true
	}
	assert.Len(t, seen, 5)
}
