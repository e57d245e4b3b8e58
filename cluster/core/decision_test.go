package core

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

func nid(b byte) (n bus.NodeID) { n[0] = b; return n }

func TestMayJoin(t *testing.T) {
	for name, tc := range map[string]struct {
		mine, theirs       bus.ClusterID
		iFormed, theyF     bool
		mySlots, theySlots int
		adopt              bool
		refuse             string
	}{
		"one cluster already":              {mine: 1, theirs: 1, iFormed: true, theyF: true},
		"both lone, theirs smaller":        {mine: 2, theirs: 1, adopt: true},
		"both lone, mine smaller":          {mine: 1, theirs: 2},
		"both unformed with slots":         {mine: 2, theirs: 1, mySlots: 5, theySlots: 6, adopt: true},
		"I join a formed one":              {mine: 1, theirs: 2, theyF: true, adopt: true},
		"it joins mine":                    {mine: 2, theirs: 1, iFormed: true},
		"two formed ones never":            {mine: 1, theirs: 2, iFormed: true, theyF: true, refuse: "the nodes belong to two different clusters"},
		"it has slots and I am formed":     {mine: 1, theirs: 2, iFormed: true, theySlots: 1, refuse: "the joining node has slots assigned in another cluster"},
		"I have slots and they are formed": {mine: 1, theirs: 2, theyF: true, mySlots: 1, refuse: "the joining node has slots assigned in another cluster"},
	} {
		adopt, refuse := mayJoin(tc.mine, tc.theirs, tc.iFormed, tc.theyF, tc.mySlots, tc.theySlots)
		require.Equal(t, tc.adopt, adopt, name)
		require.Equal(t, tc.refuse, refuse, name)
		// both sides reach the same verdict, and never do both adopt
		adopt2, refuse2 := mayJoin(tc.theirs, tc.mine, tc.theyF, tc.iFormed, tc.theySlots, tc.mySlots)
		require.Equal(t, refuse, refuse2, name)
		require.False(t, adopt && adopt2, name)
	}
}

func ack(epoch, seq uint64) *bus.VoteAck {
	return &bus.VoteAck{Rec: bus.Rec{Epoch: epoch, Seq: seq, Primary: bus.NewMember(nid(1), 1)}}
}

func TestBaseRecord(t *testing.T) {
	for name, tc := range map[string]struct {
		votes  []*bus.VoteAck
		voters int
		want   [2]uint64
	}{
		"all agree":                            {[]*bus.VoteAck{ack(3, 1), ack(3, 1)}, 3, [2]uint64{3, 1}},
		"the highest, a silent voter may hold": {[]*bus.VoteAck{ack(3, 1), ack(3, 2)}, 3, [2]uint64{3, 2}},
		"R5: one holder of three, all heard":   {[]*bus.VoteAck{ack(3, 1), ack(3, 1), ack(3, 2)}, 3, [2]uint64{3, 1}},
		"R5: two of five holders, all heard":   {[]*bus.VoteAck{ack(4, 0), ack(4, 0), ack(3, 0), ack(3, 0), ack(3, 0)}, 5, [2]uint64{3, 0}},
		"R5 twice":                             {[]*bus.VoteAck{ack(5, 0), ack(4, 0), ack(3, 0), ack(3, 0), ack(3, 0)}, 5, [2]uint64{3, 0}},
		"not passed over when silence may":     {[]*bus.VoteAck{ack(5, 0), ack(3, 0), ack(3, 0)}, 5, [2]uint64{5, 0}},
	} {
		byVoter := make([]*bus.VoteAck, tc.voters)
		copy(byVoter, tc.votes)
		got := rules{}.baseRecord(byVoter, voterConfig{voters: make([]bus.NodeID, tc.voters)}, &bus.Rec{})
		require.Equal(t, tc.want, [2]uint64{got.Epoch, got.Seq}, name)
	}
}

func TestSlotMapDiffAndSpans(t *testing.T) {
	r := rng{7}
	a := mapOf(1, nil)
	for range 300 {
		b := a
		for range 3 {
			first := slot.Slot(r.next() % slot.Count)
			last := min(first+slot.Slot(r.next()%500), slot.Count-1)
			to := nid(byte(r.next() % 6)) // 0 unassigns
			b.apply([]bus.SlotSpan{{Shard: to, Slots: []uint16{first, last}}})
		}
		b.ver++
		again := mapOf(b.ver, b.spans())
		require.Empty(t, again.diff(&b))
		c := a
		c.apply(b.diff(&a))
		require.Empty(t, c.diff(&b))
		a = b
	}
}

