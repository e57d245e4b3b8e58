// Package core is the cluster as one deterministic machine: who is a member, who is alive,
// who leads each shard, which shard owns each slot. cluster/agent owns a Machine and performs
// its effects; cluster/sim runs the very same code over virtual networks. It is pure: it must
// not know sockets, files, clocks, goroutines, or the data it decides about.
//
// # Reading order
//
// api.go (inputs, effects, configuration) → machine.go (one step) → table.go and gossip.go
// (membership) → life.go (which process a node is) → failure.go → claims.go and slotmap.go (slot ownership before and after there
// are voters) → assign.go and giving.go (what clients are told meanwhile) → form.go (how voters come about) → voter.go (what a voter promises) → lead.go
// (records, leases, elections) → strict.go (no acknowledged write is lost) → change.go (changing the voters) → era.go (replacing
// them when most are lost) → manual.go, orphan.go →
// admin.go → view.go → persist.go.
//
// docs/cluster-protocol.md is the specification. Voting power is in quorum.go, weights.go, policy.go
// and leases.go; granting leases in grant.go; judging copies in copy.go, fresh.go and restore.go; restarts in
// probation.go and unleased.go; slow disks in saves.go; planned stops in leave.go.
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
// Config.Ablate switches single rules off (Ablations lists them by name). Check holds after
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
	"fmt"
	"sort"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Machine is one node's part of the cluster. It is owned by one goroutine; every field is
// that goroutine's.
type Machine struct {
	cfg   Config
	rng   rng
	codec *bus.Codec
	now   Mono
	wall  int64

	// identity; me is also in nodes
	self      bus.NodeID
	cluster   bus.ClusterID
	joining   bool   // I have taken the id of a cluster that has voters; volatile
	boot      uint64 // starts so far, durable
	life      uint64 // names this process: boot, and below it a number drawn at its start
	inc       uint64
	newer     superseded
	probation probation
	// disowned: this life has been told of an older one that went on beside it.
	disowned bool
	me       *peer
	epoch    uint64 // greatest epoch seen

	// membership
	nodes     []*peer // sorted by id, with me
	byID      map[bus.NodeID]*peer
	bans      []ban // sorted by id
	meets     []meet
	buckets   [bus.HashBuckets]uint64 // xor of row and record hashes
	tableHash uint64
	rowsVer   uint64  // counts changes of rows
	gossip    []*peer // whom I keep connections to, sorted by id
	mesh      bool
	// comparedAt is when an exchange of tables was last begun.
	comparedAt Mono
	news       []news
	pushNow    bool // news to be pushed at the end of this step
	pushAt     Mono // rows of others to be passed on then, 0 = none

	// decided knowledge
	voterVer uint64
	voterConfig
	recs  []bus.Rec // sorted by shard
	slots slotMap

	local   Local
	foreign foreignCopy
	grants  leaseGrants

	vote   voter    // what this node is as a voter
	lead   lead     // what this node is in its shard
	prop   slotProp // slot map change under way here
	form   former
	change changer
	hand   handover

	plan          voterPlan
	offer         offer
	departures    []departure  // oldest first
	forgotten     []bus.NodeID // voters with slots that an operator has removed; durable
	rejoin        []slot.Slot  // claims with which a formed cluster has admitted this node
	sawTable      bool         // the node table has matched that of a member of the formed cluster
	searching     bool         // see searchPeers
	restoredFrom  uint64       // Boot.RestoredFrom, until the restore has ended
	savedProtocol int          // of the current generation of the state file

	// classic migration marks: see open.go
	open     []topology.Open // sorted by slot
	left     slot.Set        // went to others while they were marked as migrating: see stray
	openIn   bus.ShardID     // whose slots they are of
	openOf   bus.NodeID      // whose they are: mine, or my primary's
	openDirt bool            // my shard is to be told

	inherited inherited
	// slots that DELSLOTS has put aside here, until when: see assign.go
	aside    slot.Set
	asideEnd Mono
	// slots just given to other shards, one entry a shard, and all of them as the View shows them
	given  []giving
	giving *topology.Giving

	// before there are voters: a slot that the primary I replicate had when it last had any
	hadSlot slot.Slot
	hadBy   bus.NodeID

	orphans  Mono // since when I see a primary that I should help, 0 = none
	orphanAt Mono // next look

	tickAt    Mono
	wokenAt   Mono      // last step after none for T/2 (the process had been stopped), or when T was lowered
	waiting   []waiting // oldest first
	forming   []Admin   // see whenFormed
	sent      [bus.Kinds]uint64
	received  [bus.Kinds]uint64
	refusals  []topology.Refusal
	dropsSeen []string

	// results of the step under way
	out       Effects
	selfBox   []*bus.Msg
	dirty     map[string]bool // state records to save, true: durably; sorted before use
	saveTok   uint64
	savedTok  uint64
	saves     saveQueue
	tenure    tenure
	tenures   uint64 // changes of tenure
	slotsLost uint64 // slot maps by which this node's shard has lost slots
	saveAll   bool
	slotsDue  Mono // when the slot map is to be written, 0 = it is
	viewDirty bool // publish now
	viewStale bool // times and offsets changed: publish within a second
	viewSoon  Mono // rows of others changed: publish then, 0 = they have not
	viewAt    Mono
	view      *topology.View
	ownerTab  *topology.SlotTable
	owned     []owned // the same by index in nodes
	ownerDirt bool
	peersDirt bool
	roleDirt  bool
	lastRole  RoleChange
	roleKnown bool
	state     topology.State
	reason    string
	stepHash  uint64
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
	if c.ColdGrace <= 0 {
		c.ColdGrace = 10 * c.NodeTimeout
	}
	if c.DriftPPM < 0 || c.DriftPPM >= 500000 {
		c.DriftPPM = 10000
	}
	return c
}

