package core

import (
	"fmt"
	"slices"
	"sort"

	"github.com/sextantdb/sextant/bus"
)

// How a MEET-built cluster gets its first voter set. The owner of slot 0 is the founder; while that one is missing it is the next
// owner in the order of slots. When it sees every slot owned, no two owners with one epoch, every owner in reach and all owners'
// tables equal to its own for a while, it asks every owner what it is locked to, and proposes {voters, records, slot map}. An
// owner that finds its own claims in the proposal locks itself to it (durably: its claims stand still from then on) and
// acknowledges. When every owner has, the founder installs version 1, durably before it tells anyone. One refusal ends the attempt.
//
// A founder may stop at any moment, for good or not, and another one goes on. Two different first sets are never installed:
//
//   - Every attempt has its own ballot. Whoever answers a founder's question listens to no lesser ballot any more, durably.
//   - A set is installed when all who were asked, a majority of the owners, are locked to it. Two majorities share an owner: the
//     next founder hears of the lock from it, or has its answer from before it was locked, and then it never will be.
//   - Of the locks that he hears of, the next founder goes on with the one of the greatest ballot, as it is (kept). He makes a
//     proposal anew only when nothing can have been installed: nobody is locked, or the last proposal was made anew itself, and
//     one who had to agree to it has not. Whoever made it had made sure of all before it.
//   - So an owner may drop its lock for a proposal made anew, or when the founder who made it calls it off. One that was
//     kept may have been installed before: nobody can call it off, and who claims other slots by now obeys it all the same.
//
// The news that a set was installed names the proposal. Whoever is locked to that installs it as well: nobody else may have the
// records and the map. Only where no majority is left FORGET of the founder lifts the lock, by the operator's word.
//
// An owner that died before there were voters would never be failed over. So a minority of owners may be missing, when a
// majority of the owners calls them failed and they have been silent long enough to have stopped serving by themselves
// (claimLease): they need not lock. They are voters and primaries of their shards all the same; elections do the rest. One that
// is not dead but cut off or stopped may have heard from a majority until it founded the set, so for T nobody is elected in a
// shard that has had no lease.

const maxVoters = 7

// former is a node's part in formations.
type former struct {
	lock     *bus.Form    // accepted proposal, durable
	promised bus.Ballot   // no lesser one is listened to, durable
	lockAt   Mono         // when it was accepted, in this life; 0 for one that may have been installed before
	askedAt  Mono         // when its founder was last asked whether it still goes on
	mine     *attempt     // my own proposal, volatile
	hash     uint64       // table hash the agreement is about
	since    Mono         // since when all agree, 0 = they do not
	ballot   uint64       // greatest round that I have used or met
	founds   bool         // I am the founder
	want     []bus.NodeID // voters an operator named
	tok      uint64
	until    Mono
	permit   permit
}

// attempt is a founder's. First it asks, then it proposes.
type attempt struct {
	ask   *bus.Form // nil when all have answered
	form  *bus.Form
	acks  []bool      // of form.Peers
	locks []*bus.Form // what they were locked to when they were asked
	at    Mono
	begun Mono
}

// says is the message that is to be answered.
func (a *attempt) says() *bus.Form {
	if a.ask != nil {
		return a.ask
	}
	return a.form
}

func ballotOf(b *bus.Form) bus.Ballot { return bus.Ballot{Round: b.Ballot, By: b.Founder} }

// kept: b goes on with the proposal of an earlier attempt.
func kept(b *bus.Form) bool { return b.Made != ballotOf(b) }

// decided is what is installed when all have agreed to b.
func decided(b *bus.Form) *bus.Install {
	return &bus.Install{Ver: 1, Set: b.Set, Regs: b.Regs, Slots: b.Slots, Decided: true, Made: b.Made, Cluster: b.Cluster}
}

