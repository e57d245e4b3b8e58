package core

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

func TestCreateAsRedisCLIDoes(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	t.Log(n.nodes[0].view.NodesText(false))
	t.Log(n.now/Millisecond, "ms", n.bytes, "bytes")
	require.Equal(t, uint64(1), n.nodes[0].view.VoterVer)
}

func TestKilledPrimaryIsReplaced(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.nodes[0].local.Offset, n.nodes[0].local.Empty, n.nodes[0].local.Keys = 100, false, 1
	n.run(3 * Second)
	n.nodes[0].kill()
	d := n.until(5*Second, "slot 0 served again", func() bool { return n.server(0) != nil })
	require.LessOrEqual(t, d, 2600*Millisecond)
	t.Log("served again after ms", d/Millisecond)
	n.run(3 * Second)
	n.nodes[0].start(false)
	n.until(10*Second, "old primary is a replica in the set", func() bool { return n.healthy(1) && n.agree(6, 6) })
	require.Equal(t, "n3", n.name(n.nodes[0].role.Primary))
}

// Both-lone MEETs race in every order; one cluster comes out of it.
func TestLoneNodesMeetInAnyOrder(t *testing.T) {
	for seed := range uint64(40) {
		n := newNet(t, 5, Second)
		r := rng{seed}
		for range 6 {
			a, b := int(r.next()%5), int(r.next()%5)
			if a != b {
				n.nodes[a].step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: uint16(7000 + b), CPort: uint16(17000 + b)}})
			}
			n.run(Mono(r.next()%3) * Millisecond / 2)
		}
		for i := range 4 { // a chain joins whatever is still apart
			n.nodes[i].step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: uint16(7001 + i), CPort: uint16(17001 + i)}})
		}
		n.until(5*Second, "one cluster of five", func() bool {
			for _, x := range n.nodes {
				if len(x.view.Nodes) != 5 || x.view.Cluster != n.nodes[0].view.Cluster {
					return false
				}
			}
			return true
		})
	}
}

// Slots that are to change hands in the moment in which the first voters are agreed on do so right after it.
func TestSlotsChangeHandsWhileForming(t *testing.T) {
	n := newNet(t, 2, Second)
	for i := range 2 {
		n.nodes[i].ok(Admin{Kind: AdminAddSlots, Slots: slotsOf(i*5000, i*5000+4999+i*6384)})
		n.nodes[i].ok(Admin{Kind: AdminSetConfigEpoch, Epoch: int64(i + 1)})
	}
	n.nodes[1].ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
	for n.nodes[1].m.form.lock == nil {
		n.run(Millisecond / 2)
	}
	require.False(t, n.nodes[1].m.formed())
	n.nodes[1].ok(Admin{Kind: AdminSetSlotNode, Slot: 5000, Node: n.nodes[0].id.String()})
	require.True(t, n.nodes[1].m.formed())
	n.until(5*Second, "moved", func() bool { return n.nodes[0].m.owners.of(5000) == n.nodes[0].m.me })
}

// A founder that dies between locks and INSTALL leaves a lock. Where the others are no majority, its return
// finishes the formation, and FORGET of it frees them.
func TestFounderDiesWhileForming(t *testing.T) {
	for _, returns := range []bool{true, false} {
		n := newNet(t, 2, Second)
		for i := range 2 {
			n.nodes[i].ok(Admin{Kind: AdminAddSlots, Slots: slotsOf(i*5000, i*5000+4999+i*6384)})
			n.nodes[i].ok(Admin{Kind: AdminSetConfigEpoch, Epoch: int64(i + 1)})
		}
		n.nodes[1].ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
		for n.nodes[1].m.form.lock == nil {
			n.run(Millisecond / 2)
		}
		n.nodes[0].kill()
		n.run(5 * Second)
		require.NotNil(t, n.nodes[1].m.form.lock)
		require.Equal(t, formingErr, n.nodes[1].admin(Admin{Kind: AdminDelSlots, Slots: slotsOf(5000, 5000)}).Err)
		if returns {
			n.nodes[0].start(true)
			n.until(5*Second, "formed", func() bool { return n.healthy(0) })
			continue
		}
		n.nodes[1].ok(Admin{Kind: AdminForget, Node: n.nodes[0].id.String()})
		n.nodes[1].ok(Admin{Kind: AdminDelSlots, Slots: slotsOf(5000, 5000)})
	}
}