// The vote decision, refusal by refusal.
func TestJudgeVote(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	m := n.nodes[1].m
	shard := n.nodes[0].m.me.row.Shard
	p := m.members.find(n.nodes[3].id)
	req := func(reason bus.VoteReason) *bus.VoteReq {
		return &bus.VoteReq{Shard: shard, Epoch: 50, Cand: bus.NewMember(p.row.ID, 1), Reason: reason, Stat: p.stat, Surveyed: automatic(reason)}
	}
	r := m.voter.register(shard)
	require.Equal(t, leaseRuns, m.voter.judgeVote(p, r, req(bus.VoteSilence)).why)
	r.leaseUntil = 0
	require.Nil(t, m.voter.judgeVote(p, r, req(bus.VoteSilence)))
	m.voter.quarantine(m.now + m.t())
	require.Equal(t, voterRestarted, m.voter.judgeVote(p, r, req(bus.VoteHandover)).why)
	r.quarantineUntil = 0
	require.Equal(t, shardHasRecord, m.voter.judgeVote(p, r, req(bus.VoteNewShard)).why)
	require.Nil(t, m.voter.judgeVote(p, r, req(bus.VoteCold)))
	require.Nil(t, m.voter.judgeVote(p, r, req(bus.VoteForce)))
	require.Nil(t, m.voter.judgeVote(p, r, req(bus.VoteTakeover)))
}

// A replica that had copied nothing when its primary's process ended is a member, and the primary, back without proof of its data, is
// none. The voters refuse the one for being empty, so the other need not wait for it; and if it is empty as well, either may lead.
func TestAMemberThatHasCopiedNothing(t *testing.T) {
	for _, kept := range []bool{true, false} {
		n := newNet(t, 6, 2*Second)
		n.create(3, 1)
		p, x := n.nodes[0], n.nodes[3]
		n.cut[[2]int{0, 3}], n.cut[[2]int{3, 0}] = true, true
		p.local.Offset, p.local.Keys, p.local.Empty = 1, 1, false
		n.run(Second)
		if kept {
			p.up = false
		} else {
			p.kill()
		}
		p.start(false)
		clear(n.cut)
		n.until(6*Second, "the shard is served", func() bool { return n.server(0) != nil })
		require.Zero(t, x.local.Offset)
		if kept {
			require.Equal(t, p, n.server(0), "it has the data")
		}
	}
}

// A vote whose answer was lost is given again, to the same process and until it has proposed: with
// just a majority alive every round would need all its answers.
func TestALostVoteIsGivenAgain(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(Second)
	voter, cand := n.nodes[1], n.nodes[3]
	shard := n.nodes[0].m.me.row.Shard
	r := voter.m.voter.register(shard)
	r.leaseUntil = 0
	ask := func(life uint64) bus.Kind {
		h := cand.m.header(cand.m.voterVer)
		h.Boot = life
		e := voter.m.Step(n.now, Input{Kind: InMsg, From: cand.id, Msg: &bus.Msg{Header: h,
			Body: &bus.VoteReq{Shard: shard, Epoch: 50, Cand: cand.m.member(), Surveyed: true}}})
		for _, x := range e.Send {
			if x.To == cand.id {
				return x.Msg.Kind()
			}
		}
		return 0
	}
	require.Equal(t, bus.KindVoteAck, ask(cand.m.life))
	require.Equal(t, bus.KindVoteAck, ask(cand.m.life))
	proposed := r.Rec
	r.Rec.Epoch = 50
	require.Equal(t, bus.KindNack, ask(cand.m.life), "it has proposed")
	r.Rec = proposed
	require.Equal(t, bus.KindNack, ask(cand.m.life+1<<32), "another process of the same name and incarnation")
}

