package core

import (
	"cmp"
	"strings"

	"github.com/sextantdb/sextant/bus"
)

// meet is a MEET under way: an address, no id yet.
type meet struct {
	connected bool // a link from that host has come up

	ip     string
	cport  uint16
	port   uint16
	tok    uint64
	until  Mono
	nextAt Mono // when it is said again, and how long after that again
	pause  Mono
	showAs bus.NodeID // random id shown in CLUSTER NODES with the handshake flag
}

const (
	// rowsPause is how long news of other nodes may wait to be shown in a large cluster.
	rowsPause = 50 * Millisecond
	// banTime is how long a forgotten node is kept out (S33).
	banTime = 60 * Second
	// maxMeets bounds the handshakes under way.
	maxMeets = 16384
)

// lone: knows nobody and owns nothing that others could lose.
func (m *Machine) lone() bool { return len(m.members.nodes) == 1 && !m.formed() }

// changed makes a new version of my own row, durably, and tells everyone.
func (m *Machine) changed(f func(*bus.Row)) {
	m.follow(f)
	m.save("self")
}

// follow is changed for what comes of the voters' decisions, and will again after a crash.
func (m *Machine) follow(f func(*bus.Row)) {
	was := m.me.row.Shard
	f(&m.me.row)
	if m.formed() && m.me.row.Shard != was {
		// The copy of the old shard's data goes: the member that its set names is nobody now (R10).
		// Without this it could come back and lead with another shard's data, and while it is
		// elsewhere a cold start would wait for it for ever.
		m.newIncarnation(0)
		m.candidate.shardChanged()
		m.data.leaveShard()
		m.save("self")
	}
	m.me.row.Inc = m.inc
	m.me.row.Ver, m.me.row.Life = max(m.me.row.Ver+1, m.boot<<32), m.life
	m.saveSoon("self")
	m.members.rehash(m.me)
	m.news.add(news{row: m.self}, true)
	m.owners.stale, m.viewDirty, m.roleDirt, m.peersDirt = true, true, true, true
}

// learn takes another node's row; origin says the row came from its owner.
func (m *Machine) learn(row *bus.Row, origin bool) {
	if row.ID == m.self {
		m.refute(row)
		return
	}
	if row.ID.IsZero() || m.rules.keepsOut(&m.members, row) {
		return
	}
	p := m.members.find(row.ID)
	if p == nil {
		if len(m.members.nodes) >= maxNodes {
			m.refuse("node-table-full", "more than 16384 nodes")
			return
		}
		p = m.add(row.ID)
		p.liftedBanEnd = m.members.unban(row.ID)
		if p.liftedBanEnd != 0 {
			m.save("self")
		}
	} else if !row.Newer(&p.row) {
		if row.Admission > p.row.Admission {
			p.row.Admission = row.Admission
			m.saveSoon("node." + row.ID.String())
		}
		return
	}
	reborn := p.row.Life != 0 && row.Life > p.row.Life
	if p.failed() {
		m.live.markAlive(p, "it refuted the failure report")
	}
	if p.row.Ver != 0 && (p.row.IP != row.IP || p.row.Port != row.Port || p.row.CPort != row.CPort || p.row.Host != row.Host) {
		m.event(EvNodeAddress, row.ID, 0, "address changed from %s:%d to %s:%d", p.row.IP, p.row.Port, row.IP, row.Port)
	}
	if m.cfg.Strict != (row.Flags&bus.RowStrict != 0) && (p.row.Ver == 0 || (p.row.Flags^row.Flags)&bus.RowStrict != 0) {
		m.event(EvMixed, row.ID, 0, "the peer has a different cluster-consistency setting; a shard whose primary is not strict can lose acknowledged writes")
	}
	if p.row.Exit != nil || row.Exit != nil { // elections rely on it
		m.save("node." + row.ID.String())
	}
	claims, admission := p.row.Slots, max(p.row.Admission, row.Admission)
	p.row = *row
	p.row.Admission = admission
	if row.Flags&bus.RowFormed != 0 && !m.formed() {
		p.row.Slots = claims // they are in a map that I have not heard of
	}
	if reborn {
		p.outdated = false
		m.tellLife(p)
	}
	m.seeEpoch(row.Epoch)
	m.members.rehash(p)
	m.saveSoon("node." + row.ID.String())
	m.news.add(news{row: row.ID}, false)
	m.rowsChanged()
}