func clamp(v, lo, hi Mono) Mono { return min(max(v, lo), hi) }

func (m *Machine) t() Mono         { return m.cfg.NodeTimeout }
func (m *Machine) tickEvery() Mono { return clamp(m.t()/20, 10*Millisecond, 100*Millisecond) }
func (m *Machine) pingEvery() Mono { return clamp(m.t()/4, 20*Millisecond, Second) }

// retryEvery is how often an unanswered request to voters is repeated.
func (m *Machine) retryEvery() Mono { return clamp(m.t()/10, 10*Millisecond, 200*Millisecond) }
func (m *Machine) off(a Ablation) bool {
	return m.cfg.Ablate&a != 0
}
func (m *Machine) formed() bool       { return m.voterVer > 0 }
func (m *Machine) member() bus.Member { return bus.NewMember(m.self, m.inc) }

// New starts a node. The Effects are to be performed like those of a Step.
func New(cfg Config, boot Boot, now Mono) (*Machine, Effects) {
	m := &Machine{cfg: cfg.withDefaults(), rng: rng{cfg.Seed}, codec: bus.NewCodec(), now: now, wall: boot.WallMs,
		dirty: map[string]bool{}, local: boot.Local, restoredFrom: boot.RestoredFrom}
	m.roleDirt, m.viewDirty, m.ownerDirt, m.peersDirt = true, true, true, true
	if boot.State == nil || boot.State.Fresh {
		m.fresh()
	} else {
		m.restore(boot)
	}
	m.vote.bootAt = now
	m.lead.heardAt, m.lead.ledIn = now, boot.LedIn
	m.tickAt = now
	m.saveAll = true
	m.me.boot, m.me.site = m.life, m.cfg.Site
	m.local = m.ownCopy(m.local)
	m.boundLeases()
	m.beginProbation()
	m.note(news{row: m.self}, true) // my life is news: another one may be taken for this node
	m.settle()
	return m, m.finish()
}

func (m *Machine) fresh() {
	m.slots = mapOf(0, nil)
	m.self = m.rng.id()
	m.cluster = bus.ClusterID(m.rng.next() | 1)
	m.boot, m.inc = 1, 1
	m.newLife()
	m.me = &peer{row: bus.Row{ID: m.self, Inc: 1, Shard: m.rng.id()}, addedAt: m.now}
	m.alone()
	m.announce(m.me)
}

func (m *Machine) ownProtocol() uint8 {
	if m.off(AblateStaticVoters) {
		return bus.Protocol1
	}
	return bus.Protocol2
}

