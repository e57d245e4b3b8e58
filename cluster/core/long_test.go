//go:build integration

package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// Each rule here is switched off in turn, in a run made for it: what it prevents must not
// happen with it and must happen without. Rules that only lost writes or rare timings can show
// (first-record, no-fence, lease-from-receipt, no-freeze, no-copy, no-version,
// install-noquarantine, voter-accepts-old, found-anew) are cluster/sim's to prove over many seeds.
func TestAblationsBite(t *testing.T) {
	twoLeased := func(n *net) bool {
		a, b := n.nodes[0], n.nodes[3]
		return a.lease > n.now && b.lease > n.now && a.m.Inspect().Leading && b.m.Inspect().Leading
	}
	force := func(n *net) {
		n.nodes[3].step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminFailover, Mode: FailoverForce}})
	}
	watched := func(n *net, d Mono, bad func(*net) bool) bool {
		for end := n.now + d; n.now < end; n.run(Millisecond) {
			if bad(n) {
				return true
			}
		}
		return false
	}
	written := func(n *net) {
		x := n.nodes[0]
		x.local.Offset, x.local.Empty, x.local.Keys = 100, false, 1
		n.run(Second)
	}
	lost := func(n *net) bool { // the shard of slot 0 is served from less than was written
		s := n.server(0)
		return s != nil && s.local.Offset < 100
	}
	for name, tc := range map[string]struct {
		rule Rule
		bad  func(*net) bool
	}{
		"nolease-wait: the old primary's lease still runs": {RuleLeaseWait, func(n *net) bool {
			n.isolate(0, true)
			force(n)
			return watched(n, Second, twoLeased)
		}},
		"noquarantine: restarted voters have forgotten whom they leased": {RuleQuarantine, func(n *net) bool {
			n.isolate(0, true)
			for _, i := range []int{1, 2, 4, 5} {
				n.nodes[i].kill()
				n.nodes[i].start(true)
			}
			force(n)
			return watched(n, 1500*Millisecond, twoLeased)
		}},
		"no-lease-check: a primary alone never stops": {RuleLeaseCheck, func(n *net) bool {
			n.isolate(0, true)
			return watched(n, 4*Second, twoLeased)
		}},
		"no-incarnation: an emptied primary leads on": {RuleIncarnation, func(n *net) bool {
			written(n)
			n.nodes[0].kill()
			n.nodes[0].start(false)
			return watched(n, 5*Second, lost)
		}},
		"any-replica: a replica that never was in sync wins (its empty data stops it as well)": {RuleEligible | RuleRestartedCopies, func(n *net) bool {
			n.nodes[3].local = Local{Empty: true}
			n.nodes[3].kill()
			n.run(100 * Millisecond)
			written(n)
			n.nodes[0].kill()
			n.nodes[3].start(false)
			return watched(n, 6*Second, lost)
		}},
		"nofsync-promise: a voter forgets a promise": {RulePromiseSave, func(n *net) bool {
			n.nodes[0].kill()
			force(n)
			was := *n.nodes[1].m.voter.register(n.nodes[3].m.me.row.Shard)
			for was.Promised == 1 { // stop between promise and record
				n.run(Millisecond / 4)
				was = *n.nodes[1].m.voter.register(was.Shard)
			}
			require.Equal(n.t, uint64(1), was.Rec.Epoch)
			n.nodes[1].kill()
			n.nodes[1].start(true)
			return n.nodes[1].m.voter.register(was.Shard).Promised < was.Promised
		}},
		"nofsync-record: a voter forgets a record": {RuleRecordSave, func(n *net) bool {
			n.pin(0, 1, 2) // a voter change would save the record
			n.nodes[3].ok(Admin{Kind: AdminFailover})
			n.run(Second)
			was := *n.nodes[1].m.voter.register(n.nodes[3].m.me.row.Shard)
			n.nodes[1].kill()
			n.nodes[1].start(true)
			return was.Rec.Newer(&n.nodes[1].m.voter.register(was.Shard).Rec)
		}},
		"no-slot-ballot: two changes of the map, one of them lost": {RuleSlotBallot, func(n *net) bool {
			n.noise, n.jitter = &rng{5}, 5*Millisecond
			for s := range uint16(60) {
				for i := range 3 {
					n.nodes[i].step(Input{Kind: InAdmin, Admin: &Admin{Kind: AdminSetSlotNode, Slot: s*3 + uint16(i), Node: n.nodes[(i+1+int(s))%3].id.String()}})
				}
				maps := map[uint64]string{}
				for range 100 {
					n.run(Millisecond)
					for _, x := range n.nodes {
						id := signature(x.view)
						if old, ok := maps[x.view.SlotVer]; ok && old != id {
							return true
						}
						maps[x.view.SlotVer] = id
					}
				}
			}
			return false
		}},
		"no-ban: gossip brings a forgotten node back": {RuleBan, func(n *net) bool {
			id := n.nodes[5].id
			n.nodes[5].kill()
			n.nodes[0].ok(Admin{Kind: AdminForget, Node: id.String()})
			row := n.nodes[1].m.me.row
			row.ID = id
			row.Ver = 1 << 40
			n.nodes[1].step(Input{Kind: InTick})
			n.nodes[0].step(Input{Kind: InMsg, From: n.nodes[1].id, Msg: &bus.Msg{Header: n.nodes[1].m.header(n.nodes[1].m.voterVer), Body: &bus.Table{Rows: []bus.Row{row}}}})
			return n.nodes[0].m.members.find(id) != nil
		}},
		"no-cluster-id: a node of another cluster is listened to": {RuleClusterID, func(n *net) bool {
			h := n.nodes[1].m.header(n.nodes[1].m.voterVer)
			h.Cluster, h.Epoch = 77, 1000
			n.nodes[0].step(Input{Kind: InMsg, From: n.nodes[1].id, Msg: &bus.Msg{Header: h, Body: &bus.Ping{Reply: true}}})
			return n.nodes[0].m.epoch >= 1000
		}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, off := range []Rule{0, tc.rule} {
				n := newNet(t, 0, 2*Second)
				n.cfg.Omit = off
				for range 6 {
					n.addNode()
				}
				n.create(3, 1)
				n.run(Second)
				require.Equal(t, off != 0, tc.bad(n), "rule off: %v", off != 0)
			}
		})
	}
}

