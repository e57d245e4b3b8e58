package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// rowsPerTable bounds a Table message far below the frame limit.
const rowsPerTable = 512

// push tells fresh news to everyone at once.
func (m *Machine) push() {
	if m.dormant() || !m.news.takePush() {
		return
	}
	if m.peersDirt {
		m.live.chooseNeighbors(m.form.founds)
	}
	b := &bus.Ping{Reply: true, Stat: m.stat()}
	m.news.fillPush(b)
	for _, p := range m.live.neighbors {
		m.send(p.row.ID, b)
	}
}

// pushMarks sends changed migration marks to this node's replicas at once.
func (m *Machine) pushMarks() {
	if !m.marks.takeUnsent() {
		return
	}
	for _, p := range m.members.nodes {
		if open := m.marks.forReplica(p); open != nil {
			m.send(p.row.ID, &bus.Ping{Reply: true, Stat: m.stat(), Open: open})
		}
	}
}

// ping asks p for a sign of life.
func (m *Machine) ping(p *peer) {
	if m.dormant() { // all it does is ask (tickOlder)
		return
	}
	b := &bus.Ping{Stat: m.stat(), Suspects: m.live.suspects(), Open: m.marks.forReplica(p)}
	m.address(p, b)
	m.news.fill(b, newsPerPing)
	if p.heardAt == 0 { // it may know another process by my name, at another address
		b.Rows = append(b.Rows, m.me.row)
	}
	p.sentAt = m.now
	if p.pingMs == 0 {
		p.pingMs = m.wall
	}
	m.send(p.row.ID, b)
}

func (m *Machine) address(p *peer, b *bus.Ping) {
	if p.seenIP != "" && p.seenIP != p.row.IP {
		b.YouAre = p.seenIP
	}
}

// tickLinks pings whoever has not pinged. Other messages do not count: only pings carry the
// sender's position, which sets and votes are judged by.
func (m *Machine) tickLinks() {
	if m.peersDirt {
		m.live.chooseNeighbors(m.form.founds)
	}
	for _, p := range m.live.neighbors {
		if m.pingDue(p) {
			m.ping(p)
		}
	}
}

// heard notes a sign of life and what every header tells.
func (m *Machine) heard(p *peer, msg *bus.Msg, addr string) {
	m.live.received(p, msg)
	p.pongMs, p.pongAt = m.wall, m.now
	p.pingMs = 0
	if msg.Boot != p.boot {
		// Each start is counted in the state file, and an incarnation is in it before anyone hears of it: this one's is an old one.
		behind := msg.Boot>>32 <= p.boot>>32 || msg.Inc < p.statInc || m.rules.stateRolledBack(msg.SavesAtBoot, p.saves)
		if p.boot != 0 && slices.Contains(m.voters, p.row.ID) { // it has granted nothing since it stopped, so little may be left of the lease
			m.lease.renewNow()
		}
		p.boot, p.bornAt, p.twin, p.twinUpTo, p.twinAt = msg.Boot, m.now, behind, p.statInc, 0
		p.slotVer, p.site, p.unleasedAt, p.saves = 0, msg.Site, 0, 0
		p.unfinishedLoads++
		m.tellFails(p)
	}
	p.saves = max(p.saves, msg.Saves)
	m.tellTwin(p, msg.Inc)
	if msg.Inc > p.statInc {
		p.statInc = msg.Inc
		m.roleDirt = true
	}
	p.table = msg.Table
	p.ver = msg.VoterVer
	if msg.SlotVer > p.slotVer && !early(msg.Kind()) {
		p.slotVer = msg.SlotVer
		if len(m.redirects.given) > 0 {
			m.pingAll(m.redirects.tick())
		}
	}
	if addr != "" && addr != p.seenIP {
		p.seenIP = addr
		if p.row.IP == "" {
			m.peersDirt, m.viewDirty = true, true
		}
	}
	m.seeEpoch(msg.Epoch)
	m.viewStale = true
	if msg.VoterVer > m.voterVer && m.now-p.askedAt >= m.tickEvery() {
		p.askedAt = m.now
		m.send(p.row.ID, &bus.VoterSet{Ask: true})
	}
	if msg.SlotVer > m.slots.ver && m.now-p.notifiedAt >= m.tickEvery() && msg.Kind() != bus.KindSlotMap {
		p.notifiedAt = m.now
		m.send(p.row.ID, &bus.SlotMap{Ask: true})
	}
}