// announce puts the configured addresses into my row.
func (m *Machine) announce(p *peer) {
	c := &m.cfg
	if c.IP != "" {
		p.row.IP = c.IP
	}
	p.row.Host, p.row.Name, p.row.Port, p.row.TLSPort, p.row.CPort = c.Host, c.Name, c.Port, c.TLSPort, c.CPort
	p.row.Flags &^= bus.RowNoFailover | bus.RowWitness | bus.RowStrict
	p.row.Zone, p.row.Client = c.Zone, nil
	if client := c.Client; client != (bus.ClientAddr{}) {
		p.row.Client = &client
	}
	if m.ownProtocol() >= bus.Protocol2 {
		p.row.Flags |= bus.RowProtocol2
	}
	if c.Strict {
		p.row.Flags |= bus.RowStrict
	}
	if c.NoFailover {
		p.row.Flags |= bus.RowNoFailover
	}
	if c.Witness {
		p.row.Flags |= bus.RowWitness
	}
	p.row.Inc = m.inc
	p.row.Ver, p.row.Life = max(p.row.Ver+1, m.boot<<32), m.life
	m.rehash(p)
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
	m.out = Effects{}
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
		m.endLeases()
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
	c.Seed, c.Ablate, c.Omit, c.Site, c.AsyncSaves = m.cfg.Seed, m.cfg.Ablate, m.cfg.Omit, m.cfg.Site, m.cfg.AsyncSaves
	old := m.cfg
	m.cfg = c.withDefaults()
	m.plan.valid = false
	if m.t() < old.NodeTimeout {
		m.wokenAt, m.tickAt, m.grants.shortenAt = m.now, m.now, m.now+m.grants.longest
		m.shortenLease()
	}
	m.boundLeases()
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
		if m.now >= m.tickAt {
			m.tickAt = m.now + m.tickEvery() - m.now%m.tickEvery() // a multiple: the driver wakes for other things then too
			m.tick()
			continue
		}
		m.departureStep()
		if m.dormant() {
			break
		}
		if m.now >= m.prop.due() {
			m.tickSlotProp()
		}
		m.leadStep()
		m.restoreStep()
		if m.viewDirty {
			m.considerChange()
		}
		if len(m.selfBox) == 0 {
			break
		}
	}
	if m.viewSoon != 0 && m.now >= m.viewSoon {
		m.viewDirty, m.ownerDirt = true, true
	}
	m.answerWaiting()
	m.push()
	m.judgeState()
	m.deriveRole()
	m.renameOpen()
	m.tellOpen()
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
		m.tickSlotProp()
		m.tickWaiting()
		return
	}
	m.pauseTimeouts()
	m.boundLeases()
	m.tickUnleased()
	m.tickMeets()
	m.tickBans()
	m.tickLinks()
	m.tickFailure()
	m.tickClaims()
	m.readMap()
	m.tickSlotProp()
	m.tickGiving()
	m.tickForm()
	m.tickEra()
	m.tickForgotten()
	m.tickRejoin()
	m.tickSearch()
	m.tickPersistence()
	m.tickChange()
	m.tickHandover()
	m.tickOrphans()
	m.tickForming()
	m.tickWaiting()
	if m.viewStale && m.now-m.viewAt >= max(Second, Mono(len(m.nodes))*10*Millisecond) {
		m.viewDirty = true
	}
}

// send queues a message with this node's header.
func (m *Machine) send(to bus.NodeID, body bus.Body) { m.sendVer(to, body, m.voterVer) }

// sendVer is send for a voter, which speaks for its own version of the set.
func (m *Machine) sendVer(to bus.NodeID, body bus.Body, ver uint64) {
	if m.probation.active && body.Kind() != bus.KindOlder {
		return // any other message would announce this life
	}
	msg := &bus.Msg{Header: m.header(ver), Body: body}
	if to == m.self {
		m.selfBox = append(m.selfBox, msg)
		return
	}
	m.sent[body.Kind()]++
	m.out.Send = append(m.out.Send, Envelope{To: to, Msg: msg, Early: early(body.Kind())})
}

// early are a proposer's words: they promise nothing, and the voter in the same process is waited
// for like any other before anything is decided.
func early(k bus.Kind) bool {
	return k == bus.KindSlotPrepare || k == bus.KindSlotAccept || k == bus.KindVoteReq
}

func (m *Machine) header(ver uint64) bus.Header {
	return bus.Header{Cluster: m.cluster, From: m.self, Inc: m.inc, Boot: m.life, VoterVer: ver,
		SlotVer: m.slots.ver, Epoch: m.epoch, Table: m.tableHash, Protocol: m.ownProtocol(), Site: m.cfg.Site,
		Saves: m.saves.performed.count, SavesAtBoot: m.saves.atBoot}
}

func (m *Machine) toVoters(body bus.Body) {
	for _, v := range m.voters {
		m.send(v, body)
	}
}

func (m *Machine) event(k EventKind, node bus.NodeID, epoch uint64, format string, args ...any) {
	m.emit(Event{Kind: k, Node: node, Epoch: epoch, Text: fmt.Sprintf(format, args...)})
}

