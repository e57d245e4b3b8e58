package core

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// voterFixture is a voter of a formed cluster, which has just renewed the lease of another shard's primary.
type voterFixture struct {
	*voter
	r                *shardRegister
	primary, replica *peer
}

// eachVoterCase runs each case on a new cluster. A case returns whether the voter behaved as its name says.
func eachVoterCase(t *testing.T, cases map[string]func(f voterFixture) bool) {
	for name, holds := range cases {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, 6, 2*Second)
			n.create(3, 1)
			v := &n.nodes[1].m.voter
			f := voterFixture{voter: v, primary: v.members.find(n.nodes[0].id), replica: v.members.find(n.nodes[3].id)}
			f.r = v.register(f.primary.row.Shard)
			require.True(t, f.r.heldBy(f.primary) && v.leaseLeft(f.r) > 0)
			require.True(t, holds(f))
		})
	}
}

// answerTo returns the voter's answer if it has the type T, and otherwise nil.
func answerTo[T bus.Body](f voterFixture, p *peer, request bus.Body) T {
	return answerIn[T](f, p, &bus.Msg{Header: bus.Header{VoterVer: f.ver, Inc: p.statInc}, Body: request})
}

func answerIn[T bus.Body](f voterFixture, p *peer, request *bus.Msg) (answer T) {
	f.out.effects.Send = nil
	clear(f.out.dirty)
	f.step(p, request)
	if sent := f.out.effects.Send; len(sent) > 0 {
		answer, _ = sent[0].Msg.Body.(T)
	}
	return answer
}

func (f voterFixture) request(p *peer, why bus.VoteReason) *bus.VoteReq {
	return &bus.VoteReq{Shard: f.r.Shard, Epoch: f.r.Promised + 1, Cand: f.members.incarnationOf(p), Reason: why, Surveyed: true}
}

func (f voterFixture) approves(p *peer, b *bus.VoteReq) bool {
	return answerTo[*bus.VoteAck](f, p, b) != nil
}

func (f voterFixture) votes(p *peer, why bus.VoteReason) bool {
	return f.approves(p, f.request(p, why))
}

func (f voterFixture) renews() bool { return f.leases(f.primary, f.r.Rec.Epoch) }

func (f voterFixture) savesRegister() bool { return f.out.dirty["reg."+f.r.Shard.String()] }

func (f voterFixture) endLease() { f.r.leaseUntil = 0 }

// leaseToClone gives the lease to another process with the primary's ID.
func (f voterFixture) leaseToClone() { f.r.holderBootID++ }

// acceptMapWithoutTheShard leaves an accepted slot map whose outcome is unknown.
func (f voterFixture) acceptMapWithoutTheShard() {
	f.slots.Ver, f.slots.Spans = f.chosen.slots.ver+1, nil
}

// rollBack returns the position of a primary that has restarted with less than it vouched for.
func (f voterFixture) rollBack() bus.Stat {
	f.r.floor = 100
	return bus.Stat{Flags: bus.StatResumed, Offset: 99}
}

// leases reports whether the voter grants p the lease of an epoch.
func (f voterFixture) leases(p *peer, epoch uint64) bool {
	return answerTo[*bus.LeaseAck](f, p, &bus.LeaseReq{Shard: f.r.Shard, Epoch: epoch, TSend: 1, Duration: int64(f.t())}) != nil
}

func TestWinnerOfAForcedElectionGetsItsLease(t *testing.T) {
	eachVoterCase(t, map[string]func(voterFixture) bool{
		"from a voter that refused the vote": func(f voterFixture) bool {
			b := f.request(f.replica, bus.VoteForce)
			refused := !f.approves(f.replica, b) && !f.renews()
			f.endLease()
			return refused && f.leases(f.replica, b.Epoch)
		},
		"with its first record": func(f voterFixture) bool {
			b := f.request(f.replica, bus.VoteForce)
			refused := !f.approves(f.replica, b)
			f.endLease()
			rec := f.r.Rec
			rec.Epoch, rec.Primary = b.Epoch, b.Cand
			ack := answerTo[*bus.AcceptAck](f, f.replica, &bus.Accept{Rec: rec, TSend: 1, Duration: int64(f.t())})
			return refused && ack != nil && ack.TSend == 1
		},
		"after it repeated the request during the voter's save": func(f voterFixture) bool {
			f.endLease()
			f.cfg.AsyncSaves = true
			b := f.request(f.replica, bus.VoteTakeover)
			return f.approves(f.replica, b) && !f.approves(f.replica, b) && f.leases(f.replica, b.Epoch)
		},
	})
}