// No message from anyone makes a machine panic or break its invariants.
func FuzzStep(f *testing.F) {
	n := newNet(f, 6, Second)
	n.create(3, 1)
	codec := bus.NewCodec()
	base := n.nodes[0]
	state := base.m.Records()
	var lg = base.log
	disk := lg.Begin(1, state)
	for k := bus.Kind(1); int(k) < bus.Kinds; k++ {
		frame, err := codec.Append(nil, &bus.Msg{Header: n.nodes[1].m.header(n.nodes[1].m.voterVer), Body: bus.NewBody(k)})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(frame, uint8(1))
	}
	shard := base.m.me.row.Shard
	for _, b := range []bus.Body{
		&bus.VoteReq{Shard: shard, Epoch: 99, Cand: bus.NewMember(n.nodes[1].id, 1)},
		&bus.Accept{Rec: bus.Rec{Shard: shard, Epoch: 99, Primary: bus.NewMember(n.nodes[1].id, 1), ISR: []bus.Member{bus.NewMember(n.nodes[1].id, 1)}}},
		&bus.Install{Ver: 2, Set: []bus.NodeID{n.nodes[1].id}},
		&bus.SlotMap{Ver: 9, Spans: []bus.SlotSpan{{Shard: shard, Slots: []uint16{5, 1, 3}}}},
		&bus.Freeze{Ver: 1, Ballot: bus.Ballot{Round: 3, By: n.nodes[1].id}},
		&bus.Table{Want: 1<<64 - 1, Recs: []bus.Rec{{Shard: shard, Epoch: 70, Primary: bus.NewMember(n.nodes[1].id, 1), ISR: []bus.Member{bus.NewMember(n.nodes[1].id, 1)}}}},
	} {
		frame, _ := codec.Append(nil, &bus.Msg{Header: n.nodes[1].m.header(n.nodes[1].m.voterVer), Body: b})
		f.Add(frame, uint8(1))
	}
	f.Fuzz(func(t *testing.T, frames []byte, from uint8) {
		loaded, err := topologyDecode(disk)
		require.NoError(t, err)
		m, _ := New(base.cfg, Boot{State: loaded, DataComplete: true}, Second)
		sender := n.nodes[1+from%5]
		now := 2 * Second
		for len(frames) > 0 {
			frame := frames
			if len(frames) > 4 && frames[0] == 0 { // several frames: 0, length, bytes
				l := int(binary.BigEndian.Uint16(frames[1:])) % (len(frames) - 3)
				frame, frames = frames[3:3+l], frames[3+l:]
			} else {
				frames = nil
			}
			msg, err := codec.Decode(frame)
			if err != nil {
				continue
			}
			msg.From, msg.Cluster = sender.id, m.cluster
			now += Mono(len(frame)) * Millisecond
			m.Step(now, Input{Kind: InMsg, From: sender.id, Addr: "10.0.0.1", Msg: msg})
			m.Step(now+Second, Input{Kind: InTick})
			require.NoError(t, m.Check())
		}
	})
}

// A primary that dies before its replica is in the shard's record, as right after redis-cli --cluster create, is replaced as fast as any,
// if the replica has all that the voters know the primary to have had; else the shard waits for it.
func TestAReplicaThatIsNotInTheRecordYet(t *testing.T) {
	for _, has := range []string{"all", "less", "nothing, as the primary"} {
		t.Run(has, func(t *testing.T) {
			n := newNet(t, 3, 2*Second)
			n.create(3, 0)
			old, heir := n.nodes[1], n.addNode()
			if has != "nothing, as the primary" {
				old.local.Keys, old.local.Empty, old.local.Offset = 1, false, 100
			}
			heir.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
			n.until(5*Second, "known to all", func() bool { return n.agree(4, 4) })
			heir.ok(Admin{Kind: AdminReplicate, Node: old.id.String()})
			old.m.inSync.joinAt = Never // no time to enter it
			if has == "nothing, as the primary" {
				n.cut[[2]int{1, 3}], n.cut[[2]int{3, 1}] = true, true
			} else {
				n.until(5*Second, "synced", func() bool { return heir.local.Synced })
			}
			n.run(Second)
			require.Len(t, old.view.Rec.ISR, 1)
			if has == "less" {
				n.cut[[2]int{1, 3}], n.cut[[2]int{3, 1}] = true, true
				old.local.Offset = 200
				n.run(Second)
			}
			old.kill()
			if has == "less" {
				n.run(30 * Second)
				require.Equal(t, old.id, heir.view.Wait.Node)
			} else {
				n.until(3*Second, "replaced", heir.serves)
			}
		})
	}
}

