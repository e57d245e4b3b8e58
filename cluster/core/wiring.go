package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file connects the components. None of them can reach Machine, so a decision that affects
// several of them is returned to Machine and carried out here.

// newMachine returns a machine without an identity.
func newMachine(cfg Config, now Mono) *Machine {
	m := &Machine{codec: bus.NewCodec()}
	m.env = env{cfg: cfg, rules: rules{cfg.Omit}, rng: rng{cfg.Seed}, now: now}
	e, members, live, chosen, out := &m.env, &m.members, &m.live, &m.chosenState, &m.output

	m.chosenState = chosenState{env: e}
	m.members = membership{env: e, chosen: chosen}
	m.owners = slotOwners{members: members, chosen: chosen}
	m.output = output{env: e, members: members, chosen: chosen, dirty: map[string]bool{}}
	m.news = newsQueue{env: e, members: members, chosen: chosen}
	m.live = liveness{env: e, members: members, chosen: chosen, owners: &m.owners, news: &m.news, out: out}
	m.marks = migrationMarks{env: e, members: members, chosen: chosen, owners: &m.owners, out: out}
	m.data = localData{env: e, members: members, live: live, chosen: chosen, out: out}
	m.copies = copyJudge{env: e, members: members, live: live, chosen: chosen, data: &m.data}
	m.voter = voter{env: e, members: members, live: live, chosen: chosen, out: out}
	m.status = nodeStatus{data: &m.data, saves: &m.saves, voter: &m.voter.voterState, change: &m.change.changeState, lease: &m.lease,
		election: &m.candidate.election}
	m.office = office{env: e, chosen: chosen}
	m.lease = leaseHolder{env: e, members: members, live: live, chosen: chosen, owners: &m.owners, data: &m.data, status: m.status,
		office: &m.office, pause: &m.departure.pause, out: out}
	m.proposer = recordProposer{env: e, members: members, chosen: chosen, data: &m.data, status: m.status, lease: &m.lease, out: out}
	m.candidate = candidate{env: e, members: members, live: live, chosen: chosen, data: &m.data, copies: &m.copies, status: m.status,
		office: &m.office, lease: &m.lease, proposer: &m.proposer, hand: &m.departure.hand, out: out,
		survey: surveyor{env: e, members: members, live: live, chosen: chosen, copies: &m.copies, out: out},
		notice: waitNotice{env: e, members: members, out: out}}
	m.inSync = inSyncKeeper{env: e, members: members, live: live, chosen: chosen, data: &m.data, office: &m.office, lease: &m.lease,
		proposer: &m.proposer, candidate: &m.candidate, hand: &m.departure.hand, out: out}
	m.departure = departure{env: e, members: members, live: live, chosen: chosen, data: &m.data, copies: &m.copies, marks: &m.marks,
		office: &m.office, lease: &m.lease, proposer: &m.proposer, candidate: &m.candidate, inSync: &m.inSync, out: out}
	m.leader = leader{env: e, chosen: chosen, owners: &m.owners, data: &m.data, office: &m.office, lease: &m.lease,
		proposer: &m.proposer, candidate: &m.candidate, inSync: &m.inSync, departure: &m.departure, out: out}
	m.reporter = reporter{env: e, members: members, live: live, voter: &m.voter, out: out}
	m.prop = slotProposer{env: e, members: members, live: live, chosen: chosen, voter: &m.voter, lease: &m.lease, departure: &m.departure, out: out}
	m.assigner = slotAssigner{env: e, owners: &m.owners, prop: &m.prop, out: out}
	m.redirects = redirector{env: e, members: members, chosen: chosen, marks: &m.marks, prop: &m.prop, out: out}
	m.form = former{env: e, members: members, live: live, chosen: chosen, owners: &m.owners, data: &m.data, out: out}
	m.plan = voterPlanner{env: e, members: members, live: live, chosen: chosen, owners: &m.owners, voter: &m.voter.voterState, exits: &m.exits.queue}
	m.change = changer{env: e, members: members, live: live, chosen: chosen, voter: &m.voter, plan: &m.plan, out: out}
	m.recovery = recovery{env: e, members: members, live: live, chosen: chosen, voter: &m.voter.voterState, out: out}
	m.exits = exitWaits{env: e, members: members, live: live, chosen: chosen, data: &m.data, inSync: &m.inSync,
		departure: &m.departure, change: &m.change.changeState, plan: &m.plan, out: out}
	return m
}