func TestVotesWaitForLeases(t *testing.T) {
	eachVoterCase(t, map[string]func(voterFixture) bool{
		"only a bump skips the primary's own lease": func(f voterFixture) bool {
			return !f.votes(f.replica, bus.VoteSilence) && !f.votes(f.primary, bus.VoteCold) && f.votes(f.primary, bus.VoteBump) && f.savesRegister()
		},
		"a later incarnation cannot bump": func(f voterFixture) bool {
			f.primary.statInc++
			return !f.votes(f.primary, bus.VoteBump)
		},
		"a bump waits for another node's lease": func(f voterFixture) bool {
			f.r.holder, f.r.holderBootID = f.replica.row.ID, f.replica.boot
			return !f.votes(f.primary, bus.VoteBump)
		},
		"a release does not end a clone's lease": func(f voterFixture) bool {
			f.leaseToClone()
			b := f.request(f.primary, bus.VoteHandover)
			b.Released = f.r.leaseEpoch
			return !f.approves(f.primary, b)
		},
		"a restarted voter waits although it knows of no lease": func(f voterFixture) bool {
			f.r.leaseUntil, f.r.leaseEpoch, f.r.quarantineUntil = 0, 0, f.now+Second
			return !f.votes(f.replica, bus.VoteSilence)
		},
		"a bump keeps the lease, and a rival's promise ends it": func(f voterFixture) bool {
			first := f.votes(f.primary, bus.VoteBump)
			kept := first && f.votes(f.primary, bus.VoteBump) && f.renews()
			f.endLease()
			return kept && f.votes(f.replica, bus.VoteBump) && !f.renews() && f.votes(f.primary, bus.VoteBump) && !f.renews()
		},
		"a primary that stands again gives up its lease": func(f voterFixture) bool {
			f.endLease()
			return f.votes(f.primary, bus.VoteCold) && !f.renews()
		},
	})
}

func TestConditionsOfAVote(t *testing.T) {
	eachVoterCase(t, map[string]func(voterFixture) bool{
		"no successor while the slots are undecided": func(f voterFixture) bool {
			f.endLease()
			f.acceptMapWithoutTheShard()
			return !f.votes(f.replica, bus.VoteSilence) && f.votes(f.primary, bus.VoteBump)
		},
		"an outdated map delays nothing": func(f voterFixture) bool {
			f.endLease()
			f.slots.Spans = nil
			return f.votes(f.replica, bus.VoteSilence)
		},
		"a shard is new only once": func(f voterFixture) bool {
			f.endLease()
			refused := !f.votes(f.replica, bus.VoteNewShard)
			f.r.Rec = bus.Rec{}
			return refused && f.votes(f.replica, bus.VoteNewShard)
		},
		"a rolled back primary needs an operator": func(f voterFixture) bool {
			f.endLease()
			votes := func(why bus.VoteReason) bool {
				b := f.request(f.primary, why)
				b.Stat = f.rollBack()
				return f.approves(f.primary, b)
			}
			return !votes(bus.VoteSilence) && !votes(bus.VoteCold) && votes(bus.VoteTakeover)
		},
		"a node stands only for itself": func(f voterFixture) bool {
			f.endLease()
			return !f.approves(f.primary, f.request(f.replica, bus.VoteSilence))
		},
		"an epoch goes to one candidate, which may ask again": func(f voterFixture) bool {
			f.endLease()
			first, rival := f.request(f.replica, bus.VoteSilence), f.request(f.primary, bus.VoteSilence)
			return f.approves(f.replica, first) && !f.approves(f.primary, rival) && f.approves(f.replica, first)
		},
		"a repeated vote waits for the disk": func(f voterFixture) bool {
			f.endLease()
			f.cfg.AsyncSaves = true
			b := f.request(f.replica, bus.VoteSilence)
			return f.approves(f.replica, b) && !f.approves(f.replica, b) && f.votes(f.replica, bus.VoteSilence)
		},
		"only a member votes": func(f voterFixture) bool {
			f.config.voters = without(f.config.voters, f.self)
			return !f.votes(f.primary, bus.VoteBump) && !f.renews()
		},
	})
}