func (m *Machine) emit(e Event) {
	e.Shard = m.me.row.Shard
	m.out.Events = append(m.out.Events, e)
}

// refuse counts a named refusal; its event is raised when its numbers change.
func (m *Machine) refuse(name, detail string) {
	i := sort.Search(len(m.refusals), func(i int) bool { return m.refusals[i].Name >= name })
	if i == len(m.refusals) || m.refusals[i].Name != name {
		m.refusals = append(m.refusals, topology.Refusal{})
		copy(m.refusals[i+1:], m.refusals[i:])
		m.refusals[i] = topology.Refusal{Name: name}
	}
	r := &m.refusals[i]
	r.Count++
	if r.Detail != detail {
		r.Detail = detail
		m.event(EvRefusal, bus.NodeID{}, 0, "%s: %s", name, detail)
	}
	m.viewStale = true
}

// dropped notes a message that was not listened to, once per reason and sender.
func (m *Machine) dropped(from bus.NodeID, why string) {
	key := from.Short() + why
	for _, d := range m.dropsSeen {
		if d == key {
			return
		}
	}
	if len(m.dropsSeen) >= 256 { // bounded: forget the oldest
		m.dropsSeen = append(m.dropsSeen[:0], m.dropsSeen[1:]...)
	}
	m.dropsSeen = append(m.dropsSeen, key)
	m.event(EvDropped, from, 0, "%s", why)
}

func (m *Machine) seeEpoch(e uint64) {
	if e > m.epoch {
		m.epoch = e
		m.viewStale = true
		m.saveSoon("self") // what this node itself asks votes for is its fence
	}
}

