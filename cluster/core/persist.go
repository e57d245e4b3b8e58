package core

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Durable state, by key (topology/conf.go has the file around it):
//
//	self             identity, counters and fence as text, then my own row
//	node.<id>        another node's row
//	protocol         the cluster protocol, once it is 2
//	addr.<id>        in protocol 2: a node's address as editable text, which overrides its row
//	voters, slots    the decided voter set and slot map I know
//	rec.<shard>      a decided record I know
//	pend             the next record of my shard, proposed by me as its primary
//	voter            version installed here with its members, freeze and ballots of a change
//	reg.<shard>      what I promised and accepted for a shard, as a voter
//	slotreg          the same for the slot map
//	form             the proposal of a founder that I am locked to
//	ask              the founder's ballot below which I listen to none

// rank orders the records of a save: a torn write keeps the first of them. Knowledge of what voters decided
// is written behind what this node holds as a voter, since a sole voter decides by what it has accepted in the same
// step. What I am locked to goes last, when the voters that it led to are known.
func rank(key string) int {
	switch kind, _, _ := strings.Cut(key, "."); kind {
	case "rec", "slots", "voters":
		return 1
	case "form", "ask":
		return 2
	}
	return 0
}

// takeSave encodes what changed. A map by which this node has lost nothing is written a tick later, with those that have
// followed it: others can tell it again, and voters have it in their registers.
func (m *Machine) takeSave() *Save {
	if m.slotsDue != 0 && m.now >= m.slotsDue {
		m.saveSoon("slots")
	}
	if m.saveAll || m.savedProtocol != m.stateProtocol() {
		m.savedProtocol = m.stateProtocol()
		m.saveAll, m.slotsDue = false, 0
		m.saveTok++
		clear(m.dirty)
		return &Save{Tok: m.saveTok, All: true, Records: m.Records()}
	}
	if len(m.dirty) == 0 {
		return nil
	}
	keys := make([]string, 0, len(m.dirty))
	lazy := true
	for k, now := range m.dirty {
		keys = append(append(keys, k), m.addressKeys(k)...)
		lazy = lazy && !now
		if k == "slots" {
			m.slotsDue = 0
		}
	}
	slices.SortFunc(keys, func(a, b string) int { return cmp.Or(rank(a)-rank(b), strings.Compare(a, b)) })
	clear(m.dirty)
	m.saveTok++
	s := &Save{Tok: m.saveTok, Lazy: lazy}
	for _, k := range keys {
		s.Records = append(s.Records, topology.Record{Key: k, Value: m.encode(k)})
	}
	return s
}

// stateProtocol is the protocol that a program must support to start from this node's state.
func (m *Machine) stateProtocol() int {
	return max(m.protocol(), m.voter.config.protocol(), m.voter.next.protocol())
}

// addressKeys lists the address records that accompany the given records.
func (m *Machine) addressKeys(keys ...string) (out []string) {
	if m.stateProtocol() < bus.Protocol2 {
		return nil
	}
	for _, key := range keys {
		if id, ok := strings.CutPrefix(key, "node."); ok {
			out = append(out, topology.AddressKey+"."+id)
		} else if key == "self" {
			out = append(out, topology.AddressKey+"."+m.self.String())
		}
	}
	return out
}

// Records is the whole durable state, for a new generation of the file.
func (m *Machine) Records() (out []topology.Record) {
	keys := []string{"self"}
	for _, p := range m.members.nodes {
		if p != m.me && p.row.Ver != 0 {
			keys = append(keys, "node."+p.row.ID.String())
		}
	}
	if m.stateProtocol() >= bus.Protocol2 {
		keys = append(append(keys, m.addressKeys(keys...)...), topology.ProtocolKey)
	}
	if m.formed() {
		keys = append(keys, "voters")
	}
	if m.slots.ver > 0 {
		keys = append(keys, "slots")
	}
	for i := range m.recs {
		keys = append(keys, "rec."+m.recs[i].Shard.String())
	}
	if m.proposer.rec != nil {
		keys = append(keys, "pend")
	}
	keys = append(keys, "voter")
	if m.voter.ver > 0 {
		keys = append(keys, "slotreg")
		for i := range m.voter.regs {
			keys = append(keys, "reg."+m.voter.regs[i].Shard.String())
		}
	}
	if m.form.lock != nil {
		keys = append(keys, "form")
	}
	if m.form.promised.Round > 0 {
		keys = append(keys, "ask")
	}
	for _, k := range keys {
		out = append(out, topology.Record{Key: k, Value: m.encode(k)})
	}
	return out
}

