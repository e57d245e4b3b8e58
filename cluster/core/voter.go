package core

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// voter is the Paxos acceptor for the shard records, the slot map and the voter configuration, and it grants leases.
// It only answers requests. This file has the registers' transitions, grant.go the leases, and judge.go the
// conditions for a vote.
type voter struct {
	*env
	members *membership  // read only
	live    *liveness    // read only
	chosen  *chosenState // read only
	out     *output

	voterState
	grants leaseGrants
}

// step handles any request but INSTALL.
func (v *voter) step(p *peer, msg *bus.Msg) {
	switch b := msg.Body.(type) {
	case *bus.Freeze:
		if b.Ver > v.ver {
			v.postpone(msg)
		} else {
			v.onFreeze(p, b)
		}
		return
	case *bus.SetAccept:
		v.onSetAccept(p, b)
		return
	}
	switch v.rules.compareVersions(msg.VoterVer, v.ver) {
	case -1:
		v.announceVersion(p)
		return
	case +1:
		v.postpone(msg)
		return
	}
	if !v.isMember() || v.rules.frozenFor(&v.voterState, msg.Kind()) || len(v.regs) > maxShards {
		return
	}
	switch b := msg.Body.(type) {
	case *bus.LeaseReq:
		v.onLeaseReq(p, b, msg.Inc)
	case *bus.LeaseRelease:
		v.onLeaseRelease(p, b)
	case *bus.VoteReq:
		v.onVoteReq(p, b)
	case *bus.Accept:
		v.onAccept(p, b)
	case *bus.SlotPrepare:
		v.onSlotPrepare(p, b)
	case *bus.SlotAccept:
		v.onSlotAccept(p, b)
	}
}

// isMember reports whether this node votes in the installed version.
func (v *voter) isMember() bool { return v.ver > 0 && slices.Contains(v.config.voters, v.self) }

// answer sends a message in the installed version.
func (v *voter) answer(p *peer, body bus.Body) { v.out.sendVer(p.row.ID, body, v.ver) }

func (v *voter) nack(p *peer, r *shardRegister, epoch uint64, why RefusalCode) {
	v.answer(p, &bus.Nack{Shard: r.Shard, Epoch: epoch, Promised: r.Promised, Why: string(why), Rec: r.Rec})
}

// announceVersion answers a request of an older version.
func (v *voter) announceVersion(p *peer) {
	if set := v.chosen.voterSet(v.ver, v.config); v.announces {
		v.out.sendUrgent(p.row.ID, set, v.ver, 0)
	} else {
		v.answer(p, set)
	}
}

// postpone keeps a request that has overtaken the INSTALL of its version.
func (v *voter) postpone(msg *bus.Msg) {
	v.postponed = append(v.postponed[max(0, len(v.postponed)-maxPostponed+1):], msg)
}

// takePostponed returns the postponed requests and forgets them.
func (v *voter) takePostponed() []*bus.Msg {
	msgs := v.postponed
	v.postponed = nil
	return msgs
}

// excludeWait keeps a time in which this voter could not answer out of the times that it gives to proposers.
func (v *voter) excludeWait(d Mono) {
	v.frozenAt = min(v.frozenAt+d, v.now)
	for i := range v.regs {
		v.regs[i].kept.Exclude(v.now, d)
	}
}

// Shard records

// promise raises the promised epoch at p's request.
func (v *voter) promise(r *shardRegister, p *peer, epoch uint64) {
	r.Promised = epoch
	if v.rules.syncsPromises() {
		v.saveRegister(r, p)
	}
}

// saveRegister saves a register that a request of p has changed.
func (v *voter) saveRegister(r *shardRegister, p *peer) {
	v.out.save("reg." + r.Shard.String())
	if !r.heldBy(p) {
		r.savedBy = v.out.nextSave()
	}
}