// mustKeep is the proposal that may have been installed under an earlier ballot, nil when none can have been. locks are what
// peers, a majority of the owners, were locked to when they promised to listen to no such ballot any more.
func mustKeep(peers []bus.NodeID, locks []*bus.Form) *bus.Form {
	var last *bus.Form
	for _, l := range locks {
		if l != nil && (last == nil || ballotOf(last).Less(ballotOf(l))) {
			last = l
		}
	}
	if last == nil || kept(last) {
		return last
	}
	for i, id := range peers {
		if has(last.Peers, id) && (locks[i] == nil || ballotOf(locks[i]) != ballotOf(last)) {
			return nil
		}
	}
	return last
}

// tellsOfLock: body says that what I am locked to has been installed. So it belongs to my cluster, whatever id that has taken meanwhile.
func (m *Machine) tellsOfLock(body bus.Body) bool {
	l := m.form.lock
	if l == nil {
		return false
	}
	switch b := body.(type) {
	case *bus.Install:
		return b.Decided && b.Made == l.Made
	case *bus.VoterSet:
		return b.Ver == 1 && b.Made == l.Made
	}
	return false
}

// slotsIn is what b gives to a shard.
func slotsIn(b *bus.Form, shard bus.ShardID) []uint16 {
	for _, sp := range b.Slots.Spans {
		if sp.Shard == shard {
			return sp.Slots
		}
	}
	return nil
}

// formRefusal says why no voter set forms yet, "" when it may.
func (m *Machine) formRefusal() string {
	if m.founder() != m.me {
		return "not the owner of slot 0"
	}
	for s, o := range m.owners.table {
		if int(o) >= len(m.members.nodes) {
			return fmt.Sprintf("slot %d has no owner", s)
		}
	}
	owners, here := m.owners.claimants(), 0
	epochs := map[uint64]bool{} // membership only
	for _, p := range owners {
		id := p.row.ID.Short()
		if !m.missing(p) {
			here++
		}
		switch {
		case len(owners) > 1 && epochs[claimEpoch(p)]:
			return fmt.Sprintf("epoch %d is claimed twice", p.row.Epoch)
		case p == m.me, m.missing(p):
		case p.heardAt == 0 || p.suspect || p.failed || m.members.silent(p) > m.t()/2+m.pingEvery():
			return id + " has not responded"
		case p.table != m.members.hash:
			return id + " has a different node table"
		case p.ver > 0:
			return id + " is in a formed cluster"
		}
		epochs[claimEpoch(p)] = true
	}
	if here < len(owners)/2+1 {
		return fmt.Sprintf("%d of %d slot owners are reachable", here, len(owners))
	}
	if len(m.meets) > 0 {
		return "a CLUSTER MEET is in progress"
	}
	return ""
}

// founder is the owner of the first slot that has one which is not missing.
func (m *Machine) founder() *peer {
	m.owners.refresh()
	for _, o := range m.owners.table {
		if int(o) < len(m.members.nodes) && !m.missing(m.members.nodes[o]) {
			return m.members.nodes[o]
		}
	}
	return nil
}

// missing: p is failed and has been silent for so long that it no longer serves. A seeded cluster has no data yet, and waits for p.
func (m *Machine) missing(p *peer) bool {
	return p != m.me && !m.awaitsFounding() && p.failed && m.members.silent(p) > m.t()+m.t()/2
}

