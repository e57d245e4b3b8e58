package core

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// A voter accepts what is proposed under a ballot of its own that it has handed on: in a cluster of two nodes it is the only one.
func TestHandedBallotCountsItsMaker(t *testing.T) {
	for _, primaries := range []int{2, 3} {
		t.Run(fmt.Sprint(primaries), func(t *testing.T) {
			n := newNet(t, primaries, 15*Second)
			n.create(primaries, 0)
			a, b := n.nodes[0], n.nodes[1]
			a.ok(Admin{Kind: AdminMoveSlots, Node: b.id.String(), Slots: slotsOf(0, 0)})
			n.run(100 * Millisecond)
			if primaries == 3 {
				n.nodes[2].kill()
			}
			began := n.now
			b.ok(Admin{Kind: AdminMoveSlots, Node: a.id.String(), Slots: slotsOf(0, 0)})
			assert.Less(t, n.now-began, Second)
		})
	}
}

func withData(t *testing.T, strict bool, replicas int) *net {
	n := newNet(t, 3*(replicas+1), 2*Second)
	n.create(3, replicas)
	n.run(3 * Second)
	for _, x := range n.nodes {
		x.cfg.Strict, x.m.cfg.Strict = strict, strict
		x.local.Empty, x.local.Keys = false, 1
		x.local.Offset += 100
	}
	n.run(Second)
	return n
}

// losesPower keeps the data: appendfsync always.
func (x *tnode) losesPower() {
	l := x.local
	x.powerFails()
	x.local = l
	x.local.Synced, x.local.LinkUp = false, false
}

// Everyone loses power half a second after a failover, and comes back with all data, the old primary too: the new one must not copy that.
func TestWinnerRemembersThatItHasWon(t *testing.T) {
	n := withData(t, false, 1)
	old, heir := n.nodes[0], n.nodes[3]
	l := old.local
	old.kill()
	old.local = l
	n.until(10*Second, "the heir serves", heir.serves)
	n.run(200 * Millisecond)
	heir.local.Offset += 1000
	n.run(300 * Millisecond)
	for _, x := range n.nodes {
		if x != old {
			x.losesPower()
		}
	}
	for _, x := range n.nodes {
		x.start(true)
	}
	n.until(30*Second, "served", func() bool { return n.server(5) != nil })
	assert.EqualValues(t, 1100, n.server(5).local.Offset)
}

// Strict mode: the last member that lives has acknowledged what the new primary told. After a power failure it meets only the old one.
func TestMemberRemembersWhoLeads(t *testing.T) {
	n := withData(t, true, 2)
	n.isolate(0, true)
	var heir, other *tnode
	n.until(10*Second, "an heir serves", func() bool {
		for _, i := range []int{3, 6} {
			if n.nodes[i].serves() {
				heir, other = n.nodes[i], n.nodes[9-i]
			}
		}
		return heir != nil
	})
	n.run(100 * Millisecond)
	heir.local.Offset += 1000
	n.run(300 * Millisecond)
	heir.kill()
	other.losesPower()
	n.isolate(0, false)
	for _, x := range n.nodes {
		if x != other && x.i != 0 {
			n.cut[[2]int{x.i, 0}], n.cut[[2]int{0, x.i}] = true, true
			n.cut[[2]int{x.i, other.i}], n.cut[[2]int{other.i, x.i}] = true, true
		}
	}
	other.start(true)
	n.run(Second)
	assert.EqualValues(t, 1100, other.local.Offset)
}

// A candidate whose fsync takes longer than a round of votes finds the answers when it is back from it.
func TestSlowDiskWinsToo(t *testing.T) {
	n := newNet(t, 6, 15*Second)
	n.create(3, 1)
	n.run(3 * Second)
	heir := n.nodes[3]
	heir.sync = 1100 * Millisecond
	n.nodes[0].kill()
	assert.Less(t, n.until(60*Second, "the heir serves", heir.serves), 20*Second)
}

// Three voters hold three successive records of a shard: the only member that is left is not refused for ever for the sake of one
// that cannot win.
func TestSiblingThatCannotWin(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(1, 2)
	p, a, b := n.nodes[0], n.nodes[1], n.nodes[2]
	n.until(60*Second, "3 voters", func() bool {
		return len(p.m.voters) == 3 && a.m.voter.ver == p.m.voterVer && b.m.voter.ver == p.m.voterVer
	})
	n.run(3 * Second)
	for _, x := range n.nodes {
		x.local.Empty, x.local.Keys = false, 1
		x.local.Offset += 100
	}
	n.run(Second)
	shard := p.m.me.row.Shard
	first := *p.m.rec(shard)
	decided, last := first, first
	decided.Seq, last.Seq = first.Seq+1, first.Seq+2
	decided.ISR = nil
	for _, x := range first.ISR {
		if x.ID != a.id {
			decided.ISR = append(decided.ISR, x)
		}
	}
	require.Len(t, first.ISR, 3)
	p.kill()
	a.unfed, b.unfed = true, true
	a.local.Offset += 50
	for x, r := range map[*tnode]bus.Rec{a: decided, b: first} {
		x.m.learnRec(&decided, false)
		x.m.voter.register(shard).Rec = r
	}
	n.run(500 * Millisecond)
	p.start(false)
	p.m.learnRec(&decided, false)
	p.m.voter.register(shard).Rec = last
	n.until(60*Second, "somebody serves", func() bool { return n.server(5) != nil })
}

// A primary has given its lease back, and is elected anew (BUMPEPOCH) before its heir is: what the voters acknowledged before the release is no
// lease any more.
func TestReleasedLeaseIsNotTakenUpAgain(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(3 * Second)
	old, heir := n.nodes[0], n.nodes[3]
	tok++
	heir.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminFailover, Tok: tok}})
	for range 1000 {
		if old.m.lease.released {
			break
		}
		n.run(Millisecond / 4)
	}
	require.True(t, old.m.lease.released)
	n.isolate(heir.i, true) // GO is lost
	n.run(5 * Millisecond)  // the voters have heard of the release
	tok++
	old.step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminBumpEpoch, Tok: tok}})
	n.until(6*Second, "elected anew", func() bool { return old.m.rec(old.m.me.row.Shard).Epoch > 3 })
	lease := old.lease
	// now it is cut off, and the heir is ordered to take over
	n.isolate(heir.i, false)
	n.isolate(old.i, true)
	n.run(20 * Millisecond)
	heir.ok(Admin{Kind: AdminFailover, Mode: FailoverForce})
	n.until(10*Second, "the heir serves", heir.serves)
	require.False(t, old.serves(), "both serve, the old one for %d ms more", (lease-n.now)/Millisecond)
}