// onVoteReq rejects the epoch for good, tells the candidate when to ask again, or promises the epoch.
func (v *voter) onVoteReq(p *peer, b *bus.VoteReq) {
	r := v.register(b.Shard)
	if b.Cand.ID != p.row.ID {
		return
	}
	if b.Epoch <= r.Promised && !r.repeatsRequest(p, b) {
		v.nack(p, r, b.Epoch, staleEpoch)
		return
	}
	forced := v.hasPriority(r, b)
	if forced {
		r.denyUntil = v.now + 2*v.t() // let the current primary's lease expire
		r.forcedBy = p.row.ID
	}
	if no := v.judgeVote(p, r, b); no != nil {
		v.refuseVote(p, r, b, no)
		return
	}
	repeat := b.Epoch == r.Promised
	if repeat && !v.out.durable(r.savedBy) {
		return // the first answer still waits for the disk
	}
	switch {
	case b.Reason != bus.VoteBump || !r.heldBy(p):
		r.bumpFrom = 0
	case r.Promised == r.leaseEpoch:
		r.bumpFrom = r.Promised
	}
	r.votedFor, r.votedBootID, r.denyUntil = b.Cand, p.boot, 0
	if forced {
		r.reservedUntil = v.now + v.t()/2
	}
	if !repeat {
		v.beginKeeping(r, b)
		v.promise(r, p, b.Epoch)
		v.out.emit(voteGrantedEvent(b))
	}
	v.out.seeEpoch(b.Epoch)
	v.answer(p, &bus.VoteAck{Shard: b.Shard, Epoch: b.Epoch, Rec: r.Rec, Offset: r.leaseStat.Offset})
}

// beginKeeping starts the time for which the promise to b holds, which doubles if the previous promise has led to no record.
func (v *voter) beginKeeping(r *shardRegister, b *bus.VoteReq) {
	if v.chosen.rec(r.Shard).Epoch >= r.Promised {
		r.kept.Decided()
	} else {
		r.kept.TimedOut()
	}
	r.votedAt, r.votedPosition = v.now, b.Stat.Position()
	r.kept.Begin(v.now)
}

func (v *voter) refuseVote(p *peer, r *shardRegister, b *bus.VoteReq, no *voteRefusal) {
	v.out.emit(voteRefusedEvent(b, no.why, no.num))
	v.out.refuse("vote-"+string(no.why), fmt.Sprintf("shard=%s,number=%d", b.Shard.Short(), no.num))
	left := uint32(clamp(no.wait, Millisecond, 3600*Second) / Millisecond)
	v.answer(p, &bus.VoteWait{Shard: b.Shard, Epoch: b.Epoch, LeftMs: left, Why: string(no.why), Offset: no.num, Rec: r.Rec})
}

// onAccept stores a record. The acceptance is also a lease, which saves a new primary one round trip.
func (v *voter) onAccept(p *peer, b *bus.Accept) {
	r := v.register(b.Rec.Shard)
	if b.Rec.Primary.ID != p.row.ID || len(b.Rec.ISR) == 0 {
		return
	}
	if v.rules.breaksPromise(b.Rec.Epoch, r.Promised) || v.epochTaken(&b.Rec) {
		v.nack(p, r, b.Rec.Epoch, staleEpoch)
		return
	}
	if b.Rec.Newer(&r.Rec) || r.Rec.IsZero() {
		r.Promised, r.Rec = max(r.Promised, b.Rec.Epoch), b.Rec
		if !r.heldBy(p) {
			r.bumpFrom = 0
		}
		if v.rules.syncsRecords() {
			v.saveRegister(r, p)
		}
	}
	if r.Rec.Epoch != b.Rec.Epoch || r.Rec.Seq != b.Rec.Seq {
		return
	}
	ack := &bus.AcceptAck{Shard: b.Rec.Shard, Epoch: b.Rec.Epoch, Seq: b.Rec.Seq} // without TSend it grants no lease
	if b.TSend != 0 && b.Rec.Epoch >= r.Promised && !v.suspendsLease(r, p) &&
		!v.leasedToOtherProcess(p, r) && !v.slotMapInDoubt() && !v.belowFloor(r, p, &b.Stat) {
		ack.TSend, ack.Duration = b.TSend, int64(v.grant(r, p, leaseRequest{b.Rec.Epoch, b.TSend, Mono(b.Duration), &b.Stat}))
	}
	v.answer(p, ack)
}