func (m *Machine) tickForm() {
	f := &m.form
	if m.formed() {
		m.askInstall()
		return
	}
	if founds := m.founder() == m.me; founds != f.founds {
		f.founds, m.peersDirt = founds, true
	}
	if f.lock != nil && m.now-f.askedAt >= m.t() { // its founder may have given it up without my hearing so
		f.askedAt = m.now
		m.send(f.lock.Founder, &bus.FormAck{Founder: f.lock.Founder, Ballot: f.lock.Ballot})
	}
	if f.mine != nil {
		m.tickAttempt()
		return
	}
	if !m.cfg.AutoVoters && f.want == nil && f.lock == nil || len(m.me.row.Slots) == 0 || !m.mayFound() {
		return
	}
	if f.want != nil && m.now > f.until {
		m.reply(f.tok, "ERR no voter set: "+m.formRefusal())
		f.want, f.tok = nil, 0
		return
	}
	if why := m.formRefusal(); why != "" {
		f.since = 0
		m.hastenForm()
		return
	}
	if f.since == 0 || f.hash != m.members.hash {
		f.since, f.hash = m.now, m.members.hash
	}
	if f.want == nil && m.now-f.since < clamp(m.t()/20, 50*Millisecond, 250*Millisecond) {
		return
	}
	m.propose()
}

// hastenForm asks the owners whose tables are not known to be the founder's: until there are voters a dead primary's replica
// waits longer, and the next pings may be a second away.
func (m *Machine) hastenForm() {
	if !m.form.founds {
		return
	}
	for _, p := range m.owners.claimants() {
		if p != m.me && p.linked && p.table != m.members.hash && m.now-p.sentAt >= m.retryEvery() {
			m.ping(p)
		}
	}
}

// propose begins an attempt.
func (m *Machine) propose() {
	f := &m.form
	f.ballot = m.nextRound(max(f.ballot, f.promised.Round))
	b := m.compose()
	n := len(b.Peers)
	f.mine = &attempt{ask: &bus.Form{Step: bus.FormAsk, Founder: m.self, Ballot: b.Ballot}, form: b,
		acks: make([]bool, n), locks: make([]*bus.Form, n), begun: m.now}
	m.tellAttempt()
}

// compose makes a proposal anew, of what the owners claim.
func (m *Machine) compose() *bus.Form {
	owners := m.owners.claimants()
	b := &bus.Form{Step: bus.FormPropose, Founder: m.self, Ballot: m.form.ballot, Set: m.form.want}
	b.Made, b.Cluster = ballotOf(b), m.cluster
	if b.Set == nil && !m.cfg.AutoVoters {
		b.Set = m.form.lock.Set // whom an operator named at its founder
	}
	if b.Set == nil {
		n := min(len(owners), maxVoters)
		if n%2 == 0 {
			n-- // an even set needs as many answers as the next odd one
		}
		sort.SliceStable(owners, func(i, j int) bool {
			if a, b := m.missing(owners[i]), m.missing(owners[j]); a != b {
				return b
			}
			return owners[i].row.ID.Less(owners[j].row.ID)
		})
		for _, p := range owners[:n] {
			b.Set = append(b.Set, p.row.ID)
		}
		sortIDs(b.Set)
	}
	b.Slots = bus.SlotReg{Promised: bus.Ballot{Round: 1, By: m.self}, Accepted: bus.Ballot{Round: 1, By: m.self}, Ver: 1}
	m.owners.refresh()
	for _, p := range owners {
		k, _ := m.members.index(p.row.ID)
		var pairs []uint16
		for s := 0; s < len(m.owners.table); s++ {
			if int(m.owners.table[s]) != k {
				continue
			}
			first := s
			for s+1 < len(m.owners.table) && int(m.owners.table[s+1]) == k {
				s++
			}
			pairs = append(pairs, uint16(first), uint16(s))
		}
		b.Slots.Spans = append(b.Slots.Spans, bus.SlotSpan{Shard: p.row.Shard, Slots: pairs})
		who := bus.NewMember(p.row.ID, p.row.Inc)
		epoch := claimEpoch(p)
		b.Regs = append(b.Regs, bus.Register{Shard: p.row.Shard, Promised: epoch,
			Rec: bus.Rec{Shard: p.row.Shard, Epoch: epoch, Primary: who, ISR: m.firstSet(p, who), VoterVer: 1}})
		if !m.missing(p) {
			b.Peers = append(b.Peers, p.row.ID)
		}
	}
	for _, id := range b.Set {
		if q := m.members.find(id); !has(b.Peers, id) && (q == nil || !m.missing(q)) {
			b.Peers = append(b.Peers, id)
		}
	}
	b.Peers = append(b.Peers, m.rules.seedsToAsk(m.form.permit.seeds)...)
	sortIDs(b.Peers)
	b.Peers = slices.Compact(b.Peers)
	return b
}