func (m *Machine) pack(b bus.Body) string {
	s, err := topology.Pack(m.codec, &bus.Msg{Body: b})
	if err != nil {
		return "" // longer than a frame: cannot happen below the table bounds
	}
	return s
}

func (m *Machine) encode(key string) string {
	kind, name, _ := strings.Cut(key, ".")
	id, _ := bus.ParseNodeID(name)
	switch kind {
	case topology.ProtocolKey:
		return strconv.Itoa(m.stateProtocol())
	case topology.AddressKey:
		if p := m.members.find(id); p != nil {
			return formatAddress(&p.row)
		}
	case "self":
		row := m.me.row
		row.Flags &^= bus.RowCurrent | bus.RowFeatures6 | bus.RowEndpoint | bus.RowLeaving // they describe this process, not the next one
		row.Unchanged, row.Exit = 0, nil
		var forgotten []string
		for _, id := range m.forgotten {
			forgotten = append(forgotten, id.String())
		}
		var bans []string
		for _, b := range m.members.runningBans() {
			bans = append(bans, fmt.Sprintf("%s:%d:%d", b.ID, b.Admission, m.wall+int64(b.LeftMs)))
		}
		var open []string
		for _, o := range m.marks.open {
			dir := ">"
			if o.Importing {
				dir = "<"
			}
			open = append(open, fmt.Sprintf("%d%s%s", o.Slot, dir, o.Peer))
		}
		return fmt.Sprintf("id=%s cluster=%s boot=%d inc=%d epoch=%d fence=%d newer=%d newerinc=%d open=%s forgotten=%s "+
			"saves=%d site=%d lease=%d foreign=%d foreignid=%s bans=%s row=%s", m.self, m.cluster, m.boot, m.inc,
			m.epoch, m.candidate.durableFence(), m.newer.life, m.newer.inc, strings.Join(open, ","), strings.Join(forgotten, ","),
			m.saves.count, m.probation.site, m.voter.grants.longest, b2i(m.data.foreign.held), m.data.foreign.history, strings.Join(bans, ","),
			m.pack(&bus.Table{Rows: []bus.Row{row}}))
	case "node":
		if p := m.members.find(id); p != nil && p != m.me {
			return m.pack(&bus.Table{Rows: []bus.Row{p.row}})
		}
	case "voters":
		if m.formed() {
			return m.pack(m.voterSet(m.voterVer, m.voterConfig))
		}
	case "slots":
		if m.slots.ver > 0 {
			return m.pack(&bus.SlotMap{Ver: m.slots.ver, Spans: m.slots.spans()})
		}
	case "rec":
		if r := m.rec(id); !r.IsZero() {
			return m.pack(&bus.Table{Recs: []bus.Rec{*r}})
		}
	case "pend":
		if r := m.proposer.rec; r != nil && r.Seq > 0 {
			return m.pack(&bus.Accept{Rec: *r})
		}
	case "voter":
		v := &m.voter
		var gone []string
		for _, g := range v.lostSeats {
			gone = append(gone, fmt.Sprintf("%s:%d", g.cluster, g.ver))
		}
		next, weighted := v.next.wireForm()
		return fmt.Sprintf("ver=%d gone=%s %s", v.ver, strings.Join(gone, ","),
			m.pack(&bus.Frozen{Ver: v.ver, OK: v.frozen, Promised: v.promised, Accepted: v.accepted, Next: next, Weighted: weighted})) +
			" " + m.pack(m.voterSet(v.ver, v.config))
	case "reg":
		if r := m.voter.findRegister(id); r != nil {
			return m.pack(&bus.Install{Regs: []bus.Register{r.Register}})
		}
	case "slotreg":
		return m.pack(&bus.Install{Slots: m.voter.slots})
	case "form":
		if m.form.lock != nil {
			return m.pack(m.form.lock)
		}
	case "ask":
		if b := m.form.promised; b.Round > 0 {
			return m.pack(&bus.Form{Step: bus.FormAsk, Founder: b.By, Ballot: b.Round})
		}
	}
	return ""
}