// Others know a newer life of a node than the one that runs: a copy of its directory was started and
// has ended, or an old state file was put back. The node stops at once, and when nobody has heard
// the other for a node timeout it goes on, under a greater life and as a new incarnation, without
// its memory as a voter; its seat is given to it anew.
func TestALifeThatEndedMakesRoom(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(Second)
	voter, first := n.nodes[1], n.nodes[0]
	life, ver := first.m.life, first.m.voterVer
	h := first.m.header(first.m.voterVer)
	h.Boot += 1 << 32
	voter.m.Step(n.now, Input{Kind: InMsg, From: first.id, Msg: &bus.Msg{Header: h, Body: &bus.Ping{}}})
	last := n.now
	n.until(Second, "it hears of the other and stops", func() bool { return first.m.isOlder() && first.lease == 0 })
	require.False(t, first.view.Serving)
	n.until(6*Second, "it takes its name back", func() bool { return !first.m.isOlder() })
	require.GreaterOrEqual(t, n.now-last, 2*Second, "T after the other was heard")
	require.Greater(t, first.m.life, h.Boot)
	require.Greater(t, first.m.life, life)
	require.True(t, first.m.inc > 1, "the other may have acknowledged writes")
	require.Zero(t, first.m.voter.ver, "and may have voted")
	n.until(10*Second, "its seat is given anew", func() bool { return first.m.voter.ver > ver })
	require.True(t, first.m.sameConfig(voter.m.voterConfig) && slices.Contains(first.m.voters, first.id))
	n.until(10*Second, "all is well", func() bool {
		for _, x := range n.nodes {
			if x.view.State != topology.StateOK || x.m.members.find(first.id).marked() || x.m.change.forgetful() != (bus.NodeID{}) {
				return false
			}
		}
		return true
	})
}

// While another elector still hears the newer process, the older one stays out, however long one
// of them has heard neither.
func TestAnOlderLifeStaysOut(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(Second)
	hears, first := n.nodes[1], n.nodes[0]
	h := first.m.header(first.m.voterVer)
	h.Boot += 1 << 32
	for range 100 {
		hears.m.Step(n.now, Input{Kind: InMsg, From: first.id, Msg: &bus.Msg{Header: h, Body: &bus.Ping{}}})
		n.run(200 * Millisecond)
	}
	require.True(t, first.m.isOlder())
	require.Equal(t, Mono(0), first.lease)
}

// Two processes under one node id, from a copied directory with all its data: the second one gets
// no lease while the first may have one, and the first one's is not renewed.
func TestTwinsDoNotBothLead(t *testing.T) {
	for name, firstGoesOn := range map[string]bool{"a twin": true, "a restart": false} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, 6, 2*Second)
			n.create(3, 1)
			n.run(Second)
			n.pin(0, 1, 2)
			voter, first := n.nodes[1], n.nodes[0]
			life, epoch := first.m.life, first.m.rec(first.m.me.row.Shard).Epoch
			h := first.m.header(first.m.voterVer)
			h.Boot = life + 1<<32
			if !firstGoesOn {
				first.kill()
			}
			asked, got := n.now, Mono(0)
			lastRenewal := voter.m.voter.register(first.m.me.row.Shard).leaseUntil - 2*Second
			for got == 0 && n.now < asked+5*Second {
				e := voter.m.Step(n.now, Input{Kind: InMsg, From: first.id, Msg: &bus.Msg{Header: h,
					Body: &bus.LeaseReq{Shard: first.m.me.row.Shard, Epoch: epoch, TSend: 1}}})
				for _, x := range e.Send {
					if _, ok := x.Msg.Body.(*bus.LeaseAck); ok && x.To == first.id {
						got = n.now
					}
				}
				n.run(50 * Millisecond)
			}
			require.NotZero(t, got, "the second process gets the lease at last")
			if firstGoesOn {
				require.GreaterOrEqual(t, got, lastRenewal+2*Second, "after the first one's")
				require.True(t, voter.m.members.find(first.id).twin)
			} else {
				require.InDelta(t, int64(Second/2), int64(got-asked), float64(100*Millisecond), "T/4")
			}
		})
	}
}