// rowsChanged has the picture renewed: at once in a small cluster, where an operator looks on; in a
// large one within rowsPause, since every picture costs as much as there are nodes and slots.
func (m *Machine) rowsChanged() {
	m.roleDirt, m.peersDirt = true, true
	if len(m.members.nodes) <= m.cfg.MeshLimit {
		m.owners.stale, m.viewDirty = true, true
	} else if m.viewSoon == 0 {
		m.viewSoon = m.now + rowsPause
	}
}

// add makes an entry for a node whose row follows.
func (m *Machine) add(id bus.NodeID) *peer {
	p := m.members.add(id)
	m.event(EvNodeAdded, id, 0, "%d nodes known", len(m.members.nodes))
	m.owners.stale = true // indexes have moved
	m.rowsChanged()
	return p
}

// remove drops another node from the table.
func (m *Machine) remove(p *peer) {
	id := p.row.ID
	m.members.remove(p)
	m.live.nodeRemoved(id)
	m.save("node." + id.String())
	m.event(EvNodeRemoved, id, 0, "%d nodes known", len(m.members.nodes))
	m.form.nodeRemoved(id)
	m.owners.stale, m.viewDirty, m.roleDirt, m.peersDirt = true, true, true, true
}

// refute answers an outdated or false statement about me with a newer row.
func (m *Machine) refute(row *bus.Row) {
	m.supersede(row.Life, row.Inc)
	if row.Life == m.life && row.Ver > m.me.row.Ver {
		m.changed(func(r *bus.Row) { r.Ver = row.Ver })
	}
}

// ---- MEET ----

func (m *Machine) startMeet(ip string, port, cport uint16) {
	for _, x := range m.meets {
		if x.ip == ip && x.cport == cport {
			return
		}
	}
	if len(m.meets) >= maxMeets {
		m.refuse("meets-full", "more than 16384 handshakes at once")
		return
	}
	m.meets = append(m.meets, meet{ip: ip, port: port, cport: cport, tok: m.rng.next() | 1, until: m.now + max(m.t(), Second), showAs: m.rng.id()})
	m.peersDirt, m.viewDirty = true, true
	m.sendMeet(&m.meets[len(m.meets)-1])
}

// sendMeet says it once, and the next time after twice as long: each answer brings a whole table, and on a
// narrow path answers to what was asked too often come too late for ever.
func (m *Machine) sendMeet(x *meet) {
	x.pause = max(2*x.pause, m.tickEvery())
	x.nextAt = m.now + x.pause
	m.sent[bus.KindMeet]++
	m.effects.Send = append(m.effects.Send, Envelope{IP: x.ip, CPort: x.cport, Msg: &bus.Msg{Header: m.header(m.voterVer), Body: &bus.Meet{
		Row: m.me.row, Lone: m.lone(), Formed: m.ofFormed(), Slots: m.claimed(), Tok: x.tok, YouAre: x.ip, ClusterName: new(m.cfg.ClusterName)}}})
}

func (m *Machine) tickMeets() {
	kept := m.meets[:0]
	for _, x := range m.meets {
		if x.until <= m.now {
			m.refuse("meet-timeout", "no answer from "+x.ip)
			m.peersDirt, m.viewDirty = true, true
			continue
		}
		kept = append(kept, x)
	}
	m.meets = kept
	for i := range m.meets {
		if x := &m.meets[i]; m.now >= x.nextAt {
			m.sendMeet(x)
		}
	}
}