func TestPriorityOfForcedCandidates(t *testing.T) {
	eachVoterCase(t, map[string]func(voterFixture) bool{
		"FORCE stops renewals and bumps": func(f voterFixture) bool {
			f.replica.statInc++ // outside the set, which async mode allows
			return !f.votes(f.replica, bus.VoteForce) && !f.renews() && !f.votes(f.primary, bus.VoteBump)
		},
		"an automatic candidate stops no renewal": func(f voterFixture) bool { return !f.votes(f.replica, bus.VoteSilence) && f.renews() },
		"strict FORCE counts only from the newest set": func(f voterFixture) bool {
			f.cfg.Strict = true
			f.replica.statInc++
			ignored := !f.votes(f.replica, bus.VoteForce) && f.renews()
			f.r.Rec.Seq++
			f.r.Rec.ISR = []bus.Member{f.r.Rec.Primary, f.members.incarnationOf(f.replica)}
			return ignored && !f.votes(f.replica, bus.VoteForce) && !f.renews()
		},
		"the promise holds back automatic candidates for a while": func(f voterFixture) bool {
			f.endLease()
			held := f.votes(f.replica, bus.VoteTakeover) && !f.votes(f.primary, bus.VoteCold) && f.votes(f.replica, bus.VoteTakeover)
			f.now += f.t()
			return held && f.votes(f.primary, bus.VoteCold)
		},
	})
}

// nextRecord returns the primary's next record, with a request for a lease.
func (f voterFixture) nextRecord() *bus.Accept {
	b := &bus.Accept{Rec: f.r.Rec, TSend: 1, Duration: int64(f.t())}
	b.Rec.Seq++
	return b
}

func (f voterFixture) accepts(p *peer, b *bus.Accept) bool {
	return answerTo[*bus.AcceptAck](f, p, b) != nil
}

func (f voterFixture) acceptsWithoutALease(b *bus.Accept) bool {
	ack := answerTo[*bus.AcceptAck](f, f.primary, b)
	return ack != nil && ack.Duration == 0
}

func TestConditionsOfAnAcceptedRecord(t *testing.T) {
	eachVoterCase(t, map[string]func(voterFixture) bool{
		"it is saved, and is a lease":  func(f voterFixture) bool { return !f.acceptsWithoutALease(f.nextRecord()) && f.savesRegister() },
		"only its primary proposes it": func(f voterFixture) bool { return !f.accepts(f.replica, f.nextRecord()) },
		"it has a member": func(f voterFixture) bool {
			b := f.nextRecord()
			b.Rec.ISR = nil
			return !f.accepts(f.primary, b)
		},
		"it keeps the promise": func(f voterFixture) bool {
			f.r.Promised++
			return !f.accepts(f.primary, f.nextRecord())
		},
		"a delayed one is not acknowledged": func(f voterFixture) bool {
			old := f.nextRecord()
			return f.accepts(f.primary, old) && f.accepts(f.primary, f.nextRecord()) && !f.accepts(f.primary, old)
		},
		"a rival's record ends the lease of a bump": func(f voterFixture) bool {
			epoch, rival := f.r.Rec.Epoch, &bus.Accept{Rec: f.r.Rec}
			rival.Rec.Epoch, rival.Rec.Primary = epoch+5, f.members.incarnationOf(f.replica)
			return f.votes(f.primary, bus.VoteBump) && f.accepts(f.replica, rival) && !f.r.promisedOnlyTo(f.primary, epoch)
		},
		"no lease without a request": func(f voterFixture) bool { return f.acceptsWithoutALease(&bus.Accept{Rec: f.r.Rec}) },
		"no lease during a forced failover": func(f voterFixture) bool {
			return !f.votes(f.replica, bus.VoteTakeover) && f.acceptsWithoutALease(f.nextRecord())
		},
		"no lease beside a clone's": func(f voterFixture) bool {
			f.leaseToClone()
			return f.acceptsWithoutALease(f.nextRecord())
		},
		"no lease after a restart with an undecided map": func(f voterFixture) bool {
			f.acceptMapWithoutTheShard()
			f.restart()
			return f.acceptsWithoutALease(f.nextRecord())
		},
		"no lease for a rolled back primary": func(f voterFixture) bool {
			b := f.nextRecord()
			b.Stat = f.rollBack()
			return f.acceptsWithoutALease(b)
		},
	})
}

func highBallot(n uint64) bus.Ballot { return bus.Ballot{Round: 1<<60 + n} }

func (f voterFixture) preparesMap(ballot uint64) bool {
	return answerTo[*bus.SlotPromise](f, f.primary, &bus.SlotPrepare{Ballot: highBallot(ballot)}).OK
}