// epochTaken reports whether rec would begin an epoch that is known to have another primary. Promises rule that out, unless a
// voter's directory was copied and both processes have voted.
func (v *voter) epochTaken(rec *bus.Rec) bool {
	chosen := v.chosen.rec(rec.Shard)
	return rec.Seq == 0 && chosen.Epoch == rec.Epoch && chosen.Primary != rec.Primary
}

// The slot map

func (v *voter) onSlotPrepare(p *peer, b *bus.SlotPrepare) {
	if !v.rules.admitsSlotBallot(b.Ballot, v.slots.Promised) {
		reg := v.slots
		reg.Spans = nil
		v.answer(p, &bus.SlotPromise{Ballot: b.Ballot, Reg: reg})
		return
	}
	if v.slots.Promised != b.Ballot {
		v.slots.Promised = b.Ballot
		v.out.save("slotreg")
	}
	if p != v.me {
		v.slotPrepareAt = v.now
	}
	v.answer(p, &bus.SlotPromise{Ballot: b.Ballot, OK: true, Reg: v.slots})
}

func (v *voter) onSlotAccept(p *peer, b *bus.SlotAccept) {
	ok := v.rules.admitsSlotBallot(b.Ballot, v.slots.Promised)
	if ok {
		if b.Ballot == v.slots.Accepted && b.Ver < v.slots.Ver {
			return // a delayed duplicate
		}
		if v.slots.Accepted != b.Ballot || v.slots.Ver != b.Ver { // a repeat costs no fsync
			v.out.save("slotreg")
			v.noteMovedSlots(b.Spans)
		}
		v.slots, v.slotsAt = bus.SlotReg{Promised: b.Ballot, Accepted: b.Ballot, Ver: b.Ver, Spans: b.Spans}, v.now
	}
	v.answer(p, &bus.SlotAccepted{Ballot: b.Ballot, Ver: b.Ver, OK: ok})
}

// noteMovedSlots compares the accepted slot map with the next one.
func (v *voter) noteMovedSlots(next []bus.SlotSpan) {
	owned := make(map[bus.ShardID][]uint16, len(v.slots.Spans))
	for _, span := range v.slots.Spans {
		owned[span.Shard] = span.Slots
	}
	for _, span := range next {
		if r := v.findRegister(span.Shard); r != nil && !slices.Equal(span.Slots, owned[span.Shard]) {
			r.slotsMovedAt = v.now
		}
	}
}

// slotMapInDoubt reports whether this voter restarted with an accepted slot map that it does not know to be chosen. A power
// failure may have erased that knowledge on all nodes. The voter grants no lease until it knows, so that no shard serves
// slots that it has handed over.
func (v *voter) slotMapInDoubt() bool { return v.slotsAtStart > v.chosen.slots.ver }

// slotMapResolved ends the doubt: a slot map that this node has had chosen includes every earlier decision.
func (v *voter) slotMapResolved() { v.slotsAtStart = 0 }

// slotMapAbandoned reports whether an accepted slot map has gone without an outcome for so long that its proposer may be
// dead. The delay is below earlyDeath, so that the outcome is usually known before a successor asks for votes.
func (v *voter) slotMapAbandoned() bool {
	return v.slots.Ver > v.chosen.slots.ver && v.now-v.slotsAt > v.earlyDeath()/2
}

// mayHaveLostSlots reports whether the shard loses slots in an accepted map whose outcome is unknown. No new process may
// serve the shard until it is known.
func (v *voter) mayHaveLostSlots(shard bus.ShardID) bool {
	if v.slots.Ver <= v.chosen.slots.ver {
		return false
	}
	next := mapOf(v.slots.Ver, v.slots.Spans)
	lost, kept := v.chosen.slots.of(shard), next.of(shard)
	lost.Subtract(&kept)
	return !lost.Empty()
}

// The voter configuration. change.go has the proposer's side.

