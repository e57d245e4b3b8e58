package core

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// waiting is an admin command that is answered when this node serves, or the time is up.
type waiting struct {
	tok   uint64
	until Mono
}

// opened answers SETSLOT IMPORTING. Whoever asks may send keys in the next moment, and a shard that is new has no
// leader yet who could take them.
func (m *Machine) opened(a *Admin) {
	if a.Grouped || m.takesKeys() {
		m.reply(a.Tok, "")
		return
	}
	m.waiting = append(m.waiting, waiting{a.Tok, m.now + slotOpWindow})
}

func (m *Machine) takesKeys() bool {
	ok, _ := m.serving()
	if m.ofFormed() { // a node that has just heard of the voters, or will, serves without a record for a moment only
		ok = ok && !m.rec(m.me.row.Shard).IsZero()
	}
	return ok
}

// answerWaiting answers them all as soon as this node takes keys, and else each in its time.
func (m *Machine) answerWaiting() {
	if len(m.waiting) == 0 {
		return
	}
	for takes := m.takesKeys(); len(m.waiting) > 0 && (takes || m.now >= m.waiting[0].until); m.waiting = m.waiting[1:] {
		m.reply(m.waiting[0].tok, "")
	}
}

func (m *Machine) onAdmin(a *Admin) {
	if m.isOlder() && !(a.Kind == AdminReset && a.Hard) && a.Kind != AdminSaveConfig && a.Kind != AdminCountFailureReports {
		m.reply(a.Tok, "ERR "+olderReason)
		return
	}
	if m.probation.active && overridesProbation(a.Kind) {
		if m.isOlder() { // a hard reset: the process goes on under another ID
			m.probation = probation{site: m.cfg.Site}
		} else {
			m.endProbation()
		}
	}
	switch a.Kind {
	case AdminMeet:
		m.startMeet(a.IP, a.Port, a.CPort)
		m.reply(a.Tok, "")
	case AdminForget, AdminReset, AdminLeave:
		m.depart(a)
	case AdminStay:
		m.exits.stay()
		m.setLeaving(false)
		m.reply(a.Tok, "")
	case AdminStopped:
		m.follow(func(r *bus.Row) { r.Unchanged, r.Exit = uint64(a.Epoch), m.lease.exitNotice(a) })
		m.reply(a.Tok, "")
	case AdminRecover:
		m.recoverQuorum(a.Tok)
	case AdminAutoVoters:
		if m.pinned {
			m.orderVoters([]bus.NodeID{}, a.Tok)
		} else {
			m.reply(a.Tok, "")
		}
	case AdminClaim:
		m.reply(a.Tok, m.setClaims(a))
	case AdminFound:
		m.form.permitFounding(a.Voters)
		m.reply(a.Tok, "")
	case AdminSearch:
		m.search(a.IP, a.CPort)
		m.reply(a.Tok, "")
	case AdminDetach:
		m.reply(a.Tok, m.detach(a))
	case AdminReplicate:
		m.reply(a.Tok, m.replicate(a))
	case AdminAddSlots, AdminDelSlots, AdminFlushSlots:
		m.adminSlots(a)
	case AdminSetSlotMigrating, AdminSetSlotImporting, AdminSetSlotNode, AdminSetSlotStable:
		m.setSlot(a)
	case AdminInheritMarks:
		m.marks.inherit(a.Marks)
		m.reply(a.Tok, "")
	case AdminMoveSlots:
		m.moveSlots(a)
	case AdminHandOff:
		m.prop.handOff(a)
	case AdminFenceSlots:
		m.prop.fenceSlots(a)
	case AdminPrepareImport:
		m.prepareImport(a)
	case AdminBumpEpoch:
		m.bumpEpoch(a)
	case AdminSetConfigEpoch:
		m.reply(a.Tok, m.setConfigEpoch(a))
	case AdminFailover:
		m.failover(a)
	case AdminSaveConfig:
		m.saveAll = true
		m.reply(a.Tok, "")
	case AdminCountFailureReports:
		if p, err := m.named(a.Node); err != "" {
			m.reply(a.Tok, err)
		} else {
			n := 0
			for _, r := range p.reports {
				if r.by != m.self { // what others report: as in Redis, my own opinion is none
					n++
				}
			}
			m.effects.Replies = append(m.effects.Replies, AdminReply{Tok: a.Tok, Int: int64(n)})
		}
	case AdminVoters:
		m.adminVoters(a)
	case AdminLoaded:
		m.loaded(a)
	case AdminStray:
		m.stray(a)
	case AdminDiscard:
		m.reply(a.Tok, m.discard())
	default:
		m.reply(a.Tok, "ERR unknown cluster command")
	}
}

