package core

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// threeCopies returns a shard in epoch 5 whose nodes have all restarted with the same files. Node 1 was the primary, and node 2 in sync.
func threeCopies() *shardCopies {
	s := &shardCopies{fenced: true, lastPrimary: bus.NodeID{1}}
	for id := range byte(3) {
		s.copies = append(s.copies, &rankedCopy{member: bus.NewMember(bus.NodeID{id + 1}, 1), position: positionAt(5, 100), evidence: reported, prospect: ready})
	}
	s.rec = &bus.Rec{Epoch: 5, Primary: s.copies[0].member, ISR: []bus.Member{s.copies[0].member, s.copies[1].member}}
	return s
}

func positionAt(epoch uint64, offset int64) bus.Position {
	return bus.Position{Marker: bus.Marker{Epoch: epoch, Boot: 1}, Offset: offset}
}

func (c *rankedCopy) silence() { *c = rankedCopy{member: c.member, empty: true} }

// failCache silences a primary that has no files.
func (s *shardCopies) failCache(recent *rankedCopy) {
	s.copies[0].silence()
	s.cache, s.needed, recent.recent = true, positionAt(5, 100), true
}

// loseMember silences the member of a strict shard, which the primary has listed as absent.
func (s *shardCopies) loseMember() {
	s.strict = true
	s.copies[1].silence()
	s.rec.Absent = &bus.AbsentMembers{IDs: []bus.NodeID{s.copies[1].member.ID}, Floor: positionAt(5, 100)}
}

// placeWithIDs runs placeUnmarked on copies that report their positions under these replication IDs.
func (s *shardCopies) placeWithIDs(ids ...bus.ReplID) {
	stats := make([]bus.Stat, len(ids))
	for i, c := range s.copies {
		stats[i] = bus.Stat{ReplID: ids[i], Marker: c.position.Marker, Offset: c.position.Offset}
	}
	placeUnmarked(s, stats)
}

// placeBranch places three unmarked copies. The member is ahead of the primary, and the outsider extends the member.
func (s *shardCopies) placeBranch() {
	for i, offset := range []int64{80, 90, 900} {
		s.copies[i].position = bus.Position{Offset: offset}
	}
	s.placeWithIDs(bus.ReplID{1}, bus.ReplID{2}, bus.ReplID{2})
}

func (s *shardCopies) winners() (all []*rankedCopy) {
	for _, c := range s.copies {
		if c.prospect == ready && s.awaited(c) == nil {
			all = append(all, c)
		}
	}
	return all
}