// What a node said before it was started anew may be read after others have told of the new process: by one that was stopped, or
// when a packet was lost. Its notice finds the new process, which keeps its memory. Only who hears an
// older process after the newest one has met two.
func TestALateMessageIsNoTwin(t *testing.T) {
	for name, twin := range map[string]bool{"a late message": false, "a twin": true} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, 6, 2*Second)
			n.create(3, 1)
			n.run(Second)
			first, reader := n.nodes[0], n.nodes[4]
			old := first.m.header(first.m.voterVer)
			n.cut[[2]int{first.i, reader.i}] = !twin
			first.kill()
			first.start(true)
			p := reader.m.members.find(first.id)
			n.until(Second, "the reader knows of the new process", func() bool { return p.newest() == first.m.life && (p.boot == first.m.life) == twin })
			member, ver := first.m.member(), first.m.voter.ver
			tell := func(h bus.Header) {
				for _, x := range reader.m.Step(n.now, Input{Kind: InMsg, From: first.id, Msg: &bus.Msg{Header: h, Body: &bus.Ping{}}}).Send {
					if x.To == first.id {
						first.step(Input{Kind: InMsg, From: reader.id, Msg: x.Msg})
					}
				}
			}
			tell(old)
			require.Equal(t, member, first.m.member())
			require.Equal(t, ver, first.m.voter.ver)
			tell(first.m.header(ver))
			require.Equal(t, twin, first.m.disowned)
			require.Equal(t, twin, first.m.member() != member, "the other may have acknowledged writes")
			require.Equal(t, twin, first.m.voter.ver != ver, "and may have voted")
		})
	}
}

// Who has heard nobody for T, and reads such late words first, promises nobody to be deaf to the new process: only an older one
// that asks can use the promise.
func TestALateMessageMakesNobodyDeaf(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(Second)
	first, reader := n.nodes[0], n.nodes[1]
	old := first.m.header(first.m.voterVer)
	n.cut[[2]int{first.i, reader.i}] = true
	first.kill()
	first.start(true)
	n.run(3 * Second)
	p := reader.m.members.find(first.id)
	require.Greater(t, p.newest(), old.Boot)
	reader.m.Step(n.now, Input{Kind: InMsg, From: first.id, Msg: &bus.Msg{Header: old, Body: &bus.Ping{}}})
	n.cut = map[[2]int]bool{}
	n.until(Second, "the new process is heard", func() bool { return p.boot == first.m.life })
}

// A voter that has forgotten its promises, in a set where too few others remember, has its seat again when every node that it knows has told what was
// decided. One that is away may know more: it is waited for, until an operator says that it will not come back.
func TestASeatWithoutAMajorityBesideIt(t *testing.T) {
	for name, voters := range map[string]int{"the only voter": 1, "one of two": 2} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, 3, 2*Second)
			n.create(1, 1)
			first, other, away := n.nodes[0], n.nodes[1], n.nodes[2]
			for _, x := range n.nodes {
				x.m.cfg.AutoVoters = false
			}
			away.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
			n.until(5*Second, "known to all", func() bool { return n.agree(3, 3) })
			first.ok(Admin{Kind: AdminVoters, Voters: []bus.NodeID{first.id, other.id}[:voters]})
			n.until(10*Second, "the voters vote", func() bool {
				return len(first.m.voters) == voters && first.m.voter.ver == first.m.voterVer && other.m.voterVer == first.m.voterVer
			})
			n.run(5 * Second)
			n.isolate(away.i, true)
			epoch, ver := first.m.rec(first.m.me.row.Shard).Epoch, first.m.voterVer
			twin := &bus.Older{Life: first.m.life, Inc: first.m.inc, Twin: true}
			first.step(Input{Kind: InMsg, From: other.id, Msg: &bus.Msg{Header: other.m.header(ver), Body: twin}})
			n.run(20 * Second)
			require.Zero(t, first.m.voter.ver)
			require.Nil(t, n.server(0))
			for _, x := range []*tnode{first, other} {
				x.ok(Admin{Kind: AdminForget, Node: away.id.String()})
			}
			n.until(10*Second, "served again", func() bool { return n.server(0) != nil })
			require.Greater(t, first.m.voter.ver, ver, "what was promised before counts no more")
			require.Greater(t, n.server(0).m.rec(first.m.me.row.Shard).Epoch, epoch)
		})
	}
}