// named finds a node by the id an operator gave.
func (m *Machine) named(s string) (*peer, string) {
	id, ok := bus.ParseNodeID(s)
	if p := m.members.find(id); ok && p != nil {
		return p, ""
	}
	return nil, "ERR Unknown node " + s
}

func (m *Machine) forget(a *Admin) string {
	p, err := m.named(a.Node)
	switch id, _ := bus.ParseNodeID(a.Node); {
	case err != "" && m.members.banned(id):
		return "" // forgotten already, perhaps by gossip
	case err != "":
		return err
	case p == m.me:
		return "ERR I tried hard but I can't forget myself..."
	case m.isReplica() && m.myPrimary() == p.row.ID && !a.Replaced:
		return "ERR Can't forget my master!"
	}
	m.applyBan(bus.Ban{ID: p.row.ID, LeftMs: uint32(m.cfg.BanTime / Millisecond), Admission: admissionOf(&p.row)}, true)
	return ""
}

func (m *Machine) replicate(a *Admin) string {
	p, err := m.named(a.Node)
	switch {
	case err != "":
		return err
	case p == m.me:
		return "ERR Can't replicate myself"
	case m.replicaNode(p):
		return "ERR I can only replicate a master, not a replica."
	case !m.isReplica() && (m.claimed() > 0 || a.Keys > 0):
		return "ERR To set a master the node must be empty and without assigned slots."
	}
	m.departure.endHandover("told to replicate another node")
	m.candidate.cancelFirstRecord()
	m.changed(func(r *bus.Row) { r.Primary, r.Shard = p.row.ID, p.row.Shard })
	return ""
}

// ---- slots ----

const formingErr = "TRYAGAIN The cluster is forming its voter set"

// claimsFrozen reports whether a change of this node's claims would be lost, because a slot map is about to replace them: the node
// has accepted a proposal for the first voter set, or has joined a cluster that has one.
func (m *Machine) claimsFrozen() bool {
	return !m.formed() && (m.form.lock != nil || m.awaitsVoters())
}

// awaitsVoters reports whether this node has joined a formed cluster. After a restart, only the members' rows show that.
func (m *Machine) awaitsVoters() bool {
	return m.joining || slices.ContainsFunc(m.members.nodes, func(p *peer) bool {
		return p.ver > 0 || p.row.Flags&bus.RowFormed != 0 && len(m.me.row.Slots) == 0
	})
}

// deferred is a change of slots that waits for the voter set.
type deferred struct {
	cmd   Admin
	until Mono
}

// whenFormed defers a change of slots while claimsFrozen holds. The voter set arrives in a moment, and tools do not retry.
func (m *Machine) whenFormed(a *Admin) {
	until := m.now + slotOpWindow
	if m.form.lock != nil {
		until = m.form.lockAt + slotOpWindow
	}
	if a.Grouped || m.now >= until || m.form.lock != nil && m.form.lockAt == 0 {
		m.reply(a.Tok, formingErr)
		return
	}
	m.forming = append(m.forming, deferred{*a, until})
}

// tickForming runs the deferred commands once the slot map and the members are known, or fails them.
func (m *Machine) tickForming() {
	all := m.forming
	m.forming = nil
	for _, d := range all {
		switch waits := m.now < d.until; {
		case m.knowsTopology(), m.formed() && !waits:
			m.onAdmin(&d.cmd)
		case waits && (m.formed() || m.claimsFrozen()):
			m.forming = append(m.forming, d)
		default:
			m.reply(d.cmd.Tok, formingErr)
		}
	}
}

// loaded has a primary answer for the keys that it has started with, as when a server that was alone is put into cluster
// mode. Slots that nobody has become its own. For those that others have it goes on as if it imported them, as Redis does: their keys
// stay until an operator has them moved to where they belong.
func (m *Machine) loaded(a *Admin) {
	if m.isReplica() { // it has what its primary has
		m.reply(a.Tok, "")
		return
	}
	var free, strange slot.Set
	for _, s := range a.Slots {
		_, open := m.marks.find(s)
		switch owner := m.owners.of(s); {
		case open || owner != nil && owner.row.Shard == m.me.row.Shard:
		case owner == nil:
			free.Add(s)
		default:
			strange.Add(s)
			m.marks.set(topology.Open{Slot: s, Importing: true, Peer: owner.row.ID})
		}
	}
	if !strange.Empty() {
		m.event(EvSlotMap, bus.NodeID{}, 0, "this node has keys in slots %s, which belong to other nodes; marking them as importing", strange.String())
	}
	if free.Empty() {
		m.reply(a.Tok, "")
		return
	}
	m.event(EvSlotMap, bus.NodeID{}, 0, "this node has keys in unassigned slots %s; claiming them", free.String())
	m.adminSlots(&Admin{Kind: AdminAddSlots, Tok: a.Tok, Slots: slotList(&free)})
}