func TestChoosingACopy(t *testing.T) {
	type shard struct {
		*shardCopies
		primary, member, outsider *rankedCopy
	}
	// Each case changes the shard and returns the winner, or nil if the shard must wait.
	for name, arrange := range map[string]func(shard) *rankedCopy{
		"a tie goes to the last primary":       func(s shard) *rankedCopy { return s.primary },
		"a tie goes to an intact member first": func(s shard) *rankedCopy { s.member.intact = true; return s.member },
		"an outsider with more wins":           func(s shard) *rankedCopy { s.outsider.position.Offset++; return s.outsider },
		"a longer abandoned branch loses":      func(s shard) *rankedCopy { s.member.position = positionAt(4, 900); return s.primary },
		"an equal copy's load is not awaited":  func(s shard) *rankedCopy { s.primary.prospect = later; return s.member },
		"the last primary is awaited":          func(s shard) *rankedCopy { s.primary.silence(); return nil },
		"async mode gives up a silent member":  func(s shard) *rankedCopy { s.member.silence(); return s.primary },
		"strict mode awaits a silent member":   func(s shard) *rankedCopy { s.strict = true; s.member.silence(); return nil },
		"a forgotten primary counts as blank":  func(s shard) *rankedCopy { s.copies = s.copies[1:]; return s.member },
		"validity factor 0 gives up a primary": func(s shard) *rankedCopy { s.anyAge = true; s.primary.silence(); return s.member },
		"a node that just fell silent delays":  func(s shard) *rankedCopy { s.outsider.silence(); s.outsider.mayReturn = true; return nil },
		"a relayed position proves nothing":    func(s shard) *rankedCopy { s.primary.evidence, s.primary.prospect = indirect, later; return nil },
		"a possible new replica delays":        func(s shard) *rankedCopy { s.newcomer = &rankedCopy{}; return nil },
		"an intact copy ignores a possible new replica": func(s shard) *rankedCopy {
			s.newcomer, s.member.intact = &rankedCopy{}, true
			return s.member
		},
		"an absent member is not awaited":                  func(s shard) *rankedCopy { s.loseMember(); return s.primary },
		"an absent member is awaited below its floor":      func(s shard) *rankedCopy { s.loseMember(); s.rec.Absent.Floor.Offset++; return nil },
		"an absent member is awaited after a later marker": func(s shard) *rankedCopy { s.loseMember(); s.rec.Absent.Floor.Marker.Boot--; return nil },
		"a failed cache is given up at once": func(s shard) *rankedCopy {
			s.failCache(s.member)
			s.primary.mayReturn = true
			return s.member
		},
		"a cache that has shut down is given up": func(s shard) *rankedCopy {
			s.failCache(s.member)
			s.primary.evidence, s.primary.intact, s.primary.position, s.primary.exit = reported, true, positionAt(5, 200), &bus.Exit{}
			return s.member
		},
		"a cache's higher copy goes first": func(s shard) *rankedCopy {
			s.failCache(s.member)
			s.outsider.position.Offset++
			return s.outsider
		},
		"a cache's old copies wait":                func(s shard) *rankedCopy { s.failCache(s.primary); s.primary.recent = false; return nil },
		"a cache's copy must follow its last move": func(s shard) *rankedCopy { s.failCache(s.member); s.needed.Offset++; return nil },
		"strict mode awaits a cache":               func(s shard) *rankedCopy { s.failCache(s.member); s.strict = true; return nil },
		"a cache's keeper is awaited": func(s shard) *rankedCopy {
			s.failCache(s.member)
			s.rec.Epoch, s.rec.Keepers = 6, []bus.NodeID{s.outsider.member.ID}
			s.outsider.silence()
			return nil
		},
		"a restored primary wins with less": func(s shard) *rankedCopy {
			s.primary.restored, s.primary.position = true, positionAt(1, 1)
			return s.primary
		},
		"a strict candidate below the floor awaits former members": func(s shard) *rankedCopy {
			s.strict, s.floor = true, positionAt(5, 101)
			s.outsider.silence()
			return nil
		},
		"an older release's primary beats a marked, abandoned branch": func(s shard) *rankedCopy {
			s.primary.position, s.member.position, s.outsider.position = bus.Position{Offset: 100}, positionAt(4, 90), positionAt(4, 900)
			placeUnmarked(s.shardCopies, []bus.Stat{{Offset: 100}, {Offset: 90}, {Offset: 900}})
			return s.primary
		},
		"an abandoned branch that extends an unmarked member loses": func(s shard) *rankedCopy {
			old, successor := bus.ReplID{1}, bus.ReplID{2}
			s.primary.position, s.member.position, s.outsider.position = bus.Position{Offset: 100}, bus.Position{Offset: 90}, bus.Position{Offset: 900}
			placeUnmarked(s.shardCopies, []bus.Stat{{ReplID: successor, ReplID2: old, Offset: 100}, {ReplID: old, Offset: 90}, {ReplID: old, Offset: 900}})
			return s.primary
		},
		"an unmarked outsider that extends a marked copy wins": func(s shard) *rankedCopy {
			earlier, history := bus.ReplID{1}, bus.ReplID{2}
			s.primary.position, s.outsider.position = positionAt(4, 50), bus.Position{Offset: 200}
			placeUnmarked(s.shardCopies, []bus.Stat{
				{ReplID: earlier, Marker: s.primary.position.Marker, Offset: 50},
				{ReplID: history, Marker: s.member.position.Marker, Offset: 100},
				{ReplID: history, Offset: 200},
			})
			return s.outsider
		},
		"an unmarked outsider that extends the best unmarked copy wins": func(s shard) *rankedCopy {
			s.placeBranch()
			return s.outsider
		},
		"an outsider inherits nothing from an unmarked copy that cannot win": func(s shard) *rankedCopy {
			s.member.prospect = never
			s.placeBranch()
			return s.primary
		},
		"an outsider inherits nothing from an unmarked copy that is still loading": func(s shard) *rankedCopy {
			s.overdue, s.primary.intact, s.member.prospect = true, true, later
			s.placeBranch()
			return s.primary
		},
		"an outsider inherits nothing from an unmarked copy below the floor": func(s shard) *rankedCopy {
			s.floor = positionAt(5, 100)
			s.placeBranch()
			return s.member
		},
		"an unmarked member's files win under the ID of a restarted primary": func(s shard) *rankedCopy {
			s.member.position, s.outsider.position = bus.Position{Offset: 900}, positionAt(5, 90)
			s.placeWithIDs(bus.ReplID{2}, bus.ReplID{1}, bus.ReplID{2})
			return s.member
		},
		"deletions on an unmarked member count": func(s shard) *rankedCopy {
			s.member.position, s.member.empty, s.member.intact = bus.Position{Offset: 200}, true, true
			placeUnmarked(s.shardCopies, []bus.Stat{{Offset: 100}, {Offset: 200, Flags: bus.StatEmpty}, {Offset: 100}})
			return s.member
		},
		"a cold start awaits a higher copy's load": func(s shard) *rankedCopy {
			s.overdue, s.outsider.prospect, s.outsider.position.Offset = true, later, 101
			return nil
		},
		"an intact member awaits a load only for T": func(s shard) *rankedCopy {
			s.overdue, s.member.intact, s.primary.prospect, s.primary.position.Offset = true, true, later, 101
			return s.member
		},
		"an intact member must reach a clean stop": func(s shard) *rankedCopy {
			s.member.intact, s.primary.prospect, s.primary.binding, s.primary.position.Offset = true, never, true, 101
			return nil
		},
		"a keeper is awaited until the successor has saved": func(s shard) *rankedCopy {
			s.rec.Epoch, s.rec.Keepers = 6, []bus.NodeID{s.outsider.member.ID}
			s.outsider.silence()
			return nil
		},
		"a report does not vouch while the primary can commit": func(s shard) *rankedCopy {
			s.strict, s.fenced, s.member.intact, s.member.prospect = true, false, true, never
			s.primary.silence()
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := threeCopies()
			if want := arrange(shard{s, s.copies[0], s.copies[1], s.copies[2]}); want == nil {
				require.Empty(t, s.winners())
			} else {
				require.Equal(t, []*rankedCopy{want}, s.winners())
			}
		})
	}
}