func (m *Machine) onPing(p *peer, b *bus.Ping) {
	if p == m.me {
		return
	}
	if p.stat.Flags != b.Stat.Flags {
		m.viewDirty = m.viewDirty || (p.stat.Flags^b.Stat.Flags)&bus.StatDetached != 0 && p.row.Shard == m.shard()
		m.inSync.checkSetNow()
	}
	p.noteStat(b.Stat, m.now)
	m.youAre(b.YouAre)
	for i := range b.Bans {
		m.applyBan(b.Bans[i], false)
	}
	for i := range b.Rows {
		m.learn(&b.Rows[i], b.Rows[i].ID == p.row.ID)
	}
	for i := range b.Recs {
		m.learnRec(&b.Recs[i], false)
	}
	for i := range b.Fails {
		m.learnFail(&b.Fails[i])
	}
	m.live.onSuspicions(p, b.Suspects)
	m.marks.learn(p, b.Open)
	if q := m.members.find(b.For); q != nil {
		m.live.heardThrough(p, q)
	}
	if !b.Reply && m.members.find(p.row.ID) != nil {
		r := &bus.Ping{Seq: b.Seq, Reply: true, Stat: m.stat(), Suspects: m.live.suspects(), Open: m.marks.forReplica(p)}
		m.address(p, r)
		m.news.fill(r, newsPerPing)
		m.send(p.row.ID, r)
	}
}

// ---- table comparison ----

func mix(v uint64) uint64 { r := rng{v}; return r.next() }

func idHash(id bus.NodeID) (h uint64) {
	for _, c := range id {
		h = (h ^ uint64(c)) * 0x100000001b3
	}
	return h
}

func rowHash(r *bus.Row) uint64 {
	if r.Ver == 0 {
		return 0
	}
	return mix(idHash(r.ID) ^ mix(r.Ver))
}

func recHash(r *bus.Rec) uint64 {
	h := hasher(idHash(r.Shard))
	h.num(r.Epoch)
	h.num(r.Seq)
	h.num(idHash(r.Primary.ID))
	for _, x := range r.ISR {
		h.num(idHash(x.ID) ^ mix(x.Inc))
	}
	return uint64(h)
}

// compare begins an exchange when the other's table has differed twice in a row.
func (m *Machine) compare(p *peer, msg *bus.Msg) {
	if msg.VoterVer > 0 && msg.Table == m.members.hash {
		m.sawWholeTable()
	}
	if msg.Table == m.members.hash || m.members.find(p.row.ID) != p {
		p.mismatch = 0
		return
	}
	p.mismatch++
	if p.mismatch < 2 || m.now-p.askedAt < m.pingEvery()/2 || m.exchangeWouldQueue() {
		return
	}
	if (!m.members.fullMesh() || m.members.largeMesh()) && m.now-m.comparedAt < m.pingEvery()/2 {
		return // what one peer tells makes most of the others' tables equal
	}
	p.mismatch, p.askedAt, m.comparedAt = 0, m.now, m.now
	m.send(p.row.ID, &bus.Buckets{Hash: append([]uint64(nil), m.members.buckets[:]...)})
}

func (m *Machine) onBuckets(p *peer, b *bus.Buckets) {
	if len(b.Hash) != bus.HashBuckets || p == m.me {
		return
	}
	var mask uint64
	for i, h := range b.Hash {
		if h != m.members.buckets[i] {
			mask |= 1 << i
		}
	}
	if mask != 0 {
		p.askedAt = m.now
		m.sendTable(p, mask, mask)
	}
}

// exchangeWouldQueue reports whether a save has been pending for T. Tables differ for as long as it is, and the repeated exchanges
// would pile up behind it, and then fill this node's links just when it needs them.
func (m *Machine) exchangeWouldQueue() bool { return m.queued() > m.t() }