// stray marks those of the slots that went elsewhere before a migration had ended as imported, as loaded does: the keys that had not
// been moved yet are there only, and whoever gave the slot away, redis-cli --cluster fix for one, moves them afterwards. The
// keys of slots without a mark may be deleted once this is answered.
func (m *Machine) stray(a *Admin) {
	for _, s := range a.Slots {
		if owner := m.owners.of(s); m.marks.left.Has(s) && owner != nil && owner.row.Shard != m.me.row.Shard {
			m.marks.left.Remove(s)
			m.marks.set(topology.Open{Slot: s, Importing: true, Peer: owner.row.ID})
		}
	}
	m.reply(a.Tok, "")
}

func (m *Machine) setSlot(a *Admin) {
	// redis-cli keeps announcing new owners to a primary that it has emptied, although that node has become a replica.
	if m.isReplica() && (a.Kind != AdminSetSlotNode || !m.emptied) {
		m.reply(a.Tok, "ERR Please use SETSLOT only with masters.")
		return
	}
	if a.Slot >= slot.Count {
		m.reply(a.Tok, "ERR Invalid or out of range slot")
		return
	}
	if a.Kind != AdminSetSlotNode && m.departure.handingOver() { // the heir has been told what is open, or is just being told
		m.reply(a.Tok, "TRYAGAIN Slot migration state cannot be changed now: "+handingOver)
		return
	}
	owner := m.owners.of(a.Slot)
	if a.Kind == AdminSetSlotStable {
		one := setOfSlots([]slot.Slot{a.Slot})
		m.marks.drop(&one)
		m.reply(a.Tok, "")
		return
	}
	switch a.Kind {
	case AdminSetSlotMigrating:
		if owner != m.me {
			m.reply(a.Tok, fmt.Sprintf("ERR I'm not the owner of hash slot %d", a.Slot))
			return
		}
	case AdminSetSlotImporting:
		if owner == m.me {
			m.reply(a.Tok, fmt.Sprintf("ERR I'm already the owner of hash slot %d", a.Slot))
			return
		}
	}
	p, err := m.named(a.Node)
	if err != "" {
		if a.Kind != AdminSetSlotNode {
			err = "ERR I don't know about node " + a.Node
		}
		m.reply(a.Tok, err)
		return
	}
	if m.replicaNode(p) {
		m.reply(a.Tok, "ERR Target node is not a master")
		return
	}
	switch a.Kind {
	case AdminSetSlotMigrating:
		m.marks.set(topology.Open{Slot: a.Slot, Peer: p.row.ID})
		m.reply(a.Tok, "")
	case AdminSetSlotImporting:
		m.marks.set(topology.Open{Slot: a.Slot, Importing: true, Peer: p.row.ID})
		m.firstSlots()
		m.opened(a)
	case AdminSetSlotNode:
		m.setSlotNode(a, p, owner)
	}
}

// setSlotNode gives a slot to a node. With voters it is a change of the slot map, decided before
// the answer, whoever was asked. Without, it works as in Redis: the
// target takes the slot with a new epoch, others follow its claim.
func (m *Machine) setSlotNode(a *Admin, p, owner *peer) {
	if owner == m.me && p != m.me && a.SlotKeys > 0 {
		m.reply(a.Tok, fmt.Sprintf("ERR Can't assign hashslot %d to a different node while I still hold keys for this hash slot.", a.Slot))
		return
	}
	one := setOfSlots([]slot.Slot{a.Slot})
	if changesOwner := m.formed() || p == m.me; changesOwner && m.needsConsent(a, &one, p.row.Shard) {
		return
	}
	if m.formed() {
		if owner == p {
			if p == m.me && a.SlotKeys == 0 {
				m.marks.drop(&one) // whoever has a slot and no keys in it takes a migration back so, as in Redis
			}
			m.marks.closeFinished()
			m.reply(a.Tok, "")
			return
		}
		op := slotOp{tok: a.Tok, set: one, to: p.row.Shard}
		if owner == m.me {
			if why := m.prop.mayGive(); why != "" {
				m.reply(a.Tok, why)
				return
			}
			op.counted, op.giver = one, m.me.row.Shard
		}
		if p == m.me && a.Consent != ConsentGiven {
			m.prop.wantSlots(op)
		} else {
			m.prop.expectSlots(op)
		}
		return
	}
	if m.claimsFrozen() {
		m.whenFormed(a)
		return
	}
	mine, _ := bus.SetOf(m.me.row.Slots)
	switch {
	case p == m.me && owner != m.me:
		mine.Add(a.Slot)
		m.epoch++
		m.changed(func(r *bus.Row) { r.Slots, r.Epoch = bus.Pairs(mine.Ranges()), m.epoch })
	case p != m.me && mine.Has(a.Slot):
		mine.Remove(a.Slot)
		left := mine.Empty() && m.cfg.ReplicaMigration
		m.changed(func(r *bus.Row) {
			r.Slots = bus.Pairs(mine.Ranges())
			if left {
				r.Primary, r.Shard = p.row.ID, p.row.Shard
			}
		})
	}
	m.marks.drop(&one)
	m.reply(a.Tok, "")
}