// Peek reads a node's identity out of a state file, for tools that check for copied files.
func Peek(l *topology.Loaded) (id bus.NodeID, cluster bus.ClusterID, ok bool) {
	for _, r := range l.Records {
		if r.Key == "self" {
			f := fields(r.Value)
			id, ok = bus.ParseNodeID(f["id"])
			c, _ := strconv.ParseUint(f["cluster"], 16, 64)
			return id, bus.ClusterID(c), ok
		}
	}
	return id, 0, false
}

func fields(s string) map[string]string {
	out := map[string]string{}
	for _, f := range strings.Fields(s) {
		k, v, _ := strings.Cut(f, "=")
		out[k] = v
	}
	return out
}

// restore continues from a state file that ValidateState has accepted.
func (m *Machine) restore(b Boot) {
	m.slots = mapOf(0, nil)
	id, cluster, ok := Peek(b.State)
	if !ok {
		m.fresh()
		m.event(EvDropped, m.self, 0, "the cluster state file has no node ID; starting as a new node")
		return
	}
	m.self, m.cluster = id, cluster
	m.me = &peer{row: bus.Row{ID: id}, addedAt: m.now}
	m.members.keepOnlySelf()
	for _, r := range b.State.Records {
		m.restoreRecord(r)
	}
	for _, r := range b.State.Records {
		name, isAddress := strings.CutPrefix(r.Key, topology.AddressKey+".")
		if id, _ := bus.ParseNodeID(name); isAddress && m.members.find(id) != nil {
			overrideAddress(&m.members.find(id).row, r.Value)
		}
	}
	if m.voter.ver > m.voterVer { // a torn write kept what was installed and lost that it is known
		m.voterVer, m.voterConfig = m.voter.ver, m.voter.config
	}
	if m.me.row.Flags&bus.RowFormed != 0 && !m.formed() { // one that kept that my claims are over, and lost why
		m.me.row.Flags &^= bus.RowFormed
		if m.form.lock != nil {
			m.me.row.Slots = slotsIn(m.form.lock, m.me.row.Shard)
		}
	}
	m.boot++
	if m.isOlder() { // it was stopped for that: this start is the newest one now
		m.boot = max(m.boot, m.newer.life>>32+1)
		m.newIncarnation(m.newer.inc)
		m.voter.resign(unknownVersion)
		m.newer = superseded{}
	} else if !b.DataComplete {
		m.newIncarnation(0)
	} else {
		m.data.resumed = m.formed() && m.rules.verifiesResumedCopy()
	}
	if p := m.members.find(m.myRec().Primary.ID); p != nil && p != m.me {
		m.data.followedAsync = p.row.Flags&bus.RowStrict == 0
	}
	m.drawBootID()
	m.voter.restart()
	if m.me.row.Shard.IsZero() {
		m.me.row.Shard = m.rng.id()
	}
	m.announce(m.me)
	for _, p := range m.members.nodes {
		m.members.rehash(p)
		p.statInc = p.row.Inc
	}
	m.leader.restart()
	m.marks.restart()
	m.firstSlots()
	if b.State.Original != "" {
		m.event(EvFormation, m.self, 0, "converted a Redis cluster configuration of %d nodes; the original is kept in %s", len(m.members.nodes), b.State.Original)
	}
	if b.State.Repaired != "" {
		m.event(EvDropped, m.self, 0, "state file repaired: %s", b.State.Repaired)
	}
}

func (m *Machine) unpack(s string) bus.Body {
	msg, err := topology.Unpack(m.codec, s)
	if err != nil {
		return &bus.Hello{}
	}
	return msg.Body
}

