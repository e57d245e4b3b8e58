// Package core is the cluster as one deterministic machine: who is a member, who is alive,
// who leads each shard, which shard owns each slot. cluster/agent owns a Machine and performs
// its effects; cluster/sim runs the very same code over virtual networks. It is pure: it must
// not know sockets, files, clocks, goroutines, or the data it decides about.
//
// docs/internals/cluster-protocol.md is the specification, and api.go has the inputs, effects and configuration.
//
// # Components
//
// Machine owns these components. Each holds pointers to those above it that it needs, and none can
// reach Machine. wiring.go builds them and carries out the decisions that affect more than one.
//
//	env              env.go         configuration, time and this node's identity
//	chosenState      chosen.go      the voter configuration, shard records and slot map that the voters have chosen
//	membership       membership.go  the known nodes, and the bans (ban.go)
//	slotOwners       owners.go      the node that serves each slot
//	output           output.go      the messages, saves and events of the current step
//	newsQueue        news.go        the changes to gossip
//	liveness         liveness.go    when each peer was heard, the suspect and failed marks, and whom to ping
//	migrationMarks   open.go        the MIGRATING and IMPORTING marks
//	localData        copy.go        the state of this node's copy of the data
//	copyJudge        peercopy.go    what is known about the copies of other nodes
//	voter            voter.go       promises, accepted values and granted leases
//	reporter         report.go      answers to surveys
//	surveyor         survey.go      the reports by which a candidate chooses a copy (choice.go)
//	office           office.go      whether this node leads its shard
//	leaseHolder      lease.go       a primary's grants and their expiry
//	recordProposer   proposal.go    the record that this node asks the voters to accept
//	candidate        candidate.go   this node's rounds of election, and the operator's orders
//	inSyncKeeper     insync.go      the changes of the in-sync set
//	departure        stepdown.go    the write pause, the handover and the end of the lease, when a primary must leave
//	leader           lead.go        the transitions between candidate, primary and replica
//	slotProposer     slotmap.go     this node's proposals for the slot map
//	slotAssigner     assign.go      the slots that DELSLOTS has put aside for ADDSLOTS
//	redirector       giving.go      ASK and TRYAGAIN for the slots that are leaving this node's shard
//	former           form.go        the choice of the first voters
//	voterPlanner     policy.go      the voter configuration that the topology calls for
//	changer          change.go      changes of the voter configuration
//	recovery         era.go         the records of the reachable nodes, before an operator replaces a lost quorum
//	exitWaits        leave.go       the waits before a shutdown, reset or removal
//
// Machine itself runs the protocols that span components: joining and gossip (table.go, gossip.go), duplicate
// processes (life.go, probation.go), slot claims before there are voters (claims.go), recovery from a lost quorum
// (recover.go, era.go), admin commands (admin.go), views (view.go) and the state file (persist.go, saves.go).
//
// # Jobs
//
//	grant or hold a lease            grant.go, leases.go, lease.go
//	elect a primary                  candidacy.go, election.go, failover.go, ranking.go, choice.go, judge.go, wait.go; unmarked.go for old files
//	keep the in-sync set             insync.go, lag.go, lateness.go, roundtrips.go
//	leave a shard                    stepdown.go (the rule), pause.go, successor.go (fit replicas), manual.go (the handover); stop.go and leave.go wait
//	take a shard back by a restore   restore.go, intact.go
//	reassign slots                   slotmap.go, assign.go, giving.go, open.go; handoff.go for an atomic migration
//	choose the voters                form.go, seeded.go, policy.go, weights.go, change.go
//	move a replica                   orphan.go, detach.go
//	refuse an old release            outdated.go
//	switch a rule off in a test      rules.go
//
// # Two regimes
//
// Before a voter set exists, rows claim slots and the greater epoch wins, as in Redis. From
// version 1 of the voter set on, three kinds of registers at the voters rule: the voter set
// itself, one slot map, and per shard a record {epoch, seq, primary, set} with a lease. Only
// decided values are gossiped, so every node may act on what it hears.
//
// # For the simulator
//
// Feed InTick at or after Effects.Wake; any time will do, early ticks are harmless. Perform
// Effects in field order; a crash may happen between any two, and an unsaved Save is lost.
// Config.Omit switches single rules off (see rules.go). Check holds after
// every Step; Inspect gives the facts for invariants over several nodes.
//
// # Limits
//
// A record is kept for ever, also when its shard has lost its slots and its nodes: some 200
// bytes at each node. FREEZE and INSTALL carry all records and leases in one frame, which bounds the
// number of shards at a few thousand. Without a quorum nothing is decided until an operator recovers
// it (recover.go, era.go).
package core