func (m *Machine) endMeet(tok uint64) bool {
	for i := range m.meets {
		if m.meets[i].tok == tok {
			m.meets = append(m.meets[:i], m.meets[i+1:]...)
			m.peersDirt, m.viewDirty = true, true
			return true
		}
	}
	return false
}

// claimed is the number of slots I claim or my shard owns.
func (m *Machine) claimed() int {
	if m.formed() {
		s := m.slots.of(m.me.row.Shard)
		return s.Len()
	}
	s, _ := bus.SetOf(m.me.row.Slots)
	return s.Len()
}

// mayJoin decides whether a node of another cluster and this node may be in one. Both sides
// compute it from the same numbers, and both give the same answer:
//
//	both formed                              never: two clusters never merge (H17)
//	one formed, the other claims slots       never: its claims would be void
//	one formed                               the other adopts its id
//	none formed                              the smaller id wins, whatever order MEETs race in
func mayJoin(mine, theirs bus.ClusterID, iFormed, theyFormed bool, mySlots, theirSlots int) (adopt bool, refuse string) {
	switch {
	case mine == theirs:
		return false, ""
	case iFormed && theyFormed:
		return false, "the nodes belong to two different clusters"
	case iFormed && theirSlots > 0 || theyFormed && mySlots > 0:
		return false, "the joining node has slots assigned in another cluster"
	case theyFormed:
		return true, ""
	case iFormed:
		return false, ""
	}
	return theirs < mine, ""
}

// agreesWithMap: what the row claims is what the decided map gives to its shard. A slot owner that
// died before its MEET was answered is known to those it met, and they may have formed a cluster
// that counts on it.
func (m *Machine) agreesWithMap(row *bus.Row) bool {
	claims, ok := bus.SetOf(row.Slots)
	return ok && m.formed() && m.members.find(row.ID) != nil && !claims.Empty() && claims == m.slots.of(row.Shard)
}

// claimsAgree is agreesWithMap at the other end: what I claim is what a whole map gives to my shard.
func (m *Machine) claimsAgree(b *bus.SlotMap) bool {
	claims, ok := bus.SetOf(m.me.row.Slots)
	decided := mapOf(b.Ver, b.Spans)
	return ok && !b.Ask && b.Base == 0 && !claims.Empty() && claims == decided.of(m.me.row.Shard)
}

// ofFormed: my cluster has voters, whether or not I have heard of them yet.
func (m *Machine) ofFormed() bool { return m.formed() || m.joining }

// adopt takes the id of the cluster that from is in. Into a formed one nobody is taken along who owns
// slots elsewhere: before I know the voters, and can say so, such a node would follow me (H17).
func (m *Machine) adopt(c bus.ClusterID, from bus.NodeID, formed bool, why string) {
	for _, p := range append([]*peer(nil), m.members.nodes...) {
		if formed && p != m.me && p.row.ID != from && len(p.row.Slots) > 0 {
			m.remove(p)
		}
	}
	m.joining = formed
	m.takeID(c, why)
}

func (m *Machine) takeID(c bus.ClusterID, why string) {
	if c == m.cluster {
		return
	}
	m.event(EvClusterID, bus.NodeID{}, 0, "%s replaced by %s (%s)", m.cluster, c, why)
	m.cluster = c
	m.save("self")
	m.viewDirty = true
}