// onVoterRequest passes a request to the voter.
func (m *Machine) onVoterRequest(p *peer, msg *bus.Msg) {
	if b, ok := msg.Body.(*bus.Install); ok {
		if m.voter.mayInstall(b) {
			m.install(b)
		}
		m.voter.confirmInstall(p, b)
	} else if b, ok := msg.Body.(*bus.Freeze); ok && b.Scope == bus.FreezeNothing {
		m.recovery.answer(p, b)
	} else {
		m.voter.step(p, msg)
	}
}

// install starts a version of the voter configuration on this node.
func (m *Machine) install(b *bus.Install) {
	previous, config := m.voter.ver, configOf(b.Set, b.Weighted)
	if Era(b.Ver) != Era(m.voterVer) {
		m.learnVoters(b.Ver, config) // voids the promises of the previous era
	}
	m.voter.install(b, config)
	m.event(EvVoterSet, bus.NodeID{}, 0, "installed version %d (was %d), %d shards", b.Ver, previous, len(b.Regs))
	if b.Decided { // the first INSTALL of an era also chooses its records and slot map
		m.formedBy = b.Made
		m.takeID(b.Cluster, "the voter set was created with that ID")
		m.learnVoters(b.Ver, config)
		if b.Slots.Ver > m.slots.ver {
			m.learnSlots(mapOf(b.Slots.Ver, b.Slots.Spans))
		}
		for i := range b.Regs {
			m.learnRec(&b.Regs[i].Rec, true)
		}
	}
	m.learnVoters(b.Ver, config)
	m.plan.invalidate()
	for _, msg := range m.voter.takePostponed() {
		if p := m.members.find(msg.From); p != nil && msg.Boot >= p.newest() {
			m.onVoterRequest(p, msg)
		}
	}
}

// onVoterAnswer passes a voter's answer to the leader and carries out the result.
func (m *Machine) onVoterAnswer(p *peer, msg *bus.Msg) {
	result := m.leader.step(p, msg)
	if result.forfeit != "" {
		m.forfeit(result.forfeit)
	}
	rec := result.chosen
	if rec == nil {
		return
	}
	m.learnRec(rec, true)
	if !result.elected {
		return
	}
	m.leader.takeOffice(rec)
	m.primaryStep(m.rec(rec.Shard))
	if !m.me.row.Primary.IsZero() || m.me.row.Epoch != rec.Epoch {
		m.follow(func(r *bus.Row) { r.Primary, r.Epoch = bus.NodeID{}, rec.Epoch })
	}
}

// learnRec stores a chosen record. origin is false if it comes from gossip or from the state file.
func (m *Machine) learnRec(r *bus.Rec, origin bool) {
	replaced, stored := m.storeRec(r)
	if !stored {
		return
	}
	var oldPrimary bus.Member
	if replaced != nil {
		oldPrimary = replaced.Primary
		m.members.toggleHash(r.Shard, recHash(replaced))
	}
	m.members.toggleHash(r.Shard, recHash(r))
	m.seeEpoch(r.Epoch)
	m.news.add(news{rec: r.Shard}, origin)
	m.event(EvRecord, r.Primary.ID, r.Epoch, "shard %s has primary %s (incarnation %d), sequence %d, in-sync set of %d",
		r.Shard.Short(), r.Primary.ID.Short(), r.Primary.Inc, r.Seq, r.Copies())
	primaryChanged := oldPrimary != r.Primary
	if r.Shard == m.shard() {
		m.save("rec." + r.Shard.String()) // restarted with an older record, this node would overwrite its data with the old primary's
		m.leader.recordChosen(r, primaryChanged)
		m.peersDirt = m.peersDirt || primaryChanged
	} else {
		m.saveSoon("rec." + r.Shard.String()) // a quorum has it on disk
	}
	if primaryChanged {
		m.owners.stale, m.roleDirt = true, true
	}
	m.viewDirty = true
}