// The same inputs give the same effects: two runs, equal hashes after each step.
func TestDeterminism(t *testing.T) {
	play := func() (hashes []uint64) {
		n := newNet(t, 6, Second)
		n.create(3, 1)
		n.nodes[0].kill()
		n.run(2 * Second)
		n.nodes[0].start(false)
		n.isolate(1, true)
		n.run(3 * Second)
		n.isolate(1, false)
		n.nodes[4].step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminFailover, Mode: FailoverForce}})
		n.run(3 * Second)
		for _, x := range n.nodes {
			hashes = append(hashes, x.m.Hash())
		}
		return hashes
	}
	tok = 0
	a := play()
	tok = 0
	require.Equal(t, a, play())
}

// With the default timeout of 15 s: what does a user wait for?
func TestDefaultTimeoutIsBearable(t *testing.T) {
	n := newNet(t, 6, 15*Second)
	start := n.now
	n.create(3, 1)
	formed := n.now - start
	t.Logf("redis-cli create: formed and in sync after %d ms", formed/Millisecond)
	require.Less(t, formed, 12*Second)

	n.run(5 * Second)
	for _, x := range n.nodes { // clean restart of everything
		x.up = false
	}
	for _, x := range n.nodes {
		x.start(true)
	}
	d := n.until(4*Second, "all served after a clean restart", func() bool { return n.healthy(1) })
	t.Logf("clean restart of all: %d ms", d/Millisecond)

	for _, x := range n.nodes { // power cut
		x.up = false
	}
	for _, x := range n.nodes {
		x.start(false)
	}
	d = n.until(6*Second, "all served after a power cut", func() bool { return n.server(0) != nil && n.server(6000) != nil && n.server(16000) != nil })
	t.Logf("power cut: %d ms", d/Millisecond)
	n.until(30*Second, "whole again", func() bool { return n.healthy(1) })
}

// A handover that the replica does not finish ends by itself: writes flow again, and the
// primary still leads.
func TestHandoverTimesOut(t *testing.T) {
	for _, after := range []bus.HandoverStep{bus.HandoverAsk, bus.HandoverBarrier, bus.HandoverGo} {
		n := newNet(t, 6, 2*Second)
		n.create(3, 1)
		n.run(Second)
		n.nodes[3].step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminFailover}})
		p := n.nodes[0]
		for p.m.departure.hand.role != handPrimary || p.m.departure.hand.step != after {
			n.run(Millisecond / 4)
		}
		require.NotZero(t, p.pause)
		n.nodes[3].kill()
		d := n.until(6*Second, "writes flow", func() bool { return p.pause == 0 && n.server(0) == p })
		require.LessOrEqual(t, d, 5200*Millisecond)
	}
}

// A lease that was given back is over, whatever becomes of the heir, and for the next process as well: what is written behind the
// barrier is written in another epoch.
func TestALeaseGivenBackIsOver(t *testing.T) {
	for _, restart := range []bool{false, true} {
		n := newNet(t, 6, 2*Second)
		n.create(3, 1)
		n.run(Second)
		p, heir := n.nodes[0], n.nodes[3]
		epoch := p.view.Rec.Epoch
		heir.ok(Admin{Kind: AdminFailover})
		for !p.m.lease.released {
			n.run(Millisecond / 4)
		}
		heir.kill()
		if restart {
			p.up = false
			p.start(true)
		}
		n.until(6*Second, "the primary serves again", func() bool { return n.server(0) == p })
		require.Greater(t, p.view.Rec.Epoch, epoch)
	}
}