func (m *Machine) onMeet(msg *bus.Msg, b *bus.Meet, addr string) {
	if b.Row.ID != msg.From || b.Row.ID == m.self {
		m.dropped(msg.From, "the MEET message describes a node other than its sender")
		return
	}
	theirs, known := b.Slots, m.agreesWithMap(&b.Row) || m.claimsUnassigned(&b.Row)
	if known {
		theirs = 0
	}
	adopt, refuse := mayJoin(m.cluster, msg.Cluster, m.ofFormed(), b.Formed, m.claimed(), theirs)
	if refuse == "" {
		if adopt {
			m.adopt(msg.Cluster, msg.From, b.Formed, "CLUSTER MEET from "+msg.From.Short())
		}
		m.youAre(b.YouAre)
		m.admit(&b.Row, msg, addr)
	} else {
		m.refuse("meet", refuse)
		if b.Formed && !m.ofFormed() && addr != "" { // only the formed cluster can tell whether my slots are unassigned
			m.startMeet(addr, b.Row.Port, b.Row.CPort)
		}
	}
	m.send(msg.From, &bus.MeetAck{Row: m.me.row, Lone: m.lone(), Formed: m.ofFormed(), Slots: m.claimed(), Tok: b.Tok, Refuse: refuse, YouAre: addr, Known: known,
		ClusterName: new(m.cfg.ClusterName)})
}

func (m *Machine) onMeetAck(msg *bus.Msg, b *bus.MeetAck, addr string) {
	admittedWithoutSlots := b.Formed && b.Refuse == "" && !b.Known && msg.Cluster != m.cluster
	if admittedWithoutSlots && !m.ofFormed() && m.claimed() > 0 {
		return // this node has claimed slots since it asked; tickMeets repeats the request with them
	}
	if b.Row.ID != msg.From || !m.endMeet(b.Tok) {
		return // not asked, or answered before
	}
	if b.Row.ID == m.self {
		return
	}
	mine := m.claimed()
	if b.Known && !m.formed() {
		mine = 0
		claims, _ := bus.SetOf(m.me.row.Slots)
		m.rejoin = slotList(&claims)
	}
	adopt, refuse := mayJoin(m.cluster, msg.Cluster, m.ofFormed(), b.Formed, mine, b.Slots)
	refuse = cmp.Or(m.releaseConflict(msg, &b.Row), b.Refuse, m.nameConflict(msg, b.ClusterName), refuse)
	if refuse != "" {
		m.refuse("meet", refuse)
		return
	}
	if adopt {
		m.adopt(msg.Cluster, msg.From, b.Formed, "met "+msg.From.Short())
	}
	m.youAre(b.YouAre)
	m.admit(&b.Row, msg, addr)
}

// refuseMeet answers a MEET from a node with an outdated release or another cluster-name, and reports whether it did.
func (m *Machine) refuseMeet(msg *bus.Msg, b *bus.Meet) bool {
	conflict := cmp.Or(m.releaseConflict(msg, &b.Row), m.nameConflict(msg, b.ClusterName))
	if conflict != "" {
		m.refuse("meet", conflict)
		m.send(msg.From, &bus.MeetAck{Row: m.me.row, Tok: b.Tok, Refuse: conflict})
	}
	return conflict != ""
}

// admit adds a met node and brings it up to date. Other nodes' rows can be told again; that two
// have met is known to nobody else yet, and the other end will not ask to be met a second time.
func (m *Machine) admit(row *bus.Row, msg *bus.Msg, addr string) {
	if p := m.members.find(row.ID); p != nil && m.members.largeMesh() && p.heardAt != 0 && m.now-p.addedAt < joinTimeout && msg.Kind() == bus.KindMeet {
		m.save("node." + row.ID.String())
		return // a repeat: the table is on its way
	}
	if m.formed() && m.members.find(row.ID) != nil {
		m.changed(func(*bus.Row) {}) // the other node may have forgotten this one; see ban.go
	}
	m.dropBansIfOutside(row.ID)
	m.learn(m.members.admitted(*row), true)
	p := m.members.find(row.ID)
	if p == nil {
		return
	}
	m.save("node." + row.ID.String())
	m.heard(p, msg, addr)
	if p.row.IP == "" && addr != "" {
		p.seenIP = addr
	}
	if m.members.largeMesh() && msg.Kind() == bus.KindMeet {
		m.news.addBatched(news{row: row.ID}) // the others ignore the new node until they have its row
	}
	p.askedAt = 0
	m.sendTable(p, ^uint64(0), ^uint64(0))
}