// leadStep lets the leader do what is due.
func (m *Machine) leadStep() {
	if !m.formed() {
		m.lease.trackClaimLease()
		m.departure.step()
		return
	}
	m.lease.convertClaimLease(m.form.lockAt)
	rec := m.myRec()
	if m.data.resumed && !m.data.report.Starting && m.office.leads(rec) {
		if q := m.copies.replicaAhead(rec); q != nil { // a restarted primary resumes its epoch only with the best copy
			m.forfeit("replica " + q.row.ID.Short() + " is ahead of this primary's data files")
		}
	}
	leading := m.leader.syncRole(rec)
	m.departure.step()
	if leading {
		m.candidate.endSurvey()
		m.primaryStep(rec)
		m.candidate.considerBump(rec)
	}
	if !leading || m.candidate.election.phase != idle {
		m.candidate.campaign(rec)
	}
	if m.candidate.survey.due {
		m.candidate.survey.send(m.status.stat())
	}
	if m.lease.unleasedChanged() { // the replicas need to know at once
		for _, p := range m.live.neighbors {
			if p.row.Shard == m.shard() {
				m.ping(p)
			}
		}
	}
}

func (m *Machine) primaryStep(rec *bus.Rec) {
	if m.lease.renewLease(rec) {
		m.drain() // this node's own vote may complete the quorum
	}
	m.lease.checkLease(rec)
	m.inSync.maintainInSyncSet(rec)
}

func (m *Machine) onHandover(p *peer, b *bus.Handover) {
	if m.departure.onHandover(p, b, slotActivity{forming: m.form.lock != nil, giving: m.prop.givesAway()}) {
		m.takeClaims(p, bus.VoteHandover)
	}
}

// takeClaims is a failover in a cluster without voters: this replica claims its primary's slots with a higher epoch.
func (m *Machine) takeClaims(primary *peer, reason bus.VoteReason) {
	m.epoch++
	m.emit(claimsTakenEvent(m.self, primary.row.ID, m.epoch, reason, m.data.report.Offset))
	m.changed(func(r *bus.Row) { r.Slots, r.Epoch, r.Primary = primary.row.Slots, m.epoch, bus.NodeID{} })
}

// forfeit takes a new incarnation, because this node's copy may lack writes. The node then belongs to no existing
// in-sync set.
func (m *Machine) forfeit(why string) {
	m.candidate.loseRound(lostBecause(why), m.retryEvery())
	m.newIncarnation(0)
	m.data.resumed, m.data.synced = false, false
	m.changed(func(*bus.Row) {})
	m.event(EvForfeit, m.self, m.epoch, "%s. Continuing as incarnation %d; the shard's best copy will be served", why, m.inc)
}

// discard takes a new incarnation before the data side replaces its data by a full sync. It refuses while this node is the primary
// of record or may become it: a quorum may have accepted a recent proposal of this node, whose in-sync set names no other copy.
func (m *Machine) discard() (refusal string) {
	if !m.rules.discardEndsMembership() {
		return ""
	}
	if rec := m.myRec(); m.formed() {
		if rec.Primary == m.member() || m.office.fence > rec.Epoch && m.candidate.election.timer.Elapsed(m.now) < 3*m.t() {
			return "ERR this node may hold the shard's authoritative copy of the data"
		}
		m.candidate.loseRound(lostBecause("the local data is being discarded"), m.t()/4)
	}
	m.newIncarnation(0) // also without voters, because the cluster may form before the sync ends
	m.changed(func(*bus.Row) {})
	return ""
}

// tickFollow derives this node's row from its shard's record, so that replicas form no chains or loops (H19).
func (m *Machine) tickFollow() {
	row, rec := &m.me.row, m.myRec()
	if rec.IsZero() {
		m.followWithoutRecord()
		return
	}
	primary := rec.Primary.ID
	if primary == m.self {
		primary = bus.NodeID{}
	} else if p := m.members.find(primary); p != nil && p.row.Ver != 0 && p.row.Shard != rec.Shard && !m.ownsSlots(rec.Shard) {
		// The primary has left a shard without slots, and its replicas follow it (S29).
		target := p
		if q := m.members.primaryOf(p.row.Shard); q != nil {
			target = q
		}
		m.follow(func(r *bus.Row) { r.Shard, r.Primary = p.row.Shard, target.row.ID })
		return
	}
	if row.Primary != primary && !(m.me.leaving() && row.Primary.IsZero()) { // a stopping primary is still shown as one after its exit
		m.follow(func(r *bus.Row) { r.Primary = primary })
	}
}