func (f voterFixture) acceptsMap(ballot, ver uint64, spans []bus.SlotSpan) bool {
	ack := answerTo[*bus.SlotAccepted](f, f.primary, &bus.SlotAccept{Ballot: highBallot(ballot), Ver: ver, Spans: spans})
	return ack != nil && ack.OK
}

func TestConditionsOfAnAcceptedSlotMap(t *testing.T) {
	eachVoterCase(t, map[string]func(voterFixture) bool{
		"a promise is saved and kept": func(f voterFixture) bool {
			return f.preparesMap(2) && f.out.dirty["slotreg"] && !f.preparesMap(1) && !f.acceptsMap(1, 5, nil)
		},
		"each ballot and version is saved, and only a new ballot goes back": func(f voterFixture) bool {
			saves := func(ballot, ver uint64) bool { return f.acceptsMap(ballot, ver, nil) && f.out.dirty["slotreg"] }
			return saves(1, 5) && saves(1, 6) && !f.acceptsMap(1, 5, nil) && saves(2, 6) && saves(3, 5)
		},
		"a move of the shard's slots is noted": func(f voterFixture) bool {
			unmoved := f.acceptsMap(1, 5, f.slots.Spans) && f.r.slotsMovedAt == 0
			return unmoved && f.acceptsMap(1, 6, []bus.SlotSpan{{Shard: f.r.Shard, Slots: []uint16{0, 1}}}) && f.r.slotsMovedAt != 0
		},
	})
}

func (f voterFixture) freezes(ver, ballot uint64, scope bus.FreezeScope) bool {
	answer := answerTo[*bus.Frozen](f, f.primary, &bus.Freeze{Ver: ver, Ballot: highBallot(ballot), Scope: scope})
	return answer != nil && answer.OK
}

func (f voterFixture) acceptsVoters(ver, ballot uint64, next voterConfig) bool {
	b := &bus.SetAccept{Ver: ver, Ballot: highBallot(ballot)}
	b.Next, b.Weighted = next.wireForm()
	return answerTo[*bus.SetAccepted](f, f.primary, b) != nil
}

func TestConditionsOfAVoterChange(t *testing.T) {
	eachVoterCase(t, map[string]func(voterFixture) bool{
		"frozen registers stop votes, but not renewals": func(f voterFixture) bool {
			return f.freezes(f.ver, 1, bus.FreezeRegisters) && !f.votes(f.primary, bus.VoteBump) && f.renews()
		},
		"renewals never resume": func(f voterFixture) bool {
			return f.freezes(f.ver, 1, bus.FreezeLeases) && !f.renews() && f.freezes(f.ver, 2, bus.FreezeRegisters) && !f.renews()
		},
		"the last freeze needs no ballot and no earlier freeze": func(f voterFixture) bool {
			f.promised = highBallot(2)
			return f.freezes(f.ver, 1, bus.FreezeLeases) && f.out.dirty["voter"] && !f.renews()
		},
		"a promise is kept": func(f voterFixture) bool {
			return f.freezes(f.ver, 2, bus.FreezeRegisters) && !f.freezes(f.ver, 1, bus.FreezeRegisters) && !f.acceptsVoters(f.ver, 1, f.config) &&
				f.acceptsVoters(f.ver, 2, f.config) && f.out.dirty["voter"]
		},
		"other versions and empty sets are ignored": func(f voterFixture) bool {
			return !f.freezes(f.ver-1, 1, bus.FreezeRegisters) && !f.acceptsVoters(f.ver+1, 1, f.config) && !f.acceptsVoters(f.ver, 1, voterConfig{})
		},
		"a node without voter state takes no part": func(f voterFixture) bool {
			f.clear()
			return !f.freezes(0, 1, bus.FreezeRegisters) && !f.acceptsVoters(0, 1, f.chosen.voterConfig)
		},
	})
}

func (f voterFixture) nextInstall() *bus.Install {
	b := f.installMsg(f.now)
	b.Ver++
	return b
}

func (f voterFixture) beginEra() {
	for Era(f.chosen.voterVer) == Era(f.ver) {
		f.chosen.voterVer *= 2
	}
}