// onMsg judges whether a message is listened to at all.
func (m *Machine) onMsg(from bus.NodeID, addr string, msg *bus.Msg) {
	if msg == nil || msg.Body == nil || from == m.self || msg.From != from {
		m.dropped(from, "the sender ID does not match the connection")
		return
	}
	m.received[msg.Kind()]++
	if p := m.find(from); p != nil {
		if b, ok := msg.Body.(*bus.Older); ok && b.Ask {
			p.told = max(p.told, min(b.Life, maxLife))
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
		if msg.Boot < m.newestOf(p) {
			m.heardOlder(p, msg)
			return
		}
		if msg.Boot <= p.deafTo && m.now < p.deafEnd {
			return
		}
	}
	switch b := msg.Body.(type) {
	case *bus.Meet:
		if m.probation.active && !m.isOlder() { // an operator's command, like CLUSTER MEET on this node
			m.endProbation()
		}
		m.onMeet(msg, b, addr)
		return
	case *bus.MeetAck:
		m.onMeetAck(msg, b, addr)
		return
	}
	p := m.find(from)
	if p == nil {
		m.dropped(from, "stranger")
		return
	}
	if msg.Cluster != m.cluster && !m.off(AblateNoClusterID) && !m.joinCluster(p, msg) {
		return
	}
	if b, ok := msg.Body.(*bus.Older); ok && !b.Ask {
		m.onOlder(p, b)
	}
	if m.dormant() {
		p.heardAt = m.now
		if !m.isOlder() && msg.Site == 0 { // an older release answers no probe
			m.onProbeAnswer(p, &bus.Older{Gone: true})
		}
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
	case *bus.Buckets:
		m.onBuckets(p, b)
	case *bus.Table:
		m.onTable(p, b)
	case *bus.SlotMap:
		m.onSlotMap(p, b)
	case *bus.VoterSet:
		m.onVoterSet(p, b)
	case *bus.Suspect:
		m.onSuspect(p, b)
	case *bus.Probe:
		m.onProbe(p, b)
	case *bus.Form:
		m.onForm(p, b)
	case *bus.FormAck:
		m.onFormAck(p, b)
	case *bus.Handover:
		m.onHandover(p, b)
	case *bus.LeaseReq, *bus.LeaseRelease, *bus.VoteReq, *bus.Accept, *bus.SlotPrepare, *bus.SlotAccept,
		*bus.Freeze, *bus.SetAccept, *bus.Install:
		m.asVoter(p, msg)
	case *bus.LeaseAck, *bus.VoteAck, *bus.VoteWait, *bus.AcceptAck, *bus.Nack:
		if m.sameVersion(msg) {
			m.requireMap(msg)
			m.asLeader(p, msg)
		}
	case *bus.SlotTurn:
		if m.sameVersion(msg) {
			m.onSlotTurn(p, b)
		}
	case *bus.SlotPromise:
		if m.sameVersion(msg) {
			m.onSlotPromise(p, b)
		}
	case *bus.SlotAccepted:
		if m.sameVersion(msg) {
			m.onSlotAccepted(p, b)
		}
	case *bus.Frozen:
		m.onFrozen(p, b)
	case *bus.SetAccepted:
		m.onSetAccepted(p, b)
	case *bus.Installed:
		m.onInstalled(p, b)
	}
}

// sameVersion is R11 on the asking side: answers of another version never count.
func (m *Machine) sameVersion(msg *bus.Msg) bool {
	return msg.VoterVer == m.voterVer || m.off(AblateNoVersion)
}

func (m *Machine) onLocal(l *Local) {
	old := m.local
	m.takeReport(*l)
	if old != m.local {
		m.viewStale = true
	}
	was := m.me.stat
	m.me.stat = m.stat()
	m.me.statAt = m.now
	if old.Starting && !l.Starting {
		m.lead.renewAt = m.now
		m.follow(func(*bus.Row) {}) // announces the loaded position and refutes a FAIL
	} else if (was.Flags^m.me.stat.Flags)&bus.StatStuck != 0 && !l.Starting {
		m.stuckChanged()
	}
	if was.ReplID != m.me.stat.ReplID || (was.Flags^m.me.stat.Flags)&bus.StatEmpty != 0 {
		m.lead.renewAt = m.now // the voters measure my replicas by what my lease says
	}
	if was.Flags != m.me.stat.Flags || was.ReplID != m.me.stat.ReplID {
		if p := m.find(m.myPrimary()); p != nil && p != m.me {
			m.ping(p) // it may now put me into its set
		}
		if !m.formed() { // and one of these into its first set
			for _, id := range m.electors() {
				if p := m.find(id); p != nil && p != m.me && id != m.myPrimary() {
					m.ping(p)
				}
			}
		}
	}
	m.handLocal()
}

func (m *Machine) stat() bus.Stat {
	s := bus.Stat{Shard: m.me.row.Shard, ReplID: m.local.ReplID, ReplID2: m.local.ReplID2, Second: m.local.Second, Offset: m.local.Offset,
		Unchanged: m.local.Unchanged}
	if m.local.CannotPersist {
		s.Flags |= bus.StatCannotPersist
	}
	if m.restoring() {
		s.Flags |= bus.StatRestored
	}
	if m.lead.tooOld || m.local.Diverged {
		s.Flags |= bus.StatStale
	}
	if m.local.LinkUp {
		s.Flags |= bus.StatLinkUp
	}
	if m.local.Synced {
		s.Flags |= bus.StatSynced
	}
	if m.local.Loading {
		s.Flags |= bus.StatLoading
	}
	if m.local.Empty {
		s.Flags |= bus.StatEmpty
	}
	if m.stalled() {
		s.Flags |= bus.StatStuck
	}
	if m.local.Starting && m.local.Positioned {
		s.Flags |= bus.StatPositioned
	}
	if m.unleased() {
		s.Flags |= bus.StatUnleased
	}
	if m.lead.resumed {
		s.Flags |= bus.StatResumed
	}
	if m.local.Damaged {
		s.Flags, s.Lost = s.Flags|bus.StatDamaged, m.local.Lost
	}
	if m.saves.lag(m.now) > m.t() {
		s.Flags |= bus.StatSlowDisk
	}
	if m.formed() && has(m.voters, m.self) && m.forgot(m.voterVer) {
		s.Flags |= bus.StatForgot
	}
	if m.installPending() {
		s.Flags |= bus.StatNewSet
	}
	return s
}

// finish turns what changed into Effects.
func (m *Machine) finish() Effects {
	m.countSave()
	m.out.Save = m.takeSave()
	m.requireStep()
	if m.peersDirt {
		m.peersDirt = false
		m.out.Peers = m.peerList()
	}
	m.showGiving()
	if m.viewDirty {
		m.publish()
	}
	m.out.Lease, m.out.Tenure = m.leaseDeadline(), m.currentTenure()
	m.trackSave()
	sort.SliceStable(m.out.Send, func(i, j int) bool { return m.out.Send[i].To.Less(m.out.Send[j].To) })
	m.out.Wake = m.wake()
	m.stepHash = hashEffects(m.stepHash, &m.out)
	return m.out
}

func (m *Machine) wake() Mono {
	w := m.tickAt
	if m.dormant() {
		return max(w, m.now+1)
	}
	w = min(w, m.lead.wake(m))
	if m.pushAt != 0 {
		w = min(w, m.pushAt)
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