func (v *voter) onFreeze(p *peer, b *bus.Freeze) {
	if v.ver == 0 || b.Ver != v.ver {
		if b.Ver < v.ver {
			v.answer(p, v.chosen.voterSet(v.ver, v.config))
		}
		return
	}
	if b.Scope == bus.FreezeLeases { // the next version is chosen, so ballots no longer matter
		if !v.frozen {
			v.freeze(v.promised)
		}
		v.renewing, v.frozenAt = false, v.now
		v.out.sendUrgent(p.row.ID, &bus.Frozen{Ver: v.ver, Ballot: b.Ballot, OK: true, Leases: v.exportLeases(v.now)}, v.ver, v.frozenBy)
		return
	}
	if b.Ballot.Less(v.promised) {
		v.answer(p, &bus.Frozen{Ver: v.ver, Ballot: b.Ballot, Promised: v.promised})
		return
	}
	v.freeze(b.Ballot)
	next, weighted := v.next.wireForm()
	v.answer(p, &bus.Frozen{Ver: v.ver, Ballot: b.Ballot, OK: true, Promised: v.promised, Renewing: v.renewing,
		Accepted: v.accepted, Next: next, Weighted: weighted, Regs: v.durableRegisters(), Slots: v.slots, Leases: v.exportLeases(v.now)})
}

// freeze durably stops this voter's registers and promises a ballot of the change.
func (v *voter) freeze(ballot bus.Ballot) {
	if v.promised != ballot {
		v.promised = ballot
		v.ballots++
		v.out.save("voter")
	}
	if !v.frozen {
		v.out.save("voter")
		v.frozen, v.renewing, v.frozenBy = true, v.rules.renewsWhileFrozen(), v.out.nextSave()
	}
	v.frozenAt = v.now
}

func (v *voter) onSetAccept(p *peer, b *bus.SetAccept) {
	next := configOf(b.Next, b.Weighted)
	if v.ver == 0 || b.Ver != v.ver || b.Ballot.Less(v.promised) || len(next.voters) == 0 {
		return
	}
	v.freeze(b.Ballot)
	if v.accepted != b.Ballot {
		v.accepted, v.next = b.Ballot, next
		v.out.save("voter")
	}
	v.answer(p, &bus.SetAccepted{Ver: b.Ver, Ballot: b.Ballot})
}

// isFromEarlierEra reports whether a version predates the current era. Its registers must not be merged with those of this era.
func (v *voter) isFromEarlierEra(ver uint64) bool { return Era(ver) < Era(v.chosen.voterVer) }

// mayInstall reports whether b is a valid newer version in which this node has lost no promises.
func (v *voter) mayInstall(b *bus.Install) bool {
	voters := configOf(b.Set, b.Weighted).voters
	if b.Ver <= v.ver || v.isFromEarlierEra(b.Ver) || len(voters) == 0 {
		return false
	}
	if slices.Contains(voters, v.self) && v.lostPromises(v.cluster, b.Ver) {
		v.out.refuse("install", fmt.Sprintf("version %d: this node lost its voter state", b.Ver))
		return false
	}
	return true
}

// install adopts the merged state of a new version.
func (v *voter) install(b *bus.Install, config voterConfig) {
	v.announces = v.frozen && slices.Contains(config.voters, v.self)
	if v.rules.inheritsRegisters() {
		for i := range b.Regs {
			shard := b.Regs[i].Shard
			if v.findRegister(shard) == nil { // the previous process may have renewed this lease before its own install was durable
				v.register(shard).quarantineUntil = v.grants.quietUntil
			}
			v.out.save("reg." + shard.String())
		}
		v.merge(b.Regs, &b.Slots)
		v.out.save("slotreg")
	}
	v.ver, v.config, v.frozen, v.renewing, v.ballots = b.Ver, config, false, false, 0
	v.promised, v.accepted, v.next = bus.Ballot{}, bus.Ballot{}, voterConfig{}
	if v.rules.inheritsLeases() {
		v.importLeases(b.Leases, v.now, v.t())
	}
	v.out.save("voter")
}