func TestRunningNodesAgreeOnTheHighestCopy(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		s := threeCopies()
		s.strict, s.overdue = r.IntN(2) == 0, r.IntN(2) == 0
		s.rec.Keepers = []bus.NodeID{s.copies[r.IntN(3)].member.ID}
		for _, c := range s.copies {
			c.position, c.intact, c.empty = positionAt(3+r.Uint64N(3), r.Int64N(3)), r.IntN(3) == 0, r.IntN(4) == 0
		}
		winners := s.winners()
		require.Len(t, winners, 1)
		for _, c := range s.copies {
			require.GreaterOrEqual(t, winners[0].position.Compare(c.position), 0)
		}
	}
}

func TestFormerPrimaryCountsUntilItsSuccessorHasSaved(t *testing.T) {
	for _, wayOut := range []string{"return", "takeover"} {
		n, old, successor := sixWithData(t)
		successor.local.Unsaved = true
		old.ok(Admin{Kind: AdminLeave, Handover: true})
		n.run(Second)
		old.crash()
		successor.kill()
		successor.start(false)
		n.run(20 * Second)
		require.Equal(t, old.id, successor.view.Wait.Node)
		require.Regexp(t, `^waiting for \w+ \(127.0.0.1:7000\).* TAKEOVER on \w+ \(127.0.0.1:7003\) .* loses`, successor.lastEvent(EvElectionLost).Text)

		winner := old
		if wayOut == "return" {
			old.start(true)
		} else {
			winner = successor
			successor.ok(Admin{Kind: AdminFailover, Mode: FailoverTakeover})
		}
		n.until(2*Second, wayOut, func() bool { return winner.serves() && successor.view.Wait.Node.IsZero() })
	}
}