// The founder dies for good at any moment of its attempt: the others finish it, or make another one, and its replica
// leads its shard. Whatever the founder has installed is what they have when it comes back.
func TestFounderDiesForGood(t *testing.T) {
	for after := Mono(0); after < 10*Millisecond; after += Millisecond {
		for _, primaries := range []int{3, 4, 5} {
			n := unformed(t, primaries, 2*Second)
			n.founding(after)
			f := n.nodes[0]
			f.kill()
			n.until(10*Second, "its replica leads", func() bool { return n.server(0) == n.nodes[primaries] })
			f.start(false)
			n.until(20*Second, "whole", func() bool { return f.m.isReplica() && n.healthy(1) })
		}
	}
}

// It was only stopped, and goes on with all answers to its proposal when the others have finished it.
func TestFounderIsStoppedAndGoesOn(t *testing.T) {
	for after := Mono(0); after < 10*Millisecond; after += Millisecond {
		n := unformed(t, 4, 2*Second)
		n.founding(after)
		f := n.nodes[0]
		f.stop()
		n.check = func(*tnode) {
			require.False(t, f.serves() && n.nodes[4].serves(), "two serve slot 0: %s", n.dump())
		}
		n.until(10*Second, "its replica leads", func() bool { return n.server(0) == n.nodes[4] })
		held := f.held
		f.paused, f.held = false, nil
		for _, g := range held {
			g() // the network fails the test on a second first voter set
		}
		n.until(20*Second, "whole", func() bool { return f.m.isReplica() && n.healthy(1) })
	}
}

// The successor's first write arrives at various moments around the start of the restored node.
func TestRestoreNeverDiscardsASuccessorsWrite(t *testing.T) {
	outcomes := map[bool]int{}
	for delay := Millisecond; delay < 4*Second; delay *= 2 {
		n, primary, _ := sixWithData(t)
		led, successor := primary.stopWithHandover()
		primary.boot(Boot{RestoredFrom: led})
		n.run(delay)
		written := successor.serves() && successor.local.Paused == 0
		if written {
			successor.local.Unchanged = 0
			successor.local.Offset++
			n.check = func(*tnode) { require.Greater(t, successor.lease, n.now, "the successor lost its lease") }
		}
		n.run(5 * Second)
		require.Equal(t, written, successor.serves(), "write after %d ms", delay/Millisecond)
		require.Equal(t, !written, primary.serves())
		outcomes[written]++
	}
	require.Len(t, outcomes, 2)
}

// Above MeshLimit nodes keep few connections, and a death is known everywhere all the same.
func TestPartialMesh(t *testing.T) {
	n := newNet(t, 0, 2*Second)
	n.cfg.MeshLimit = 8
	for range 40 {
		n.addNode()
	}
	n.create(10, 1)
	for i := 20; i < 40; i++ {
		n.nodes[i].ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
	}
	n.until(30*Second, "40 nodes", func() bool { return n.agree(40, 40) && n.healthy(1) })
	n.run(3 * Second)
	links := 0
	for _, x := range n.nodes {
		links = max(links, len(x.m.live.neighbors))
	}
	require.Less(t, links, 31, "log2(40)+4 peers and 20 voters")
	before, msgs := n.bytes, n.count()
	n.run(10 * Second)
	t.Logf("at most %d connections; idle: %d bytes/s and %d messages/s a node", links, (n.bytes-before)/400, (n.count()-msgs)/400)

	dead := n.nodes[25] // neither a voter nor a member of any shard
	dead.kill()
	d := n.until(5*Second, "its failure is known everywhere (S17)", func() bool {
		for _, x := range n.nodes {
			if x.up {
				if i, ok := x.view.Find(dead.id); !ok || x.view.Nodes[i].FlagsText() != "master,fail" {
					return false
				}
			}
		}
		return true
	})
	t.Logf("failure known everywhere after %d ms", d/Millisecond)

	n.nodes[9].kill()
	owned := uint16(16383)
	d = n.until(2600*Millisecond, "served again", func() bool { return n.server(owned) != nil })
	t.Logf("served again after %d ms", d/Millisecond)
	n.until(2*Second, "one view", func() bool { return n.agree(40, 40) })
}

func TestLargeMeshIsQuietAndFailsOverInTime(t *testing.T) {
	const nodes, timeout = 36, 6 * Second
	n := newNet(t, nodes, timeout)
	n.create(nodes/2, 1)
	n.run(timeout)
	require.Less(t, n.sent[bus.KindTable], nodes*nodes, "table exchanges while forming")

	before := n.sent[bus.KindPing]
	n.run(2 * timeout)
	require.Less(t, n.sent[bus.KindPing]-before, 6*nodes*nodes, "three pings per peer and timeout")

	n.nodes[0].kill()
	n.until(timeout*11/10, "promoted", func() bool { return n.server(0) != nil })
}