// confirmInstall acknowledges an INSTALL of the installed version.
func (v *voter) confirmInstall(p *peer, b *bus.Install) {
	if b.Ver == v.ver {
		v.answer(p, &bus.Installed{Ver: v.ver})
	}
}

// resendInstall brings a member that missed its INSTALL up to date. The state of any voter of the version will do,
// because that member has promised nothing in it and also receives the running leases.
func (v *voter) resendInstall(p *peer, installed uint64) {
	if installed < v.ver && v.ver >= v.chosen.voterVer && slices.Contains(v.config.voters, p.row.ID) && p != v.me {
		v.answer(p, v.installMsg(v.now))
	}
}

// Restarts and lost state

// restart follows the load of the state file. Leases are not durable, so every shard starts in quarantine.
func (v *voter) restart() {
	if v.ver == 0 { // a torn write has kept only part of an install
		v.regs, v.slots = nil, bus.SlotReg{}
	} else if v.isFromEarlierEra(v.ver) { // only in a state file of release 0.1.0 or 0.2.0
		v.clear()
	}
	v.startedAt, v.slotsAtStart = v.now, v.slots.Ver
	v.grants.restart(v.now, v.t())
	v.quarantine(v.grants.quietUntil)
	if v.frozen {
		v.frozenAt = v.now
	}
}

// clear drops all promises and leases.
func (v *voter) clear() { v.voterState = voterState{startedAt: v.now, lostSeats: v.lostSeats} }

// resign drops all promises, and keeps this node from voting in this cluster up to version ver.
func (v *voter) resign(ver uint64) {
	if v.ver == 0 && !v.chosen.formed() {
		return
	}
	v.clear()
	others := slices.DeleteFunc(v.lostSeats, func(l lostSeat) bool { return l.cluster == v.cluster })
	v.lostSeats = append(others, lostSeat{v.cluster, ver})
}

// resigned reports whether this node must not vote in the newest known version.
func (v *voter) resigned() bool { return v.lostPromises(v.cluster, v.chosen.voterVer) }

// boundResignation replaces unknownVersion by the current version once another process with this node's ID
// can no longer gather a quorum.
func (v *voter) boundResignation() {
	for i := range v.lostSeats {
		if l := &v.lostSeats[i]; l.cluster == v.cluster && l.ver == unknownVersion && v.otherProcessExcluded() {
			l.ver = v.chosen.voterVer
			v.out.save("voter")
		}
	}
}

func (v *voter) otherProcessExcluded() bool {
	if len(without(v.chosen.voters, v.self)) == 0 {
		return v.live.allAgree()
	}
	return v.chosen.excludes(v.self, func(id bus.NodeID) bool { p := v.members.find(id); return p != nil && v.live.agrees(p) })
}

// rebuild recreates lost state from the chosen values, if too few other voters have kept theirs to form a quorum. Lost promises
// matter only through the nodes that received them, and all nodes agree with this one. The rebuilt voter keeps the promises that
// it still has, and is frozen: it only passes its state to the next version. life.go has the full argument.
func (v *voter) rebuild() {
	c := v.chosen
	keptState := func(id bus.NodeID) bool {
		p := v.members.find(id)
		return p != nil && p != v.me && p.stat.Flags&bus.StatForgot == 0
	}
	if c.quorumOf(keptState) || !v.rules.mayRebuildVoter(v.live) {
		return
	}
	earlier := v.durableRegisters()
	v.clear()
	v.ver, v.config, v.frozen, v.frozenAt = c.voterVer, c.voterConfig, true, v.now
	v.slots = bus.SlotReg{Ver: c.slots.ver, Spans: c.slots.spans()}
	v.merge(slices.Concat(earlier, c.registers()), &bus.SlotReg{})
	v.quarantine(v.now + v.t())
	v.out.saveAll = true
	v.out.event(EvVoterSet, v.self, 0, "version %d lost its quorum state; rebuilding it from all %d nodes", v.ver, len(v.members.nodes))
}