// The heir's right to the shard ends when the shard has been led since, whether it hears so from others or from its voters.
func TestAHandoverIsOutrun(t *testing.T) {
	for _, heard := range []bool{false, true} {
		n := newNet(t, 6, 2*Second)
		n.create(3, 1)
		n.run(Second)
		m := n.nodes[3].m
		rec := *m.rec(m.me.row.Shard)
		m.departure.hand = handover{role: handReplica, peer: rec.Primary.ID, step: bus.HandoverGo, epoch: rec.Epoch, until: m.now + Second}
		m.candidate.order.reason, m.candidate.order.until = bus.VoteHandover, m.now+Second
		reason, _ := m.candidate.candidacy(&rec)
		require.Equal(t, bus.VoteHandover, reason)
		m.candidate.startRound(&rec, reason)
		_, loss := m.candidate.recordToPropose(&rec)
		require.Empty(t, loss)
		rec.Epoch++
		if heard {
			m.learnRec(&rec, false)
		} else {
			for _, v := range m.voters {
				m.onVoterAnswer(m.members.find(v), &bus.Msg{Header: n.nodes[1].m.header(n.nodes[1].m.voterVer), Body: &bus.VoteAck{Shard: rec.Shard, Epoch: m.candidate.election.epoch, Rec: rec}})
			}
		}
		require.Equal(t, idle, m.candidate.election.phase)
		require.Equal(t, handNone, m.departure.hand.role)
		_, no := m.candidate.candidacy(&rec)
		require.Equal(t, notNeeded, no)
	}
}

// What a replica has of another history does not reach the barrier, however much it is.
func TestABarrierOfAnotherHistory(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(Second)
	m, p := n.nodes[3].m, n.nodes[0]
	l := Local{ReplID: bus.NodeID{77}, Offset: 100, LinkUp: true}
	m.Step(n.now, Input{Kind: InLocal, Local: &l})
	m.departure.requestHandover(p.id)
	m.Step(n.now, Input{Kind: InMsg, From: p.id, Msg: &bus.Msg{Header: p.m.header(p.m.voterVer),
		Body: &bus.Handover{Step: bus.HandoverBarrier, Shard: m.me.row.Shard, Epoch: 1, Tok: m.departure.hand.tok, Offset: 50, ReplID: p.local.ReplID}}})
	require.Equal(t, bus.HandoverBarrier, m.departure.hand.step)
	l.ReplID, l.Offset = p.local.ReplID, 50
	m.Step(n.now, Input{Kind: InLocal, Local: &l})
	require.Equal(t, bus.HandoverReady, m.departure.hand.step)
}

// An unfinished FAILOVER is called off by ABORT.
func TestFailoverAbort(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(Second)
	n.nodes[3].step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminFailover}})
	n.run(5 * Millisecond)
	n.nodes[3].ok(Admin{Kind: AdminFailover, Mode: FailoverAbort})
	n.run(Second)
	require.Equal(t, n.nodes[0], n.server(0))
	require.Zero(t, n.nodes[0].pause)
}

// H18: a node whose address changes is found again by its id, and so are all at once.
func TestAddressChange(t *testing.T) {
	n := newNet(t, 3, Second)
	n.create(3, 0)
	c := n.nodes[1].cfg
	printed := func(ip string) {
		t.Helper()
		c.IP = ip
		n.nodes[1].step(Input{Kind: InReconfig, Config: &c})
		if ip == "" { // announced no more: what the others see
			ip = "127.0.0.1"
		}
		n.until(2*Second, "everyone prints "+ip, func() bool {
			for _, x := range n.nodes {
				i, _ := x.view.Find(n.nodes[1].id)
				if x.view.Nodes[i].IP != ip {
					return false
				}
			}
			return true
		})
	}
	printed("10.1.1.1")
	printed("")
}