// moveSlots gives slots to a node like SETSLOT NODE for each, but as one change that is decided
// once. Nobody's own opinion counts without voters, so there it is refused.
func (m *Machine) moveSlots(a *Admin) {
	p, err := m.named(a.Node)
	op := slotOp{tok: a.Tok, giver: m.me.row.Shard}
	for _, s := range a.Slots {
		if s >= slot.Count {
			err = "ERR Invalid or out of range slot"
			break
		}
		op.set.Add(s)
		if m.owners.of(s) == m.me && p != m.me {
			op.counted.Add(s)
		}
	}
	switch {
	case err != "":
	case m.isReplica():
		err = "ERR Please use MOVESLOTSRANGE only with masters."
	case m.replicaNode(p):
		err = "ERR Target node is not a master"
	case !m.formed():
		err = formingErr
	case a.Consent == ConsentNeeded && m.owners.losers(&op.set, m.self, p.row.Shard) != nil:
		err = "ERR Please send MOVESLOTSRANGE to the owner of the slots."
	case !op.counted.Empty() && a.SlotKeys > 0:
		err = "ERR Can't assign hashslots to a different node while I still hold keys for them."
	case !op.counted.Empty():
		err = m.prop.mayGive()
	}
	if err != "" {
		m.reply(a.Tok, err)
		return
	}
	op.to = p.row.Shard
	m.prop.wantSlots(op)
}

// ---- epochs ----

func (m *Machine) bumpEpoch(a *Admin) {
	if !m.formed() {
		word := "STILL"
		if m.bump() {
			word = "BUMPED"
		}
		m.replyText(a.Tok, fmt.Sprintf("%s %d", word, m.me.row.Epoch))
		return
	}
	m.candidate.bumpEpoch(a.Tok)
}

func (m *Machine) setConfigEpoch(a *Admin) string {
	switch {
	case a.Epoch < 0:
		return fmt.Sprintf("ERR Invalid config epoch specified: %d", a.Epoch)
	case len(m.members.nodes) > 1:
		return "ERR The user can assign a config epoch only when the node does not know any other node."
	case m.me.row.Epoch != 0 || m.formed():
		return "ERR Node config epoch is already non-zero"
	}
	m.epoch = max(m.epoch, uint64(a.Epoch))
	m.changed(func(r *bus.Row) { r.Epoch = uint64(a.Epoch) })
	return ""
}

// ---- failover ----

func (m *Machine) failover(a *Admin) {
	if a.Mode == FailoverAbort {
		m.departure.abortHandover("aborted by the operator")
		m.candidate.cancelOrder()
		m.reply(a.Tok, "")
		return
	}
	primary := m.members.find(m.myPrimary())
	switch {
	case a.Mode != FailoverPlain && m.candidate.notice.active(): // the shard has no primary, and this node may have been the last one
		primary = nil
	case !m.isReplica():
		m.reply(a.Tok, "ERR You should send CLUSTER FAILOVER to a replica")
		return
	case primary == nil:
		m.reply(a.Tok, "ERR I'm a replica but my master is unknown to me")
		return
	case a.Mode == FailoverPlain && (primary.marked() || !primary.linked):
		m.reply(a.Tok, "ERR Master is down or failed, please use CLUSTER FAILOVER FORCE")
		return
	case a.Mode == FailoverPlain && m.departure.hand.role == handReplica && m.departure.hand.peer == primary.row.ID:
		m.departure.repeatHandover()
		m.reply(a.Tok, "")
		return
	}
	m.departure.endHandover("superseded by a new CLUSTER FAILOVER")
	m.reply(a.Tok, "")
	reason := bus.VoteForce
	if a.Mode == FailoverTakeover {
		reason = bus.VoteTakeover
	}
	switch {
	case a.Mode == FailoverPlain:
		m.departure.requestHandover(primary.row.ID)
	case !m.formed():
		m.takeClaims(primary, reason)
	default:
		startAt := m.now
		if primary != nil && !primary.marked() && primary.linked {
			// A primary that lives is asked to step down, which loses nothing and takes three round
			// trips; its lease would have to run out otherwise. It need not answer.
			m.departure.requestHandover(primary.row.ID)
			startAt += clamp(m.t()/10, 50*Millisecond, 500*Millisecond)
		}
		m.candidate.orderElection(reason, startAt, m.now+max(m.cfg.HandoverTimeout, 3*m.t()))
	}
}