import (
	"cmp"
	"sort"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Machine is one node's part of the cluster. It is owned by one goroutine; every field is
// that goroutine's.
type Machine struct {
	env
	chosenState
	output
	members  membership
	owners   slotOwners
	news     newsQueue
	live     liveness
	marks    migrationMarks
	data     localData
	copies   copyJudge
	voter    voter
	reporter reporter

	status    nodeStatus
	office    office
	lease     leaseHolder
	proposer  recordProposer
	candidate candidate
	inSync    inSyncKeeper
	departure departure
	leader    leader

	prop      slotProposer
	assigner  slotAssigner
	redirects redirector

	form     former
	plan     voterPlanner
	change   changer
	recovery recovery
	exits    exitWaits

	// Joining and gossip.
	meets      []meet
	joining    bool        // this node has taken the ID of a cluster that has voters; volatile
	rejoin     []slot.Slot // claims with which a formed cluster has admitted this node
	sawTable   bool        // the node table has matched that of a member of the formed cluster
	searching  bool        // see searchPeers
	searched   []searched  // see AdminSearch
	comparedAt Mono        // when an exchange of tables was last begun
	received   [bus.Kinds]uint64

	// Lost slots and lost voters.
	emptied   bool         // this process has become a replica by losing its last slot
	forgotten []bus.NodeID // voters with slots that an operator has removed; durable

	slotsLost uint64 // counts the slot maps by which this node's shard has lost slots

	// Before there are voters: a slot that this replica's primary hadBy owned when it last owned any.
	hadSlot slot.Slot
	hadBy   bus.NodeID

	delayedDrain *delayedDrain // nil unless Local.Unarchived keeps this node in a shard without slots

	orphans  Mono // since when this replica sees a primary that it should move to; 0 if none
	orphanAt Mono // next check

	// Admin commands that wait.
	waiting []waiting  // oldest first
	forming []deferred // see whenFormed

	// The state file.
	codec         *bus.Codec
	savedProtocol int  // of the current generation
	slotsDue      Mono // when the slot map is to be written; 0 if it is

	// What the driver was last told.
	view      *topology.View
	viewAt    Mono
	viewSoon  Mono // when changed rows of other nodes are published; 0 if there are none
	state     topology.State
	reason    string
	lastRole  RoleChange
	roleKnown bool
	tenure    tenure
	tenures   uint64 // changes of tenure

	tickAt   Mono
	stepHash uint64
}

// rng is splitmix64.
type rng struct{ s uint64 }

func (r *rng) next() uint64 {
	r.s += 0x9e3779b97f4a7c15
	z := r.s
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// upTo returns a value in [0, n).
func (r *rng) upTo(n Mono) Mono {
	if n <= 0 {
		return 0
	}
	return Mono(r.next() % uint64(n))
}

func (r *rng) id() (id bus.NodeID) {
	for i := 0; i < len(id); i += 4 {
		v := r.next()
		id[i], id[i+1], id[i+2], id[i+3] = byte(v), byte(v>>8), byte(v>>16), byte(v>>24)
	}
	return id
}

func (c Config) withDefaults() Config {
	if c.NodeTimeout <= 0 {
		c.NodeTimeout = 15 * Second
	}
	if c.HandoverTimeout <= 0 {
		c.HandoverTimeout = handoverWindow
	}
	if c.BanTime <= 0 {
		c.BanTime = banTime
	}
	if c.MeshLimit <= 0 {
		c.MeshLimit = 64
	}
	if c.DriftPPM < 0 || c.DriftPPM >= 500000 {
		c.DriftPPM = 10000
	}
	return c
}

// New starts a node. The Effects are to be performed like those of a Step.
func New(cfg Config, boot Boot, now Mono) (*Machine, Effects) {
	m := newMachine(cfg.withDefaults(), now)
	m.wall, m.data.report, m.data.restoredFrom = boot.WallMs, boot.Local, boot.RestoredFrom
	m.roleDirt, m.viewDirty, m.owners.stale, m.peersDirt = true, true, true, true
	if boot.State == nil || boot.State.Fresh {
		m.fresh()
	} else {
		m.restore(boot)
	}
	m.voter.startedAt = now
	m.listeningSince, m.data.ledIn = now, boot.LedIn
	m.data.syncingAt = now
	m.tickAt = now
	m.saveAll = true
	m.me.boot, m.me.site = m.life, m.cfg.Site
	m.data.report = m.data.ownCopy(m.data.report)
	m.voter.boundLeases()
	m.beginProbation()
	m.news.add(news{row: m.self}, true) // my life is news: another one may be taken for this node
	m.settle()
	return m, m.finish()
}

func (m *Machine) fresh() {
	m.slots = mapOf(0, nil)
	m.self = m.rng.id()
	m.cluster = bus.ClusterID(m.rng.next() | 1)
	m.boot, m.inc = 1, 1
	m.drawBootID()
	m.me = &peer{row: bus.Row{ID: m.self, Inc: 1, Shard: m.rng.id()}, addedAt: m.now}
	m.members.keepOnlySelf()
	m.announce(m.me)
}

// announce puts the configured addresses into my row.
func (m *Machine) announce(p *peer) {
	c := &m.cfg
	p.row.IP = cmp.Or(c.IP, p.row.IP, c.BoundIP)
	p.row.Host, p.row.Name, p.row.Port, p.row.TLSPort, p.row.CPort = c.Host, c.Name, c.Port, c.TLSPort, c.CPort
	p.row.Flags &^= bus.RowNoFailover | bus.RowWitness | bus.RowStrict
	p.row.Zone, p.row.Client = c.Zone, nil
	if client := c.Client; client != (bus.ClientAddr{}) {
		p.row.Client = &client
	}
	p.row.Flags |= bus.RowCurrent | bus.RowFeatures6
	if c.Strict {
		p.row.Flags |= bus.RowStrict
	}
	if c.NoFailover {
		p.row.Flags |= bus.RowNoFailover
	}
	if c.Endpoint {
		p.row.Flags |= bus.RowEndpoint
	}
	if c.Witness {
		p.row.Flags |= bus.RowWitness
	}
	p.row.Inc = m.inc
	p.row.Ver, p.row.Life = max(p.row.Ver+1, m.boot<<32), m.life
	m.members.rehash(p)
	m.save("self")
}

// Step takes one input at a given time and says what must now happen. It is total: no input
// makes it panic. Time never runs backwards; an earlier now counts as the last one.
func (m *Machine) Step(now Mono, in Input) Effects {
	if now-m.now > m.t()/2 {
		m.wokenAt = now
	}
	m.now = max(m.now, now)
	if in.WallMs > 0 {
		m.wall = in.WallMs
	}
	m.effects = Effects{}
	switch in.Kind {
	case InMsg:
		m.onMsg(in.From, in.Addr, in.Msg)
	case InLinkUp:
		m.onLink(in.From, in.Addr, true)
	case InLinkDown:
		m.onLink(in.From, in.Addr, false)
	case InAdmin:
		if in.Admin != nil {
			m.onAdmin(in.Admin)
		}
	case InLocal:
		if in.Local != nil {
			m.onLocal(in.Local)
		}
	case InPersisted:
		m.savedTok = max(m.savedTok, in.Tok)
		m.saves.persisted(in.Tok)
		m.change.endLeases()
		m.departure.askOnceSaved()
	case InSaveFailed:
		m.saves.failed = true
		m.save("self") // it never completes, and holds back every later effect that is not urgent
	case InPing:
		if p := m.members.find(in.From); p != nil && p.pinging && m.now-p.sentAt >= m.tickEvery() {
			m.ping(p)
		}
	case InIgnored:
		m.received[in.Msg.Kind()]++
		m.viewStale = true
	case InReconfig:
		if in.Config != nil {
			m.reconfig(*in.Config)
		}
	}
	m.settle()
	return m.finish()
}

func (m *Machine) reconfig(c Config) {
	c.Seed, c.Omit, c.Site, c.AsyncSaves = m.cfg.Seed, m.cfg.Omit, m.cfg.Site, m.cfg.AsyncSaves
	old := m.cfg
	m.cfg = c.withDefaults()
	m.plan.invalidate()
	if m.t() < old.NodeTimeout {
		m.wokenAt, m.tickAt = m.now, m.now
		m.voter.timeoutLowered()
		m.lease.timeoutLowered()
	}
	m.voter.boundLeases()
	if old.Strict != c.Strict {
		m.follow(func(r *bus.Row) { r.Flags ^= bus.RowStrict }) // saved later, so that the switch does not wait for the disk
		m.data.asyncMember = c.Strict
	}
	if old.IP != c.IP || old.Host != c.Host || old.Name != c.Name || old.Port != c.Port || old.TLSPort != c.TLSPort || old.CPort != c.CPort ||
		old.NoFailover != c.NoFailover || old.Witness != c.Witness || old.Zone != c.Zone || old.Client != c.Client {
		m.changed(func(r *bus.Row) {
			if c.IP == "" && old.IP != "" {
				r.IP = "" // was announced, not seen: the others say what it is
			}
			m.announce(m.me)
		})
	}
	m.viewDirty = true
}

// settle runs whatever has become due or possible, until nothing is left to say to oneself.
func (m *Machine) settle() {
	for {
		m.drain()
		m.probationStep()
		if d := &m.data; d.asyncMember {
			d.asyncMember = d.outdatedReplica() && m.discard() != "" // a running election delays the new incarnation
		}
		if m.now >= m.tickAt {
			m.tickAt = m.now + m.tickEvery() - m.now%m.tickEvery() // a multiple: the driver wakes for other things then too
			m.tick()
			continue
		}
		m.recoveryStep()
		m.exitStep()
		if m.dormant() {
			break
		}
		if m.now >= m.prop.due() {
			m.prop.tick()
		}
		m.leadStep()
		m.restoreStep()
		if m.viewDirty {
			m.change.considerChange()
		}
		if len(m.selfBox) == 0 {
			break
		}
	}
	if m.viewSoon != 0 && m.now >= m.viewSoon {
		m.viewDirty, m.owners.stale = true, true
	}
	m.answerWaiting()
	m.push()
	m.judgeState()
	m.deriveRole()
	m.marks.followFailovers()
	m.pushMarks()
}

// drain delivers messages this node sent to itself (a primary is usually a voter too).
func (m *Machine) drain() {
	if m.dormant() {
		m.selfBox = nil
	}
	for len(m.selfBox) > 0 {
		msg := m.selfBox[0]
		m.selfBox = m.selfBox[1:]
		m.dispatch(m.me, msg)
	}
}

func (m *Machine) tick() {
	if m.dormant() {
		m.tickOlder()
		m.tickSearch()
		m.prop.tick()
		m.candidate.expireOrder()
		return
	}
	m.pauseTimeouts()
	m.voter.boundLeases()
	m.live.excuseUnleasedPrimary()
	m.candidate.survey.tick()
	m.tickMeets()
	if m.members.expireBans() {
		m.saveSoon("self")
	}
	m.tickLinks()
	m.live.tick(m.voter.startedAt)
	m.tickClaims()
	m.prop.readMap()
	m.prop.tick()
	m.pingAll(m.redirects.tick())
	m.tickForm()
	m.tickEra()
	m.tickForgotten()
	m.tickRejoin()
	m.tickSearch()
	m.pingAll(m.departure.awaitedReplicas())
	m.change.tick()
	m.departure.tickHandover()
	m.tickOrphans()
	m.tickForming()
	m.candidate.expireOrder()
	if m.viewStale && m.now-m.viewAt >= max(Second, Mono(len(m.members.nodes))*10*Millisecond) {
		m.viewDirty = true
	}
}

// onMsg judges whether a message is listened to at all.
func (m *Machine) onMsg(from bus.NodeID, addr string, msg *bus.Msg) {
	if msg == nil || msg.Body == nil || from == m.self || msg.From != from {
		m.dropped(from, "the sender ID does not match the connection")
		return
	}
	m.received[msg.Kind()]++
	if p := m.members.find(from); p != nil {
		if m.ignoresOutdated(p, msg) {
			return
		}
		if b, ok := msg.Body.(*bus.Older); ok && b.Ask {
			p.askedBootID = max(p.askedBootID, min(b.Life, maxLife))
			if b.Probe {
				m.answerProbe(p, msg, b)
				return
			}
		}
		if b, ok := msg.Body.(*bus.Older); ok && b.Probe { // its sender may be on probation too, so it announces no life
			if msg.Cluster == m.cluster {
				m.onOlder(p, b)
			}
			return
		}
		if msg.Boot < m.rules.currentBootID(&m.live, p) {
			m.heardOlder(p, msg)
			return
		}
		if msg.Boot <= p.deafTo && m.now < p.deafEnd {
			return
		}
	}
	switch b := msg.Body.(type) {
	case *bus.Meet:
		if m.refuseMeet(msg, b) {
			return
		}
		if m.probation.active && !m.isOlder() { // an operator's command, like CLUSTER MEET on this node
			m.endProbation()
		}
		m.onMeet(msg, b, addr)
		return
	case *bus.MeetAck:
		m.onMeetAck(msg, b, addr)
		return
	}
	p := m.members.find(from)
	if p == nil {
		m.dropped(from, "stranger")
		return
	}
	if !m.rules.sameCluster(msg.Cluster, m.cluster) && !m.joinCluster(p, msg) {
		return
	}
	if b, ok := msg.Body.(*bus.Older); ok && !b.Ask {
		m.onOlder(p, b)
	}
	if m.dormant() {
		m.live.receivedWhileDormant(p)
		return
	}
	m.heard(p, msg, addr)
	m.dispatch(p, msg)
	m.compare(p, msg)
}

func (m *Machine) dispatch(p *peer, msg *bus.Msg) {
	switch b := msg.Body.(type) {
	case *bus.Ping:
		m.onPing(p, b)
		if b.Survey != nil {
			m.reporter.onSurvey(p.row.ID, *b.Survey, m.stat())
		}
		if b.Report != nil {
			m.candidate.survey.onReport(&msg.Header, b.Stat, b.Report)
		}
	case *bus.Buckets:
		m.onBuckets(p, b)
	case *bus.Table:
		m.onTable(p, b)
	case *bus.SlotMap:
		m.onSlotMap(p, b)
	case *bus.VoterSet:
		m.onVoterSet(p, b)
	case *bus.Suspect:
		if m.live.onSuspicions(p, b.Nodes) { // p has missed the verdict, or a late message has cleared its mark
			m.tellFails(p)
		}
	case *bus.Probe:
		m.onProbe(p, b)
	case *bus.Form:
		m.form.onForm(p, b)
	case *bus.FormAck:
		m.onFormAck(p, b)
	case *bus.Handover:
		m.onHandover(p, b)
	case *bus.LeaseReq, *bus.LeaseRelease, *bus.VoteReq, *bus.Accept, *bus.SlotPrepare, *bus.SlotAccept,
		*bus.Freeze, *bus.SetAccept, *bus.Install:
		m.onVoterRequest(p, msg)
	case *bus.LeaseAck, *bus.VoteAck, *bus.VoteWait, *bus.AcceptAck, *bus.Nack:
		if m.sameVersion(msg) {
			m.prop.requireMap(msg)
			m.onVoterAnswer(p, msg)
		}
	case *bus.SlotTurn:
		if m.sameVersion(msg) {
			m.prop.onSlotTurn(p, b)
		}
	case *bus.SlotPromise:
		if m.sameVersion(msg) {
			m.prop.onSlotPromise(p, b)
		}
	case *bus.SlotAccepted:
		if m.sameVersion(msg) {
			m.onSlotAccepted(p, b)
		}
	case *bus.Frozen:
		m.change.onFrozen(p, b)
		m.recovery.onAnswer(p, b)
	case *bus.SetAccepted:
		m.change.onSetAccepted(p, b)
	case *bus.Installed:
		if ver, config := m.change.onInstalled(p, b); ver != 0 {
			m.learnVoters(ver, config)
		}
	}
}

// sameVersion is R11 on the asking side: answers of another version never count.
func (m *Machine) sameVersion(msg *bus.Msg) bool {
	return m.rules.compareVersions(msg.VoterVer, m.voterVer) == 0
}

func (m *Machine) onLocal(l *Local) {
	old := m.data.report
	m.data.update(*l, m.lease.held)
	if l.Damaged && !old.Damaged {
		m.forfeit("the local copy is damaged")
	}
	if old != m.data.report {
		m.viewStale = true
	}
	was := m.me.stat
	m.me.stat = m.stat()
	m.me.statAt = m.now
	if old.Starting && !l.Starting {
		m.lease.renewNow()
		m.follow(func(*bus.Row) {}) // announces the loaded position and refutes a FAIL
	} else if (was.Flags^m.me.stat.Flags)&bus.StatStuck != 0 && !l.Starting {
		m.stuckChanged()
	}
	if was.ReplID != m.me.stat.ReplID || was.Marker != m.me.stat.Marker || was.Cache != m.me.stat.Cache || was.Needed != m.me.stat.Needed ||
		(was.Flags^m.me.stat.Flags)&bus.StatEmpty != 0 {
		m.lease.renewNow() // the voters measure my replicas by what my lease says
	}
	if was.Flags != m.me.stat.Flags || was.ReplID != m.me.stat.ReplID {
		if p := m.members.find(m.myPrimary()); p != nil && p != m.me {
			m.ping(p) // it may now put me into its set
		}
		if !m.formed() { // and one of these into its first set
			for _, id := range m.owners.electors() {
				if p := m.members.find(id); p != nil && p != m.me && id != m.myPrimary() {
					m.ping(p)
				}
			}
		}
	}
	if (was.Flags^m.me.stat.Flags)&bus.StatDetached != 0 { // it decides whether this node is shown as in sync
		m.viewDirty, m.news.pushNow = true, m.news.pushNow || m.isReplica()
	}
	if old.InSync != l.InSync || old.Caught != l.Caught || old.Late != l.Late {
		m.inSync.checkSetNow()
	}
	m.reporter.sampled(m.me.stat)
	m.departure.advanceHandover()
}

// stat describes this node to others.
func (m *Machine) stat() bus.Stat { return m.status.stat() }

// finish turns what changed into Effects.
func (m *Machine) finish() Effects {
	m.countSave()
	m.effects.Save = m.takeSave()
	m.inSync.publishRequired()
	m.departure.publishPause()
	if m.peersDirt {
		m.peersDirt = false
		m.effects.Peers = m.peerList()
	}
	m.redirects.showGiving()
	if m.viewDirty {
		m.publish()
	}
	m.effects.Lease, m.effects.Tenure = m.lease.deadline(), m.currentTenure()
	m.trackSave()
	sort.SliceStable(m.effects.Send, func(i, j int) bool { return m.effects.Send[i].To.Less(m.effects.Send[j].To) })
	m.effects.Wake = m.wake()
	m.stepHash = hashEffects(m.stepHash, &m.effects)
	return m.effects
}

func (m *Machine) wake() Mono {
	w := m.tickAt
	if m.dormant() {
		return max(w, m.now+1)
	}
	w = min(w, m.leader.wake())
	if m.news.pushAt != 0 {
		w = min(w, m.news.pushAt)
	}
	if m.formed() {
		w = min(w, m.prop.due())
	}
	return max(w, m.now+1)
}

// View is the last published view.
func (m *Machine) View() *topology.View { return m.view }

// Now is the time of the last step.
func (m *Machine) Now() Mono { return m.now }

func setOfSlots(ss []slot.Slot) (s slot.Set) {
	for _, x := range ss {
		s.Add(x)
	}
	return s
}