// sendTable sends the rows and records of the buckets in mask, in pieces.
func (m *Machine) sendTable(p *peer, mask, want uint64) {
	if m.exchangeWouldQueue() {
		return
	}
	rows, recs := 0, 0
	for _, q := range m.members.nodes {
		rows += int(mask >> (q.row.ID[0] % bus.HashBuckets) & 1)
	}
	for i := range m.recs {
		recs += int(mask >> (m.recs[i].Shard[0] % bus.HashBuckets) & 1)
	}
	t := &bus.Table{Mask: mask, Rows: make([]bus.Row, 0, min(rows, rowsPerTable))}
	for _, q := range m.members.nodes {
		if mask&(1<<(q.row.ID[0]%bus.HashBuckets)) == 0 || q.row.Ver == 0 {
			continue
		}
		t.Rows = append(t.Rows, q.row)
		if q.failed() {
			t.Fails = append(t.Fails, bus.FailNote{ID: q.row.ID, Ver: q.row.Ver, By: m.self})
		}
		if len(t.Rows) >= rowsPerTable {
			m.send(p.row.ID, t)
			rows -= len(t.Rows)
			t = &bus.Table{Mask: mask, Rows: make([]bus.Row, 0, min(rows, rowsPerTable))}
		}
	}
	if recs > 0 {
		t.Recs = make([]bus.Rec, 0, min(recs, rowsPerTable))
	}
	for i := range m.recs {
		if mask&(1<<(m.recs[i].Shard[0]%bus.HashBuckets)) != 0 {
			t.Recs = append(t.Recs, m.recs[i])
			if len(t.Recs) >= rowsPerTable {
				m.send(p.row.ID, t)
				t = &bus.Table{Mask: mask}
			}
		}
	}
	t.Want = want
	m.send(p.row.ID, t)
}

func (m *Machine) onTable(p *peer, b *bus.Table) {
	if p == m.me {
		return
	}
	for i := range b.Rows {
		m.learn(&b.Rows[i], b.Rows[i].ID == p.row.ID)
	}
	for i := range b.Recs {
		m.learnRec(&b.Recs[i], false)
	}
	for i := range b.Fails {
		m.learnFail(&b.Fails[i])
	}
	if missed := m.members.missedBans(b.Rows); len(missed) > 0 { // p would bring these nodes back when the bans end
		m.send(p.row.ID, &bus.Ping{Reply: true, Stat: m.stat(), Bans: missed})
	}
	if p.ver > 0 && b.Want != 0 { // the last piece of a whole table, or of all the buckets that differed
		m.sawWholeTable()
	}
	if b.Want != 0 && m.members.find(p.row.ID) != nil {
		m.sendTable(p, b.Want, 0)
	}
}

// ---- the decided voter set ----

func (m *Machine) onVoterSet(p *peer, b *bus.VoterSet) {
	if b.Ask {
		if m.formed() {
			m.send(p.row.ID, m.voterSet(m.voterVer, m.voterConfig))
		}
		return
	}
	if !m.formed() {
		m.formedBy = b.Made
		if m.form.tellsOfLock(b) {
			m.install(decided(m.form.lock)) // its founder may not live to tell me more
			return
		}
	}
	m.learnVoters(b.Ver, configOf(b.Set, b.Weighted))
}

// learnVoters takes a decided voter set. Answers of other versions never count (R11), so
// whatever was being collected starts over.
func (m *Machine) learnVoters(ver uint64, config voterConfig) {
	if ver <= m.voterVer || len(config.voters) == 0 {
		return
	}
	first := m.voterVer == 0
	if first && m.slots.ver == 0 {
		m.slots = m.owners.claimedMap() // until the decided map comes, a moment behind its voters
	}
	if Era(ver) != Era(m.voterVer) {
		m.enterEra(ver)
	}
	m.voterVer, m.joining = ver, false
	previous := m.voterConfig
	m.voterConfig = config
	m.change.votersChanged(previous, first)
	m.event(EvVoterSet, bus.NodeID{}, 0, "version %d is active (protocol %d), votes: %s", ver, config.protocol(), config.describe())
	m.save("voters")
	m.leader.votersChanged()
	m.prop.newVersion()
	m.form.votersChanged()
	if first {
		m.startFormed()
	}
	m.viewDirty, m.peersDirt, m.roleDirt, m.owners.stale = true, true, true, true
	for _, p := range m.live.neighbors { // whoever hears it asks for it if its own is older
		m.send(p.row.ID, m.voterSet(ver, config))
	}
}

func shorts(ids []bus.NodeID) (s string) {
	for i, id := range ids {
		if i > 0 {
			s += " "
		}
		s += id.Short()
	}
	return s
}