// ---- reset ----

func (m *Machine) resetRefusal(a *Admin) string {
	if !a.Hard && len(m.voter.lostSeats) >= maxLostSeats {
		return "ERR this node has been reset too many times to keep its ID, use CLUSTER RESET HARD"
	}
	if !m.isReplica() && a.Keys > 0 {
		return "ERR CLUSTER RESET can't be called with master nodes containing keys"
	}
	return ""
}

func (m *Machine) reset(a *Admin) string {
	if why := m.resetRefusal(a); why != "" {
		return why
	}
	replica := m.isReplica()
	m.event(EvReset, m.self, m.epoch, "hard reset: %v, %d nodes forgotten", a.Hard, len(m.members.nodes)-1)
	if replica {
		m.newIncarnation(0) // the data goes: this is another member, and sets that name the old one mean nobody (H5)
	}
	for _, p := range append([]*peer(nil), m.members.nodes...) {
		if p != m.me {
			m.remove(p)
		}
	}
	m.voter.resign(max(m.voter.ver, m.voterVer))
	m.departure.endHandover("reset")
	m.leader.clear(0)
	m.listeningSince, m.data.foreign = m.now, foreignCopy{}
	m.change.clear()
	m.form.clear()
	m.prop.clear()
	m.chosenState = chosenState{env: &m.env, slots: mapOf(0, nil)}
	m.forgotten, m.rejoin, m.sawTable = nil, nil, false
	m.meets, m.news.items, m.marks.open, m.marks.left = nil, nil, nil, slot.Set{}
	m.redirects.clear()
	m.cluster, m.joining = bus.ClusterID(m.rng.next()|1), false
	row := bus.Row{ID: m.self, IP: m.me.row.IP, Ver: m.me.row.Ver, Shard: m.rng.id(), Epoch: m.me.row.Epoch}
	if a.Hard {
		m.self = m.rng.id()
		row.ID, row.Epoch, row.Ver = m.self, 0, 0
		m.epoch = 0
		m.voter.lostSeats, m.newer = nil, superseded{}
	}
	m.me = &peer{row: row, addedAt: m.now, boot: m.life, site: m.cfg.Site}
	m.members.keepOnlySelf()
	m.announce(m.me)
	m.saveAll = true
	m.owners.stale, m.viewDirty, m.roleDirt, m.peersDirt = true, true, true, true
	m.roleKnown = false
	m.deriveRole()
	if m.effects.Role != nil && (replica || m.cfg.Seeded) { // keys left in its files would keep a seeded node from joining again
		m.effects.Role.Flush, m.effects.Role.FlushFiles = true, m.cfg.Seeded
	}
	return ""
}

func (m *Machine) adminVoters(a *Admin) {
	if len(a.Voters) == 0 || len(a.Voters) > maxVoters {
		m.reply(a.Tok, "ERR 1 to 7 voters are needed")
		return
	}
	set := append([]bus.NodeID(nil), a.Voters...)
	sortIDs(set)
	for i, id := range set {
		if m.members.find(id) == nil {
			m.reply(a.Tok, "ERR Unknown node "+id.String())
			return
		}
		if i > 0 && set[i-1] == id {
			m.reply(a.Tok, "ERR a voter is named twice")
			return
		}
	}
	m.orderVoters(set, a.Tok)
}

func (m *Machine) orderVoters(set []bus.NodeID, tok uint64) {
	request := voterRequest{set, tok, m.now + max(10*Second, 4*m.t())}
	if !m.formed() {
		m.form.request = request
		return
	}
	m.change.request = request
}