// A node comes back with a state file that is older than what others have heard of it, with nobody beside it: it has forgotten as much as a twin.
func TestAnOldStateFileIsNoticed(t *testing.T) {
	for name, restarts := range map[string]int{"one start behind": 1, "and an incarnation": 2} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, 6, 2*Second)
			n.create(3, 1)
			n.run(Second)
			first := n.nodes[0]
			old := slices.Clone(first.disk)
			for range restarts {
				first.kill()
				first.start(false)
				n.run(5 * Second)
			}
			inc := first.m.inc
			first.kill()
			first.disk = old
			first.start(false)
			n.until(20*Second, "a new incarnation", func() bool { return first.m.inc > inc })
			n.until(20*Second, "all is well", func() bool {
				return n.agree(6, 6) && n.healthy(1) && !first.m.voter.lostPromises(first.m.cluster, first.m.voterVer)
			})
		})
	}
}

// A primary that is started anew with all its data leads on in the same epoch. What it had proposed before may have been accepted: it
// proposes that again, and nothing else under the same number.
func TestARestartedPrimaryRepeatsItsProposal(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	p, r := n.nodes[1], n.addNode()
	r.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
	n.until(5*Second, "known to all", func() bool { return n.agree(4, 4) })
	type number struct {
		shard      bus.ShardID
		epoch, seq uint64
	}
	named, died := map[number][]bus.Member{}, false
	n.check = func(x *tnode) {
		known := slices.Clone(x.m.recs)
		for _, g := range x.m.voter.regs {
			known = append(known, g.Rec)
		}
		for _, rec := range known {
			k := number{rec.Shard, rec.Epoch, rec.Seq}
			if was, ok := named[k]; ok {
				require.Equal(t, was, rec.ISR, "two records of one number")
			}
			named[k] = rec.ISR
		}
		if x == p && p.m.proposer.rec != nil && !died {
			died = true
			p.kill()
		}
	}
	r.ok(Admin{Kind: AdminReplicate, Node: p.id.String()})
	n.until(5*Second, "proposed", func() bool { return died })
	r.kill()
	r.start(false)
	p.start(true)
	n.until(20*Second, "the replica's new life is in the set", func() bool { return p.serves() && p.view.Rec.Has(r.m.member()) })
}

// While a doubled voter's two processes were each a majority with others, they may have had two records of one number decided.
// Everyone comes to believe in the same one, or in a newer one.
func TestTwoRecordsOfOneNumber(t *testing.T) {
	for name, otherPrevails := range map[string]bool{"the primary's prevails": false, "the other one prevails": true} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, 6, 2*Second)
			n.create(3, 1)
			n.run(Second)
			led, heir, far := n.nodes[0], n.nodes[3], n.nodes[5]
			rec := *led.m.rec(led.m.me.row.Shard)
			other := rec
			other.Primary = heir.m.member()
			for i := 0; i == 0 || prevails(&other, &rec) != otherPrevails; i++ {
				other.ISR = []bus.Member{other.Primary, n.nodes[i].m.member()}
				sortMembers(other.ISR)
			}
			i := slices.IndexFunc(far.m.recs, func(r bus.Rec) bool { return r.Shard == rec.Shard })
			far.m.members.toggleHash(rec.Shard, recHash(&rec)^recHash(&other))
			far.m.recs[i] = other
			n.until(20*Second, "one record, and it is served by", func() bool {
				for _, x := range n.nodes {
					if recHash(x.m.rec(rec.Shard)) != recHash(led.m.rec(rec.Shard)) {
						return false
					}
				}
				return n.server(0) != nil && n.healthy(1)
			})
		})
	}
}

// Who has heard of a node from a helper only is no helper himself: or in a partial mesh they tell one another for ever that a dead node lives.
func TestHearsayIsNotPassedOn(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	helper, told, asker, dead := n.nodes[0], n.nodes[1], n.nodes[2], n.nodes[5]
	answers := func(m *Machine) bool {
		e := m.Step(n.now, Input{Kind: InMsg, From: asker.id, Msg: &bus.Msg{Header: asker.m.header(asker.m.voterVer), Body: &bus.Probe{Target: dead.id}}})
		return slices.ContainsFunc(e.Send, func(x Envelope) bool {
			b, ok := x.Msg.Body.(*bus.Ping)
			return ok && x.To == asker.id && b.For == dead.id
		})
	}
	require.True(t, answers(told.m))
	dead.kill()
	n.run(Second)
	told.m.Step(n.now, Input{Kind: InMsg, From: helper.id, Msg: &bus.Msg{Header: helper.m.header(helper.m.voterVer), Body: &bus.Ping{Reply: true, For: dead.id}}})
	require.Zero(t, told.m.live.silent(told.m.members.find(dead.id)))
	require.False(t, answers(told.m))
}