func TestAnnouncedExitElectsOnlyACompleteReplica(t *testing.T) {
	for _, final := range []int64{100, 101} {
		n, primary, replica := sixWithData(t)
		primary.ok(Admin{Kind: AdminLeave})
		primary.ok(Admin{Kind: AdminStopped, Final: bus.Position{Marker: primary.view.Marker.Marker, Offset: final}, Saved: true})
		require.False(t, primary.serves())
		n.run(50 * Millisecond)
		primary.crash()
		if final == replica.local.Offset {
			n.until(300*Millisecond, "an election long before the node timeout", replica.serves)
		} else {
			n.run(20 * Second)
			require.Equal(t, primary.id, replica.view.Wait.Node)
		}
	}
}

func TestAllNodesNameTheSilentMember(t *testing.T) {
	s := threeCopies()
	s.strict, s.copies[0].position.Offset = true, 200
	s.copies[1].silence()
	require.Same(t, s.copies[1], s.awaited(s.copies[0]))
	require.Same(t, s.copies[1], s.awaited(s.copies[2]))
}

func TestVotersRelayTheReportsOfRestartedMembers(t *testing.T) {
	n, primary, replica := sixWithData(t)
	primary.crash()
	replica.crash()
	primary.local.Offset, n.cut[[2]int{primary.i, replica.i}] = 50, true
	primary.start(false)
	replica.start(false)
	n.until(6*Second, "the higher copy serves", replica.serves)
}

func TestRemovedReplicaIsNotElectedAfterSlotsMoved(t *testing.T) {
	n, primary, replica := sixWithData(t)
	replica.unfed, primary.local.Offset, primary.local.Late = true, 900, 1
	n.until(Second, "removed", func() bool { return len(primary.view.Rec.ISR) == 1 })
	n.nodes[1].ok(Admin{Kind: AdminMoveSlots, Slots: slotsOf(6000, 6000), Node: primary.id.String()})
	primary.crash()
	for _, x := range n.nodes[1:] {
		x.m.voter.register(replica.view.Shard).floor = replica.local.Offset // no renewal has followed the migration
	}
	n.run(10 * Second)
	require.Equal(t, primary.id, replica.view.Wait.Node)
}

func TestReplicasTakeTurnsToJoin(t *testing.T) {
	n := newNet(t, 0, 2*Second)
	n.cfg.Strict = true // the test's data side then reports no replica as caught up
	for range 3 {
		n.addNode()
	}
	primary, required := n.nodes[0], map[bus.NodeID]bool{}
	n.check = func(x *tnode) { x.local.InSync, x.local.Caught = x.inSync.Tok, 1<<len(x.inSync.Members)-1 }
	n.create(1, 2)
	n.check, primary.local.Caught = nil, 0
	for _, x := range n.nodes[1:] {
		x.crash()
		x.start(false)
	}
	n.until(10*Second, "both have had a turn", func() bool {
		required[primary.m.inSync.joining.ID] = true
		return required[n.nodes[1].id] && required[n.nodes[2].id]
	})
}