// firstSet is a shard's first in-sync set: its primary, and the replicas that say they hold the
// primary's history whole: connected with it, or, when it is gone, with all that it was last
// heard to have. (Those the founder has not heard of yet are added by the primary. In strict mode it adds them all: until now clients
// were told what no replica had yet.)
func (m *Machine) firstSet(p *peer, who bus.Member) []bus.Member {
	primary, gone := &p.stat, m.missing(p)
	if p == m.me {
		mine := m.stat()
		primary = &mine
	}
	set := []bus.Member{who}
	if m.cfg.Strict && !gone {
		return set
	}
	for _, q := range m.members.nodes {
		s := &q.stat
		if q == m.me || q.row.Primary != p.row.ID || q.row.Shard != p.row.Shard || q.statAt == 0 || s.Shard != p.row.Shard ||
			s.Flags&bus.StatSynced == 0 || s.Flags&bus.StatLoading != 0 || s.ReplID != primary.ReplID || s.ReplID.IsZero() {
			continue
		}
		if !gone && s.Flags&bus.StatLinkUp != 0 || gone && s.Offset >= primary.Offset {
			set = append(set, bus.NewMember(q.row.ID, q.statInc))
		}
	}
	sortMembers(set)
	return set
}

func (m *Machine) tickAttempt() {
	a := m.form.mine
	if m.now-a.begun > m.t() {
		m.abandon("not every slot owner answered")
		return
	}
	if m.now-a.at >= m.retryEvery() {
		m.tellAttempt()
	}
}

// tellAttempt tells those who have not answered.
func (m *Machine) tellAttempt() {
	a := m.form.mine
	a.at = m.now
	for i, id := range a.form.Peers {
		if !a.acks[i] {
			m.send(id, a.says())
		}
	}
}

func (m *Machine) abandon(why string) {
	a := m.form.mine
	m.form.mine, m.form.since = nil, 0
	m.refuse("formation", why)
	if a.ask != nil {
		return // nobody is locked to it
	}
	for _, id := range a.form.Peers {
		m.send(id, &bus.Form{Step: bus.FormAbort, Founder: m.self, Ballot: a.form.Ballot})
	}
}

// mayLock decides whether I can agree to a proposal that was made anew.
func (m *Machine) mayLock(b *bus.Form) string {
	mine, _ := bus.SetOf(m.me.row.Slots)
	for _, sp := range b.Slots.Spans {
		set, ok := bus.SetOf(sp.Slots)
		if !ok {
			return "malformed slots"
		}
		if sp.Shard == m.me.row.Shard && m.me.row.Primary.IsZero() {
			if set != mine {
				return "the proposal assigns different slots to this node"
			}
			mine = set
			for _, r := range b.Regs {
				if r.Shard == sp.Shard && (r.Rec.Primary != m.member() || r.Rec.Epoch != claimEpoch(m.me)) {
					return "the proposal has a different epoch or incarnation for this node"
				}
			}
			return ""
		}
	}
	if !mine.Empty() {
		return "the proposal omits this node's slots"
	}
	return ""
}