// joinCluster handles a message of another cluster from a node that is in my table: MEETs
// raced, and one of us has not yet adopted the surviving id. A slot owner on which a formed
// cluster counts without its having heard so is shown the map, and finds its claims in it.
func (m *Machine) joinCluster(p *peer, msg *bus.Msg) bool {
	if m.form.tellsOfLock(msg.Body) {
		m.takeID(msg.Cluster, "the accepted voter set was installed with that ID")
		return true
	}
	mine := m.claimed()
	if b, ok := msg.Body.(*bus.SlotMap); ok && !m.formed() && m.claimsAgree(b) {
		mine = 0
	}
	adopt, refuse := mayJoin(m.cluster, msg.Cluster, m.ofFormed(), msg.VoterVer > 0, mine, 0)
	if refuse != "" {
		m.dropped(p.row.ID, "cluster "+msg.Cluster.String()+": "+refuse)
		return false
	}
	if adopt {
		m.adopt(msg.Cluster, msg.From, msg.VoterVer > 0, "learned from "+p.row.ID.Short())
		return true
	}
	if m.now-p.notifiedAt >= m.tickEvery() { // it must adopt mine: let it hear the id
		p.notifiedAt = m.now
		if m.agreesWithMap(&p.row) {
			m.send(p.row.ID, m.wholeMap())
		} else {
			m.send(p.row.ID, &bus.Ping{Reply: true, Stat: m.stat()})
		}
	}
	return false
}

// youAre learns my own address from another node, when none is announced. A loopback
// address never replaces a real one: a neighbour on the same host sees that.
func (m *Machine) youAre(ip string) {
	if ip == "" || m.cfg.IP != "" || ip == m.me.row.IP {
		return
	}
	if ip == "0.0.0.0" || ip == "::" || m.me.row.IP != "" && loopback(ip) && !loopback(m.me.row.IP) {
		return
	}
	m.event(EvNodeAddress, m.self, 0, "this node's address is %s (was %q)", ip, m.me.row.IP)
	m.changed(func(r *bus.Row) { r.IP = ip })
}

func loopback(ip string) bool { return strings.HasPrefix(ip, "127.") || ip == "::1" }

// ---- whom to be connected with ----

func (m *Machine) peerList() []Peer {
	if m.dormant() && !m.newer.asking {
		return []Peer{}
	}
	m.live.chooseNeighbors(m.form.founds)
	out := make([]Peer, 0, len(m.live.neighbors)+len(m.meets))
	for _, p := range m.live.neighbors {
		ip := p.row.IP
		if ip == "" {
			ip = p.seenIP
		}
		out = append(out, Peer{ID: p.row.ID, IP: ip, Host: p.row.Host, CPort: p.row.CPort})
	}
	out = append(out, m.searchPeers(out)...)
	for _, x := range m.meets {
		out = append(out, Peer{IP: x.ip, CPort: x.cport})
	}
	return out
}

func (m *Machine) onLink(id bus.NodeID, addr string, up bool) {
	p := m.members.find(id)
	if p == nil {
		if up { // an address we MEET has answered the link handshake
			for i := range m.meets {
				x := &m.meets[i]
				if !x.connected && x.ip == addr {
					x.connected, x.until = true, max(x.until, m.now+joinTimeout)
				}
				m.sendMeet(x)
			}
		}
		return
	}
	if p.linked != up {
		m.viewStale = true
		m.viewDirty = m.viewDirty || p.leaving() || m.replaced(p)
	}
	m.live.linkChanged(p, up)
	if up {
		if addr != "" {
			p.seenIP = addr
		}
		if m.probation.active && m.newer.asking {
			m.probe(p)
		}
		m.ping(p)
	}
}