func (m *Machine) restoreRecord(r topology.Record) {
	kind, _, _ := strings.Cut(r.Key, ".")
	switch kind {
	case "self":
		f := fields(r.Value)
		num := func(k string) uint64 { n, _ := strconv.ParseUint(f[k], 10, 64); return n }
		m.boot, m.inc, m.epoch, m.office.fence = num("boot"), num("inc"), max(m.epoch, num("epoch")), num("fence")
		m.newer.life, m.newer.inc = num("newer"), num("newerinc")
		m.probation.site, m.voter.grants.longest, m.data.foreign.held = num("site"), Mono(num("lease")), num("foreign") != 0
		m.saves.count, m.saves.atBoot = num("saves"), num("saves")
		m.data.foreign.history, _ = bus.ParseNodeID(f["foreignid"])
		if t, ok := m.unpack(f["row"]).(*bus.Table); ok && len(t.Rows) == 1 && t.Rows[0].ID == m.self {
			m.me.row = t.Rows[0]
		}
		for _, name := range strings.Split(f["forgotten"], ",") {
			if id, ok := bus.ParseNodeID(name); ok {
				m.forgotten = append(m.forgotten, id)
			}
		}
		for text := range strings.SplitSeq(f["bans"], ",") {
			name, numbers, _ := strings.Cut(text, ":")
			id, ok := bus.ParseNodeID(name)
			var admission uint64
			var endMs int64
			if _, err := fmt.Sscanf(numbers, "%d:%d", &admission, &endMs); ok && err == nil && endMs > m.wall {
				m.members.ban(bus.Ban{ID: id, Admission: admission, LeftMs: uint32(min(endMs-m.wall, math.MaxUint32))})
			}
		}
		for _, o := range strings.Split(f["open"], ",") {
			i := strings.IndexAny(o, "<>")
			if i < 0 {
				continue
			}
			n, okN := slot.Parse([]byte(o[:i]))
			peer, okP := bus.ParseNodeID(o[i+1:])
			if okN && okP {
				m.marks.open = append(m.marks.open, topology.Open{Slot: n, Importing: o[i] == '<', Peer: peer})
			}
		}
	case "voter":
		f := strings.Fields(r.Value)
		kv := fields(r.Value)
		for _, g := range strings.Split(kv["gone"], ",") {
			c, v, ok := strings.Cut(g, ":")
			cluster, _ := strconv.ParseUint(c, 16, 64)
			if ver, _ := strconv.ParseUint(v, 10, 64); ok {
				m.voter.lostSeats = append(m.voter.lostSeats, lostSeat{bus.ClusterID(cluster), ver})
			}
		}
		if len(f) == 4 {
			if b, ok := m.unpack(f[2]).(*bus.Frozen); ok {
				m.voter.ver, m.voter.frozen, m.voter.promised, m.voter.accepted, m.voter.next = b.Ver, b.OK, b.Promised, b.Accepted, configOf(b.Next, b.Weighted)
			}
			if b, ok := m.unpack(f[3]).(*bus.VoterSet); ok {
				m.voter.config, m.formedBy = configOf(b.Set, b.Weighted), b.Made
			}
		}
	case topology.ProtocolKey, topology.AddressKey:
	default:
		m.restoreBody(m.unpack(r.Value))
	}
}

func (m *Machine) restoreBody(body bus.Body) {
	switch b := body.(type) {
	case *bus.Table:
		for i := range b.Rows {
			if b.Rows[i].ID != m.self && !b.Rows[i].ID.IsZero() {
				p := m.members.find(b.Rows[i].ID)
				if p == nil {
					p = m.add(b.Rows[i].ID)
				}
				p.row = b.Rows[i]
			}
		}
		for i := range b.Recs {
			m.learnRec(&b.Recs[i], false)
		}
	case *bus.VoterSet:
		if b.Ver > m.voterVer {
			m.voterVer, m.voterConfig, m.formedBy = b.Ver, configOf(b.Set, b.Weighted), b.Made
		}
	case *bus.SlotMap:
		m.slots = mapOf(b.Ver, b.Spans)
	case *bus.Install:
		for i := range b.Regs {
			*m.voter.register(b.Regs[i].Shard) = shardRegister{Register: b.Regs[i]}
		}
		if b.Slots.Ver > 0 || b.Slots.Promised.Round > 0 {
			m.voter.slots = b.Slots
		}
	case *bus.Accept:
		m.proposer.rec = &b.Rec
	case *bus.Form:
		m.form.restore(b)
	}
}