func TestConditionsOfAnInstall(t *testing.T) {
	eachVoterCase(t, map[string]func(voterFixture) bool{
		"it is newer and has voters": func(f voterFixture) bool {
			return f.mayInstall(f.nextInstall()) && !f.mayInstall(f.installMsg(f.now)) && !f.mayInstall(&bus.Install{Ver: f.ver + 1})
		},
		"it is of this era": func(f voterFixture) bool {
			f.beginEra()
			return !f.mayInstall(f.nextInstall())
		},
		"a node that lost its promises takes no seat": func(f voterFixture) bool {
			b := f.nextInstall()
			f.clear()
			f.resign(b.Ver)
			return !f.mayInstall(b) && f.mayInstall(&bus.Install{Ver: b.Ver, Set: []bus.NodeID{f.primary.row.ID}})
		},
		"it carries records and leases, and a restart's quarantine": func(f voterFixture) bool {
			b := f.nextInstall()
			f.clear()
			f.restart()
			f.install(b, f.chosen.voterConfig)
			r := f.register(f.r.Shard)
			return r.Rec.Epoch == f.r.Rec.Epoch && f.leaseLeft(r) > 0 && r.quarantineUntil == f.grants.quietUntil && !f.announces
		},
		"a departing voter does not announce it early": func(f voterFixture) bool {
			f.freeze(highBallot(1))
			f.install(f.nextInstall(), voterConfig{voters: []bus.NodeID{f.primary.row.ID}})
			return !f.announces
		},
		"only the current version is sent again, to a member that lacks it": func(f voterFixture) bool {
			f.out.effects.Send = nil
			f.resendInstall(f.primary, f.ver)
			f.resendInstall(&peer{}, 0)
			f.resendInstall(f.primary, 0)
			f.chosen.voterVer++
			f.resendInstall(f.primary, 0)
			return len(f.out.effects.Send) == 1
		},
	})
}

func TestLostVoterState(t *testing.T) {
	agree := func(f voterFixture, yes bool) {
		for _, p := range f.members.nodes {
			p.heardAt, p.ver, p.slotVer, p.table = f.now, f.chosen.voterVer, f.chosen.slots.ver, f.members.hash+uint64(b2i(!yes))
			p.stat.Flags &^= bus.StatNewSet
		}
	}
	eachVoterCase(t, map[string]func(voterFixture) bool{
		"a restart drops a torn install": func(f voterFixture) bool {
			f.ver = 0
			f.restart()
			return len(f.regs) == 0
		},
		"a restart drops an earlier era": func(f voterFixture) bool {
			f.beginEra()
			f.restart()
			return len(f.regs) == 0
		},
		"a founder resigns too": func(f voterFixture) bool {
			f.chosen.voterVer = 0
			f.resign(1)
			return f.lostPromises(f.cluster, 1)
		},
		"a resignation is bounded only when the voters agree": func(f voterFixture) bool {
			other := lostSeat{f.cluster + 1, unknownVersion}
			f.lostSeats = []lostSeat{other}
			f.resign(unknownVersion)
			agree(f, false)
			f.boundResignation()
			unbounded := f.lostPromises(f.cluster, f.chosen.voterVer+1)
			agree(f, true)
			f.boundResignation()
			f.chosen.voterVer++
			agree(f, true)
			f.boundResignation()
			return unbounded && !f.resigned() && slices.Contains(f.lostSeats, other)
		},
		"a sole voter needs all nodes for that": func(f voterFixture) bool {
			f.chosen.voterConfig = voterConfig{voters: []bus.NodeID{f.self}}
			agree(f, false)
			return !f.otherProcessExcluded()
		},
		"state is rebuilt only without a quorum, and when all nodes agree": func(f voterFixture) bool {
			f.chosen.voterConfig = voterConfig{voters: []bus.NodeID{f.self, f.primary.row.ID, f.replica.row.ID}}
			rebuilds := func(agreed bool) bool {
				f.clear()
				agree(f, agreed)
				f.rebuild()
				return f.frozen
			}
			needless := rebuilds(true)
			f.replica.stat.Flags |= bus.StatForgot
			return !needless && !rebuilds(false) && rebuilds(true)
		},
		"a rebuilt voter keeps the promises that it still has": func(f voterFixture) bool {
			f.chosen.voterConfig = voterConfig{voters: []bus.NodeID{f.self, f.primary.row.ID, f.replica.row.ID}}
			f.replica.stat.Flags |= bus.StatForgot
			agree(f, true)
			shard := bus.ShardID{1}
			f.register(shard).Promised = 99
			f.rebuild()
			return f.frozen && f.register(shard).Promised == 99
		},
	})
}