func (m *Machine) onForm(p *peer, b *bus.Form) {
	f := &m.form
	if b.Founder != p.row.ID {
		return // a founder speaks for itself
	}
	if b.Step == bus.FormAbort {
		if f.lock != nil && f.lock.Founder == b.Founder && f.lock.Ballot <= b.Ballot && !kept(f.lock) {
			f.lock = nil
			m.save("form")
		}
		return
	}
	ack := &bus.FormAck{Founder: b.Founder, Ballot: b.Ballot, Step: b.Step}
	switch {
	case m.formed():
		ack.Refuse = "a voter set exists"
	case ballotOf(b).Less(f.promised):
		ack.Refuse, ack.Promised = "already promised to "+f.promised.By.Short(), f.promised.Round
	case b.Step == bus.FormAsk:
		m.listen(b)
		ack.Lock = f.lock
	default:
		m.listen(b)
		ack.Refuse = m.lockTo(b)
	}
	m.send(p.row.ID, ack)
}

// listen promises to listen to no ballot below b's.
func (m *Machine) listen(b *bus.Form) {
	if m.form.promised != ballotOf(b) {
		m.form.promised = ballotOf(b)
		m.save("ask")
	}
}

// lockTo locks me to a proposal, or says why not.
func (m *Machine) lockTo(b *bus.Form) (why string) {
	f := &m.form
	if f.lock != nil && ballotOf(f.lock) == ballotOf(b) {
		return "" // a repeat
	}
	f.lock, f.lockAt, f.askedAt = b, m.now, m.now
	if kept(b) {
		f.lockAt = 0
	} else if why = m.mayLock(b); why != "" {
		f.lock = nil // what was before is over as well
	}
	m.save("form")
	return why
}

func (m *Machine) onFormAck(p *peer, b *bus.FormAck) {
	f := &m.form
	a := f.mine
	if b.Founder != m.self || m.formed() {
		return
	}
	f.ballot = max(f.ballot, b.Promised)
	if a == nil || b.Ballot != a.form.Ballot {
		// An attempt that was given up, or ended with an earlier life of mine: I shall not complete it, and
		// whoever missed its end must not stay locked to it.
		if b.Step == bus.FormPropose && b.Refuse == "" {
			m.send(p.row.ID, &bus.Form{Step: bus.FormAbort, Founder: m.self, Ballot: b.Ballot})
		}
		return
	}
	i := indexOf(a.form.Peers, p.row.ID)
	if i < 0 || b.Step != a.says().Step {
		return // a late answer
	}
	if b.Refuse != "" {
		m.abandon(p.row.ID.Short() + ": " + b.Refuse)
		return
	}
	a.acks[i] = true
	if a.ask != nil {
		a.locks[i] = b.Lock
	}
	if slices.Contains(a.acks, false) {
		return
	}
	if a.ask != nil {
		m.proposeAsked()
		return
	}
	in := decided(a.form)
	m.install(in)
	for _, id := range a.form.Peers {
		if id != m.self {
			m.send(id, in)
		}
	}
}

// proposeAsked goes on when all have said what they are locked to.
func (m *Machine) proposeAsked() {
	a := m.form.mine
	what := "proposing"
	if old := m.rules.proposalToKeep(a.form.Peers, a.locks); old != nil {
		again := *old
		again.Founder, again.Ballot, again.Peers = a.form.Founder, a.form.Ballot, a.form.Peers
		a.form = &again
		what = "completing the proposal of " + old.Founder.Short() + ":"
	}
	a.ask, a.acks = nil, make([]bool, len(a.acks))
	m.event(EvFormation, m.self, 0, "%s the first voter set (%d voters) to %d slot owners", what, len(a.form.Set), len(a.form.Peers))
	m.tellAttempt()
}

// startFormed moves a node from claims to registers. Its slots are in the map now. The voters may be others than
// an operator has asked this node for: then it is the first change of the set.
func (m *Machine) startFormed() {
	m.changed(func(r *bus.Row) { r.Slots, r.Flags = nil, r.Flags|bus.RowFormed })
	if f := &m.form; f.want != nil {
		m.change.want, m.change.wantTok, m.change.until = f.want, f.tok, f.until
		f.want, f.tok = nil, 0
	}
}

func sortIDs(ids []bus.NodeID) {
	sort.Slice(ids, func(i, j int) bool { return ids[i].Less(ids[j]) })
}