// A witness is preferred to replicas when primaries are fewer than three.
func TestWitnessVotes(t *testing.T) {
	n := newNet(t, 2, Second)
	n.cfg.Witness = true
	n.addNode()
	n.addNode()
	n.create(1, 1)
	for _, i := range []int{2, 3} {
		n.nodes[i].ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
	}
	n.until(20*Second, "three voters", func() bool { return len(n.nodes[0].view.Voters) == 3 })
	require.False(t, slices.Contains(n.nodes[0].view.Voters, n.nodes[1].id) && slices.Contains(n.nodes[0].view.Voters, n.nodes[2].id) && slices.Contains(n.nodes[0].view.Voters, n.nodes[3].id))
	n.run(2 * Second)
	n.nodes[0].kill()
	n.until(1500*Millisecond, "the replica leads", func() bool { return n.server(0) == n.nodes[1] })
}

// Without a set, a strict node would hold every reply that reads its keyspace, even that to DBSIZE.
func TestRestartedWitnessCommitsAlone(t *testing.T) {
	n := newNet(t, 2, Second)
	n.cfg.Witness = true
	witness := n.addNode()
	n.create(1, 1)
	witness.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
	n.until(20*Second, "three voters", func() bool { return len(witness.view.Voters) == 3 })
	witness.kill()
	witness.inSync = InSync{}
	witness.start(true)
	n.until(5*Second, "a set", func() bool { return witness.inSync.Tok != 0 })
	require.Empty(t, witness.inSync.Members)
}

func BenchmarkStep(b *testing.B) {
	n := newNet(b, 6, Second)
	n.create(3, 1)
	m := n.nodes[0].m
	from := n.nodes[1].m
	msg := &bus.Msg{Header: from.header(from.voterVer), Body: &bus.Ping{Stat: from.stat()}}
	msg.Table = m.members.hash
	now := n.now
	b.ReportAllocs()
	for range b.N {
		now += Millisecond
		m.Step(now, Input{Kind: InMsg, From: from.self, Msg: msg})
	}
}

// A replica that has missed its living primary's writes for too long waits for an operator; one that was without its stream for
// less, or only since the primary's death, does not.
func TestReplicaWithOldDataDoesNotStand(t *testing.T) {
	for _, x := range []struct {
		factor, unfed, alone Mono // node timeouts
		leads                bool
	}{{10, 12, 0, false}, {10, 8, 0, true}, {0, 12, 0, true}, {10, 0, 12, true}} {
		n := newNet(t, 6, Second)
		n.create(3, 1)
		p, r := n.nodes[0], n.nodes[3]
		p.local.Offset, p.local.Keys, p.local.Empty = 100, 1, false
		n.run(Second)
		for _, y := range n.nodes {
			c := y.m.cfg
			c.MaxDataAge = x.factor * Second
			y.step(Input{Kind: InReconfig, Config: &c})
		}
		r.unfed = x.unfed > 0
		n.run(x.unfed * Second)
		p.kill()
		if x.alone > 0 {
			n.isolate(r.i, true)
			n.run(x.alone * Second)
			n.isolate(r.i, false)
		}
		if x.leads {
			n.until(5*Second, "replaced", func() bool { return n.server(0) == r })
			continue
		}
		n.run(20 * Second)
		require.Nil(t, n.server(0))
		require.Contains(t, fmt.Sprint(r.m.refusals), "data-too-old")
		r.ok(Admin{Kind: AdminFailover, Mode: FailoverForce})
		n.until(5*Second, "by the operator's word", func() bool { return n.server(0) == r })
	}
}

func TestANodeBehindNATLearnsItsAddress(t *testing.T) {
	cfg := DefaultConfig()
	cfg.BoundIP = "172.20.0.2"
	m, _ := New(cfg, Boot{}, 0)
	require.Equal(t, cfg.BoundIP, m.me.row.IP)
	m.youAre("10.9.0.1")
	require.Equal(t, "10.9.0.1", m.me.row.IP)
}