func TestHungReplicaIsNotRequiredAgain(t *testing.T) {
	n, primary, replica := sixWithData(t)
	replica.stop()
	primary.local.Offset, primary.local.Late = 200, 1
	n.until(Second, "removed", func() bool { return len(primary.inSync.Members) == 0 })
	primary.local.Late = 0
	removal := primary.inSync.Tok
	n.run(Second)
	require.Equal(t, removal, primary.inSync.Tok)
	replica.resume()
	n.until(2*Second, "it joins again", func() bool { return len(primary.view.Rec.ISR) == 2 })
}

// A replica with a slow disk proposes late. The primary that its promise has fenced must not elect itself in between.
func TestTakeoverOutlastsTheFencedPrimary(t *testing.T) {
	n := newNet(t, 2, 2*Second)
	n.create(1, 1)
	n.run(4 * Second)
	n.lag = map[bus.Kind]Mono{bus.KindAccept: 500 * Millisecond}
	n.nodes[1].unfed, n.nodes[1].local.LinkUp = true, false
	n.nodes[0].local.Offset += 100 // rules out a handover
	n.nodes[1].ok(Admin{Kind: AdminFailover, Mode: FailoverTakeover})
	n.until(8*Second, "the replica serves", n.nodes[1].serves)
}

func TestRestartedPrimaryWaitsForADeadReplica(t *testing.T) {
	const timeout = 10 * Second
	for name, c := range map[string]struct {
		alone, down, wait Mono
		offset            int64
	}{
		"not at all with every write":   {alone: 2 * timeout, offset: 100},
		"briefly with older files":      {alone: 3 * timeout, offset: 50, wait: startupGrace},
		"fully if they failed together": {down: 3 * timeout, offset: 100, wait: 2 * timeout},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, 6, timeout)
			n.create(3, 1)
			primary, replica := n.nodes[0], n.nodes[3]
			primary.local.Offset, primary.local.Keys, primary.local.Empty = 100, 1, false
			n.run(timeout)
			replica.crash()
			n.run(c.alone)
			primary.crash()
			n.run(c.down)
			primary.local.Offset = c.offset
			primary.start(false)
			began := n.now
			n.until(3*timeout, "the primary serves", primary.serves)
			require.InDelta(t, int64(c.wait), int64(n.now-began), float64(3*Second))
		})
	}
}

func TestRestartedPrimaryWaitsOnlyForASpareThatHasNotFailed(t *testing.T) {
	const timeout = 10 * Second
	for name, c := range map[string]struct {
		spareDown Mono
		waits     bool
	}{
		"the spare has just stopped": {waits: true},
		"the spare has failed":       {spareDown: 3 * timeout},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, 4, timeout)
			n.create(3, 0)
			primary, spare := n.nodes[0], n.nodes[3]
			spare.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
			primary.local.Offset, primary.local.Keys, primary.local.Empty = 100, 1, false
			n.run(timeout)
			spare.crash()
			n.run(c.spareDown)
			primary.crash()
			primary.local.Offset = 50
			primary.start(false)
			waited := n.until(timeout, "the primary serves", primary.serves)
			require.Equal(t, c.waits, waited >= startupGrace, "waited %d ms", waited/Millisecond)
		})
	}
}

// One replica builds on the chosen record, and the other on a proposal that was never chosen.
func TestCandidatesWithDifferentBasesDoNotBothGiveWay(t *testing.T) {
	for _, proposed := range []bool{false, true} {
		s := threeCopies()
		first, second := s.copies[1], s.copies[2]
		s.copies[0].silence()
		first.intact, second.intact = true, true
		if proposed {
			s.rec = &bus.Rec{Epoch: 6, Primary: second.member, ISR: []bus.Member{first.member, second.member}}
		}
		require.Equal(t, []*rankedCopy{first}, s.winners(), "proposed: %t", proposed)
	}
}