// followWithoutRecord keeps a replica in the shard of the node that it was told to replicate.
func (m *Machine) followWithoutRecord() {
	row := &m.me.row
	switch p := m.members.find(row.Primary); {
	case row.Primary.IsZero():
	case p != nil:
		if p.row.Ver != 0 && p.row.Shard != row.Shard && p.row.Primary != m.self {
			m.follow(func(r *bus.Row) { r.Shard = p.row.Shard })
		}
	case m.ownsSlots(row.Shard): // the primary was forgotten, and its replicas inherit the slots
		m.follow(func(r *bus.Row) { r.Primary = bus.NodeID{} })
		m.firstSlots()
	default: // the primary was forgotten and had no slots
		m.follow(func(r *bus.Row) { r.Shard, r.Primary = m.rng.id(), bus.NodeID{} })
	}
}

func (m *Machine) pingAll(peers []*peer) {
	for _, p := range peers {
		m.ping(p)
	}
}

// onSlotAccepted passes an acceptance to the proposer. A chosen map is stored before the commands get their replies.
func (m *Machine) onSlotAccepted(p *peer, b *bus.SlotAccepted) {
	if chosen, ops := m.prop.onSlotAccepted(p, b); chosen != nil {
		m.tellSlots(chosen)
		m.prop.complete(ops)
	}
}

func (m *Machine) setLeaving(on bool) {
	if on != m.me.leaving() {
		m.follow(func(r *bus.Row) { r.Flags, r.Unchanged = r.Flags^bus.RowLeaving, 0 })
	}
}

// depart starts an AdminLeave, AdminReset or AdminForget.
func (m *Machine) depart(a *Admin) {
	switch {
	case a.Kind == AdminLeave:
		m.setLeaving(true)
		m.departure.withdrawHandover()
	case a.Kind == AdminReset && slices.Contains(m.voters, m.self) && m.resetRefusal(a) == "":
		m.setLeaving(true)
	}
	m.exits.add(a)
}

// exitStep carries out the oldest departures that have finished waiting.
func (m *Machine) exitStep() {
	for d := m.exits.ready(); d != nil; d = m.exits.ready() {
		refusal := ""
		switch {
		case d.cmd.Kind == AdminReset:
			if m.me.statAt > d.began { // the driver blocks writes only if it counted no keys
				d.cmd.Keys = max(d.cmd.Keys, m.data.report.Keys)
			}
			refusal = m.reset(&d.cmd)
			if refusal != "" {
				m.setLeaving(false)
			}
		case d.cmd.Kind == AdminForget && d.step == settling:
			refusal = m.forget(&d.cmd)
			if refusal == "" {
				m.exits.confirm()
				continue
			}
		}
		m.exits.finish(refusal)
	}
}

func (m *Machine) tickForm() {
	if m.formed() {
		m.change.askInstall()
	} else {
		m.pingAll(m.form.tick(len(m.meets) > 0))
	}
}

// onFormAck handles an answer to this node's proposal of the first voter configuration. Once the proposal is accepted,
// this node installs it, and then sends it to the other nodes.
func (m *Machine) onFormAck(p *peer, b *bus.FormAck) {
	accepted := m.form.onFormAck(p, b)
	if accepted == nil {
		return
	}
	in := decided(accepted)
	m.install(in)
	for _, id := range accepted.Peers {
		if id != m.self {
			m.send(id, in)
		}
	}
}

// startFormed runs when the cluster gets its first voters. The slot map now says who owns each slot, so the node drops
// the claims from its row. If an operator has asked this node for particular voters, that request becomes the first
// voter change.
func (m *Machine) startFormed() {
	m.changed(func(r *bus.Row) { r.Slots, r.Flags = nil, r.Flags|bus.RowFormed })
	if request := m.form.takeRequest(); request.want != nil {
		m.change.request = request
	}
}
