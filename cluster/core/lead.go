package core

import (
	"fmt"
	"slices"
	"sort"

	"github.com/sextantdb/sextant/bus"
)

// lead is this node's part in its shard: holding the lease as primary, or getting elected.
type lead struct {
	was       bool   // led at the last look
	fence     uint64 // highest epoch this node stood with: nothing older is led or followed
	heardAt   Mono   // start of this life: silence is counted from here
	fedAt     Mono   // when the primary's stream last came, or this node was no replica
	tooOld    bool   // what my data lacks kept me from standing at the last look
	synced    bool   // this process has replicated or led its shard, and needs no full sync
	outlived  bool   // a voter has seen the primary serve after this replica's copy exceeded its validity
	resumed   bool   // see bus.StatResumed
	unleased  bool   // bus.StatUnleased as last told to the shard
	timeouts  int    // rounds in a row that no quorum answered in time
	unchanged uint64 // RoleChange.Unchanged of the election under way or last won
	ledIn     uint64 // Boot.LedIn
	newShard  bool   // my shard owns slots and needs its first record

	phase   phase
	epoch   uint64
	reason  bus.VoteReason
	votes   []*bus.VoteAck // by index of voter
	waits   []Mono         // by index of voter: it may vote then, 0 = it has not said to wait
	nacks   []bool         // by index of voter: refused this phase for good
	begun   Mono
	at      Mono
	tries   int
	losses  int  // rounds lost in a row to nobody known: the next pauses are drawn wider
	electAt Mono // 0: not standing
	yielded Mono // when it was put off last for another's candidacy
	// hint is the newest record of my shard that any voter said it had accepted. It may never
	// have been decided, or been decided by a winner that died before telling: it only says
	// with which right this node may stand, the votes say what is so.
	hint bus.Rec
	// passed is the newest record that my votes have passed over (R5), or that none of them speaks of: neither it nor any between
	// it and their base was ever chosen, or will be by these voters, and nobody has a right by them. (The next voters
	// may all begin with it.)
	passed bus.Rec

	// a record proposed by me, as candidate (seq 0) or as primary
	pend     *bus.Rec
	pendAcks []bool
	pendAt   Mono

	// the lease, as primary
	acked []Mono // by index of voter: when its lease ends at the earliest
	// shortenedAt is when the node timeout was last lowered. Answers to earlier requests do not count.
	shortenedAt Mono
	requestedAt Mono // of the last renewal
	exp         Mono
	before      Mono // the deadline by which this primary served before there were voters; 0 = none
	// lentUntil is how long what is left of before counts for a lease. Volatile.
	lentUntil Mono
	// heardMajority as it was when the node table was at majorityOf. In a partial mesh it is looked
	// for again at majorityAt only: until then the truth is no earlier.
	majority, majorityAt Mono
	majorityOf           uint64
	heard                []Mono // scratch
	lent                 bool   // exp is lentUntil, not yet a lease of the voters
	renewAt              Mono
	expandAt             Mono // next look at who may join the set
	released             bool
	held                 bool // the lease was valid at the last look

	// strict mode: whom the data side was told last, and the replica about to enter the set. joinAt is when it was required, or
	// before which nobody is to be.
	inSync  InSync
	joining bus.Member
	joinAt  Mono

	// an operator's FORCE, TAKEOVER or BUMPEPOCH, or a handover, under way
	order      bus.VoteReason
	orderUntil Mono
	orderTok   uint64
	bumpedAt   Mono // when BUMPEPOCH last had a greater epoch decided, 0 = never
}

type phase uint8

const (
	idle phase = iota
	voting
	accepting
)

// rec is the newest decided record of a shard that this node knows; zero when there is none.
func (m *Machine) rec(shard bus.ShardID) *bus.Rec {
	i := sort.Search(len(m.recs), func(i int) bool { return !m.recs[i].Shard.Less(shard) })
	if i < len(m.recs) && m.recs[i].Shard == shard {
		return &m.recs[i]
	}
	return &noRec
}

var noRec bus.Rec // never written

// learnRec takes a decided record. origin: I had it decided.
func (m *Machine) learnRec(r *bus.Rec, origin bool) {
	if m.formed() && Era(r.VoterVer) != Era(m.voterVer) {
		return
	}
	i := sort.Search(len(m.recs), func(i int) bool { return !m.recs[i].Shard.Less(r.Shard) })
	if i == len(m.recs) || m.recs[i].Shard != r.Shard {
		if len(m.recs) >= maxShards || len(r.ISR) == 0 || r.Shard.IsZero() {
			return
		}
		m.recs = append(m.recs, bus.Rec{})
		copy(m.recs[i+1:], m.recs[i:])
		m.recs[i] = bus.Rec{Shard: r.Shard}
	} else if !r.Newer(&m.recs[i]) && !prevails(r, &m.recs[i]) {
		return
	} else {
		m.mixHash(r.Shard, recHash(&m.recs[i]))
	}
	moved := m.recs[i].Primary != r.Primary
	m.recs[i] = *r
	m.mixHash(r.Shard, recHash(r))
	if r.Shard == m.me.row.Shard { // started anew by an older one, this node would copy the last primary's data over its own
		m.save("rec." + r.Shard.String())
	} else {
		m.saveSoon("rec." + r.Shard.String()) // a majority of the voters has it on disk
	}
	m.seeEpoch(r.Epoch)
	m.note(news{rec: r.Shard}, origin)
	m.event(EvRecord, r.Primary.ID, r.Epoch, "shard %s has primary %s (incarnation %d), sequence %d, in-sync set of %d", r.Shard.Short(), r.Primary.ID.Short(), r.Primary.Inc, r.Seq, len(r.ISR))
	if r.Shard == m.me.row.Shard && m.isOutrun(r) {
		m.handStop(outrun)
	}
	if moved {
		m.ownerDirt, m.roleDirt = true, true
		if r.Shard == m.me.row.Shard {
			m.peersDirt = true
			m.lead.electAt, m.lead.losses, m.lead.timeouts = 0, 0, 0
			if m.lead.phase != idle && r.Epoch >= m.lead.epoch { // somebody else won
				m.lead.phase, m.lead.pend = idle, nil
			}
		}
	}
	m.viewDirty = true
}

// prevails: r is another record with the number of o. Only a doubled voter can have had both decided, and then all must believe in
// the same one, whichever.
func prevails(r, o *bus.Rec) bool { return !r.Newer(o) && !o.Newer(r) && recHash(r) > recHash(o) }

// leads: the record says that I, in this life, am the shard's primary, and I have not stood
// with a greater epoch since.
func (m *Machine) leads(r *bus.Rec) bool {
	if r.IsZero() || r.Primary.ID != m.self || r.Epoch < m.lead.fence && !m.off(AblateNoFence) {
		return false
	}
	return r.Primary.Inc == m.inc || m.off(AblateNoIncarnation)
}

// leaseDeadline is what the data path compares its clock with. Before there are voters a
// primary serves while it has heard from a majority of the slot owners within T, and they know of no
// voters either: so one that was stopped, or cut off, is silent when the others found a
// voter set without it and T has passed.
func (m *Machine) leaseDeadline() Mono {
	if m.off(AblateNoLeaseCheck) {
		return Never
	}
	if m.dormant() {
		return 0
	}
	if !m.formed() {
		return m.heardMajority()
	}
	rec := m.rec(m.me.row.Shard)
	if rec.IsZero() && !m.isReplica() {
		return m.lead.lentUntil
	}
	if !m.leads(rec) || m.lead.released {
		return 0
	}
	return m.lead.exp
}

func (m *Machine) heardMajority() Mono {
	if len(m.me.row.Slots) == 0 {
		return Never
	}
	l := &m.lead
	if !m.mesh && m.now < l.majorityAt && m.rowsVer == l.majorityOf {
		return l.majority
	}
	l.majorityAt, l.majorityOf = m.now+m.tickEvery(), m.rowsVer
	l.majority = m.slotOwnersHeard()
	return l.majority
}

func (m *Machine) slotOwnersHeard() Mono {
	heard := m.lead.heard[:0]
	for _, p := range m.nodes {
		if p != m.me && m.holdsClaim(p) {
			at := p.plainAt
			if p.addedAt > m.vote.bootAt { // met just now; of those known before my start I must hear: they may have formed without me
				at = max(at, p.addedAt)
			}
			heard = append(heard, at)
		}
	}
	m.lead.heard = heard
	need := (len(heard) + 1) / 2 // besides me
	if need == 0 {
		return Never
	}
	slices.Sort(heard)
	if heard[len(heard)-need] == 0 {
		return 0
	}
	return heard[len(heard)-need] + m.leaseSpan()
}

// leaseRefusal says why a primary must not serve, "" when it may or is no primary.
func (m *Machine) leaseRefusal() string {
	rec := m.rec(m.me.row.Shard)
	if !m.formed() || rec.Primary.ID != m.self || m.off(AblateNoLeaseCheck) {
		return ""
	}
	if !m.leads(rec) {
		return notElected
	}
	if m.lead.released {
		return handingOver
	}
	if m.now >= m.lead.exp {
		return "primary lease expired"
	}
	return ""
}

func (l *lead) newVersion(m *Machine) {
	l.acked = make([]Mono, len(m.voters))
	l.renewAt = m.now
	l.nacks = make([]bool, len(m.voters))
	l.passed = bus.Rec{}
	if l.pend != nil {
		l.pendAcks = make([]bool, len(m.voters))
		l.pendAt = 0
	}
	if l.phase == voting {
		m.seeEpoch(l.epoch) // the new voters may have inherited promises for it
		l.phase, l.electAt = idle, m.now
	}
}

func (l *lead) wake(m *Machine) Mono {
	w := Never
	if !m.formed() {
		return w
	}
	if l.was {
		if !l.released {
			w = min(w, l.renewAt)
		}
		if l.held {
			w = min(w, l.exp)
		}
	} else if l.electAt != 0 && l.phase == idle {
		w = min(w, l.electAt)
	}
	if l.asksAfterWaits() {
		for _, at := range l.waits {
			if at > 0 {
				w = min(w, at)
			}
		}
	}
	return w
}

// leadStep does what is due in my shard.
func (m *Machine) leadStep() {
	l := &m.lead
	if !m.formed() {
		l.before = m.heardMajority()
		return
	}
	if l.before != 0 {
		// The set has just formed: what let this primary serve before holds on until its record and
		// its first lease are there, for one renewal at most, so that clients do not see the
		// change. No voter of the first set votes within T of its start, if it has not given the shard a
		// lease, and it starts when this node has agreed: what comes later may come too late. (A
		// process that was stopped reads of its owners' health and of the new set at once.)
		l.lentUntil = min(l.before, m.now+m.t()/5, m.form.lockAt+m.leaseSpan())
		if m.form.lockAt == 0 {
			l.lentUntil = 0
		}
		l.before = 0
	}
	rec := m.rec(m.me.row.Shard)
	m.checkResumed(rec)
	leading := m.leads(rec)
	if leading != l.was {
		l.was = leading
		l.released = false
		l.exp, l.held, l.lent = 0, false, false
		if leading && m.now < l.lentUntil {
			l.exp, l.lent = l.lentUntil, true
		}
		if leading || l.phase != accepting { // else they are leases of the record that I have proposed (BUMPEPOCH)
			l.acked = make([]Mono, len(m.voters))
		}
		l.renewAt = m.now
		if l.phase == idle && !leading { // else it is of this primary's last life, and may have been accepted
			l.pend = nil
		}
		if leading {
			l.phase, l.electAt, l.newShard = idle, 0, false
		} else {
			m.handStop("no longer primary")
		}
		m.viewDirty, m.ownerDirt, m.roleDirt = true, true, true
	}
	if leading {
		m.primaryStep(rec)
		if l.phase == idle {
			m.orderStep(rec)
		}
	}
	if !leading || l.phase != idle {
		m.candidateStep(rec)
	}
	m.tellUnleased()
}

// ---- primary ----

func (m *Machine) primaryStep(rec *bus.Rec) {
	l := &m.lead
	// Renewals at a minority give this primary no lease, and would keep those voters from electing a successor.
	futile := func() bool { return m.now >= l.exp && !m.quorumOf(m.votes) }
	if !l.released && m.now >= l.renewAt && (m.stuck() || m.awaitsMembers(rec) || futile() || m.diskHangs()) {
		l.renewAt = m.now + m.tickEvery()
	} else if !l.released && m.now >= l.renewAt {
		l.renewAt = m.now + m.t()/5
		if l.exp <= m.now || l.lent { // without a lease of the voters: ask more often
			l.renewAt = m.now + min(m.resendEvery(), m.t()/5)
		}
		l.requestedAt = m.now
		req := &bus.LeaseReq{Shard: rec.Shard, Epoch: rec.Epoch, TSend: int64(m.now), Stat: m.stat(), Duration: int64(m.t()), Floor: m.local.Floor}
		for _, v := range m.voters {
			m.sendUrgent(v, req, m.voterVer, 0)
		}
		m.drain()
	}
	if held := m.now < l.exp && !l.released; held != l.held {
		l.held = held
		if held {
			l.resumed = false
			m.event(EvLeaseHeld, m.self, rec.Epoch, "valid for %d ms", (l.exp-m.now)/Millisecond)
		} else {
			m.event(EvLeaseLost, m.self, rec.Epoch, "expired %d ms ago", (m.now-l.exp)/Millisecond)
			m.refuse("serve-lease-expired", fmt.Sprintf("epoch=%d", rec.Epoch))
		}
		m.viewDirty = true
	}
	m.resend()
	m.joinStep(rec)
	if l.pend == nil && l.phase == idle && l.held && m.now >= l.expandAt {
		l.expandAt = m.now + m.tickEvery()
		if next := m.expand(rec); next != nil {
			m.proposeRec(next)
		}
	}
}

// expand adds a member that has come to hold this shard's data, and drops those that belong
// to other shards or have been replaced by their own next life. In async mode silence alone
// removes nobody: the set says who may lead, offsets say who should.
func (m *Machine) expand(rec *bus.Rec) *bus.Rec {
	if next := m.shrink(rec); next != nil {
		return next
	}
	for _, x := range rec.ISR {
		if x.ID == m.self {
			continue
		}
		q := m.find(x.ID)
		if q == nil && m.banned(x.ID) || q != nil && q.row.Ver != 0 && q.row.Shard != rec.Shard {
			return m.nextRec(rec, x.ID, bus.Member{})
		}
	}
	for _, q := range m.nodes {
		if q == m.me || q.row.Shard != rec.Shard || q.suspect || q.statAt == 0 || q.stat.Shard != rec.Shard {
			continue
		}
		who := bus.NewMember(q.row.ID, q.statInc)
		const whole = bus.StatSynced | bus.StatLinkUp
		if rec.Has(who) || q.stat.Flags&whole != whole || q.stat.Flags&bus.StatLoading != 0 {
			continue
		}
		if q.stat.ReplID == m.local.ReplID && q.stat.Offset <= m.local.Offset && m.joins(who) {
			return m.nextRec(rec, q.row.ID, who)
		}
	}
	return nil
}

// nextRec is rec with the member of one id taken out and another put in.
func (m *Machine) nextRec(rec *bus.Rec, out bus.NodeID, in bus.Member) *bus.Rec {
	next := &bus.Rec{Shard: rec.Shard, Epoch: rec.Epoch, Seq: rec.Seq + 1, Primary: rec.Primary, VoterVer: m.voterVer, Forced: rec.Forced}
	for _, x := range rec.ISR {
		if x.ID != out {
			next.ISR = append(next.ISR, x)
		}
	}
	if !in.ID.IsZero() {
		next.ISR = append(next.ISR, in)
	}
	sortMembers(next.ISR)
	return next
}

func sortMembers(ms []bus.Member) {
	sort.Slice(ms, func(i, j int) bool {
		if ms[i].ID != ms[j].ID {
			return ms[i].ID.Less(ms[j].ID)
		}
		return ms[i].Inc < ms[j].Inc
	})
}

// proposeRec has the voters accept r. A primary that is started anew with all its data goes on as the same one: it must not
// propose another record under the same number.
func (m *Machine) proposeRec(r *bus.Rec) {
	l := &m.lead
	if r.Seq > 0 {
		m.save("pend")
	}
	if r.Seq == 0 { // its acceptances are the first lease
		l.requestedAt = m.now
	}
	l.pend, l.pendAcks, l.pendAt = r, make([]bool, len(m.voters)), m.now
	m.toVoters(m.acceptOf(r))
}

// acceptOf: TSend makes the acceptance a lease, which whoever hands over must not take anew: its
// heir would have to wait it out. Nor must a node that cannot serve under it.
func (m *Machine) acceptOf(r *bus.Rec) *bus.Accept {
	a := &bus.Accept{Rec: *r, TSend: int64(m.now), Stat: m.stat(), Duration: int64(m.t())}
	if m.lead.released || m.stuck() || m.lead.resumed && r.Seq > 0 {
		a.TSend = 0
	}
	return a
}

// resend repeats the same proposal until it is decided: one at a time, never another value in
// its place (R2).
func (m *Machine) resend() {
	l := &m.lead
	if l.pend == nil || m.now-l.pendAt < m.resendEvery() {
		return
	}
	l.pendAt = m.now
	for i, v := range m.voters {
		if i < len(l.pendAcks) && !l.pendAcks[i] {
			m.send(v, m.acceptOf(l.pend))
		}
	}
}

// leaseAcked counts voter i's lease from the time it was asked for (R9). granted is 0 if the voter does not name a duration.
func (m *Machine) leaseAcked(i int, tsend, granted int64) {
	l := &m.lead
	t, duration := Mono(tsend), m.t()
	if t <= 0 || t > m.now || t < l.shortenedAt || i >= len(l.acked) {
		return
	}
	if granted > 0 && m.applies(RuleLeaseDuration) {
		duration = min(duration, Mono(granted))
	}
	l.renewAt = min(l.renewAt, l.requestedAt+duration/5)
	if m.off(AblateLeaseFromReceipt) {
		t = m.now
	}
	l.acked[i] = max(l.acked[i], t+m.withDrift(duration))
}

// extendLease moves the deadline to the latest time until which a quorum honours the lease.
func (m *Machine) extendLease() {
	l := &m.lead
	for _, end := range l.acked {
		if end > 0 && (l.lent || end > l.exp) && m.isQuorum(func(i int) bool { return l.acked[i] >= end }) {
			l.exp, l.lent = max(l.exp, end), false
		}
	}
}

// shortenLease gives up the part of the lease that exceeds a lowered node timeout.
func (m *Machine) shortenLease() {
	l, end := &m.lead, m.now+m.leaseSpan()
	l.exp, l.shortenedAt, l.renewAt = min(l.exp, end), m.now, m.now
	for i := range l.acked {
		l.acked[i] = min(l.acked[i], end)
	}
}

// leaseSpan is what a voter's T is at least on this node's clock.
func (m *Machine) leaseSpan() Mono { return m.withDrift(m.t()) }

// withDrift is what a duration on a voter's clock is at least on this node's.
func (m *Machine) withDrift(d Mono) Mono {
	ppm := Mono(m.cfg.DriftPPM)
	return d / (1000000 + ppm) * (1000000 - ppm)
}

// ---- candidate ----

// stand says why this node should ask for its shard now, or why not.
func (m *Machine) stand(rec *bus.Rec) (reason bus.VoteReason, refusal string) {
	l := &m.lead
	if m.local.Damaged {
		return 0, "damaged"
	}
	if l.orderUntil > m.now && (l.order != bus.VoteBump || l.orderTok != 0) {
		return l.order, ""
	}
	// The first record of a shard may be at the voters, while this node did not live to hear of it.
	b := m.believed(rec)
	if b.IsZero() {
		if l.newShard && m.me.row.Primary.IsZero() {
			return bus.VoteNewShard, ""
		}
		return 0, "no-record"
	}
	if m.local.Loading {
		return 0, "loading"
	}
	if m.stuck() {
		return 0, "data-path-stuck"
	}
	if rec.Primary.ID == m.self && rec.Primary.Inc == m.inc && rec.Epoch >= l.fence {
		return 0, "leading" // with a greater fence I lost a candidacy, and lead again only by votes
	}
	if m.me.leaving() {
		return 0, "leaving"
	}
	if m.restoring() {
		if path := m.restorePathOver(b); path == restoreUndecided && m.now-l.heardAt > m.t() {
			return 0, "data-too-old"
		} else if path != restoreByTakeover || m.local.Empty || m.local.Truncated {
			return 0, "restore-waits"
		}
		return bus.VoteTakeover, ""
	}
	if m.cfg.NoFailover && rec.Primary.ID != m.self && !(rec.IsZero() && l.newShard) {
		return 0, "no-failover"
	}
	if rec.Primary.ID != m.self && (b == rec || b.Primary.ID == rec.Primary.ID) {
		if p := m.find(rec.Primary.ID); p != nil && p.statInc <= rec.Primary.Inc && !m.cannotServe(p) &&
			(m.now-max(p.heardAt, l.heardAt, p.addedAt) < m.t() || !p.suspect && m.catchingUp()) {
			return 0, "primary-heard"
		}
	}
	if m.tooOld(b) || m.behindDamagedCopy(b) || m.local.Diverged && !m.primaryReturned(b) {
		// A newer record that lacks this node may never have been chosen. Its candidate can be waiting
		// for this node, so only a round of votes decides; winner refuses if the record stands.
		if rec.Primary == m.member() && !b.Has(m.member()) && !m.local.Diverged {
			return bus.VoteSilence, ""
		}
		return 0, "data-too-old"
	}
	if b.Has(m.member()) || m.off(AblateAnyReplica) {
		return bus.VoteSilence, ""
	}
	if _, ok := b.HasID(m.self); ok && m.off(AblateNoIncarnation) {
		return bus.VoteSilence, ""
	}
	if m.coldBar(b) != "" {
		// The newer record may prove never to have been chosen (R5).
		if rec.Has(m.member()) {
			return bus.VoteSilence, ""
		}
		if m.coldBar(rec) != "" || rec.IsZero() {
			return 0, "not-in-set"
		}
	}
	if m.someoneFuller(b) {
		return 0, "empty"
	}
	return bus.VoteCold, ""
}

func (m *Machine) someoneFuller(rec *bus.Rec) bool {
	return m.local.Empty && slices.ContainsFunc(m.nodes, func(q *peer) bool {
		return m.reports(q, rec.Shard) && m.shardView(rec).compare(m.copyOf(q), m.copyOf(m.me)) > 0
	})
}

// rank is how many live siblings look better than me; between equals the last primary comes
// first, when it is back, then the smaller id. It only delays: the voters decide.
func (m *Machine) rank(rec *bus.Rec) (n Mono) {
	for _, q := range m.nodes {
		if q == m.me || q.row.Shard != rec.Shard || m.silent(q) > m.t()/2 || q.statAt == 0 {
			continue
		}
		before := q.row.ID.Less(m.self)
		if q.row.ID == rec.Primary.ID {
			before = true
		} else if rec.Primary.ID == m.self {
			before = false
		}
		if q.stat.Offset > m.local.Offset || q.stat.Offset == m.local.Offset && before {
			n++
		}
	}
	return n
}

func (m *Machine) candidateStep(rec *bus.Rec) {
	l := &m.lead
	switch l.phase {
	case voting:
		if stood := m.now - l.at; stood >= 2*m.resendEvery() {
			l.begun += stood // the loop was in fsync: the answers are waiting
		}
		again := m.now-l.at >= m.resendEvery()
		if again {
			l.at = m.now
		}
		for i, v := range m.voters {
			if waited := l.waits[i] > 0 && m.now >= l.waits[i] && l.asksAfterWaits(); waited || again && l.votes[i] == nil && l.waits[i] == 0 {
				l.waits[i] = 0
				m.askVote(v, rec)
			}
		}
		if m.now-l.begun >= backoff(clamp(m.t()/2, 50*Millisecond, Second), l.timeouts) {
			l.timeouts++
			m.lose(rec, lostBecause("a quorum of voters did not reply"), 0)
		}
		return
	case accepting:
		if l.tries++; m.now-l.begun >= backoff(m.t(), l.timeouts) {
			l.timeouts++
			m.lose(rec, lostBecause("a quorum of voters did not accept the shard record"), 0)
			return
		}
		m.resend()
		return
	}
	reason, no := m.stand(rec)
	if old := no == "data-too-old"; old != l.tooOld {
		if l.tooOld = old; old {
			m.refuse("election", "data-too-old: see cluster-replica-validity-factor, and CLUSTER FAILOVER FORCE")
			m.emit(electionWithheldEvent(m.self, rec.Epoch))
		}
	}
	if no != "" {
		l.electAt = 0
		return
	}
	if l.electAt == 0 {
		l.electAt = m.now
		if reason == bus.VoteSilence || reason == bus.VoteCold {
			l.electAt += m.rank(rec) * clamp(m.t()/50, 5*Millisecond, 100*Millisecond)
		}
	}
	if m.now >= l.electAt {
		m.elect(rec, reason)
	}
}

// asksAfterWaits: a voter that had to wait is asked again as soon as it may answer. The others' promises are worth the round, and would
// have to be made durable anew in the next. Who cannot prove its data stands anew, with a newer epoch: it may be one of two
// processes of the same name, and the other one may have stood with this epoch meanwhile.
func (l *lead) asksAfterWaits() bool { return l.phase == voting && l.reason == bus.VoteSilence }

func (m *Machine) voteReq(rec *bus.Rec) *bus.VoteReq {
	b := &bus.VoteReq{Shard: m.me.row.Shard, Epoch: m.lead.epoch, Cand: m.member(), Reason: m.lead.reason, Stat: m.stat(),
		Overdue: int64(m.overdue(m.believed(rec)))}
	switch {
	case m.hand.role == handReplica && m.hand.step == bus.HandoverGo:
		b.Released = m.hand.epoch
	case rec.Primary == m.member() && m.lead.fence > rec.Epoch:
		b.Released = rec.Epoch
	}
	return b
}

// askVote requests a vote. A candidate casts its own vote last, when that completes a quorum: a
// promise made in a hopeless round would keep it from renewing the current primary's lease.
func (m *Machine) askVote(voter bus.NodeID, rec *bus.Rec) {
	if voter != m.self || m.isQuorum(func(i int) bool { return m.lead.votes[i] != nil || m.voters[i] == m.self }) {
		m.send(voter, m.voteReq(rec))
	}
}

// elect begins a round of votes.
func (m *Machine) elect(rec *bus.Rec, reason bus.VoteReason) {
	l := &m.lead
	l.phase, l.reason = voting, reason
	l.epoch = max(m.epoch, l.fence, rec.Epoch) + 1
	l.begun, l.at, l.tries = m.now, m.now, 0
	l.votes, l.waits = make([]*bus.VoteAck, len(m.voters)), make([]Mono, len(m.voters))
	l.nacks = make([]bool, len(m.voters))
	m.save("self") // R4: the fence is durable when the votes are there
	m.emit(electionStartedEvent(m.self, l.epoch, reason, m.local.Offset, rec))
	for _, v := range m.voters {
		m.askVote(v, rec)
	}
}

// maxWiden bounds how wide pauses between lost rounds are drawn: 8 retries.
const maxWiden = 3

// lose ends a round; the next one begins after wait, or after a drawn pause.
func (m *Machine) lose(rec *bus.Rec, why electionLoss, wait Mono) {
	l := &m.lead
	if l.phase == idle {
		return
	}
	if wait == 0 {
		// Three candidates over slow links split the votes again and again when all pauses are alike.
		wait = m.retryEvery() + m.rng.upTo(m.retryEvery()<<min(l.losses, maxWiden))
		l.losses++
	}
	l.phase, l.pend = idle, nil
	l.electAt = m.now + wait
	m.emit(electionLostEvent(m.self, l.epoch, why, wait))
	m.refuse("election", fmt.Sprintf("epoch=%d,%s", l.epoch, why.info))
}

// asLeader handles voters' answers.
func (m *Machine) asLeader(p *peer, msg *bus.Msg) {
	l := &m.lead
	if b, ok := msg.Body.(*bus.Nack); ok {
		if b.Why == inASet && b.Shard == m.me.row.Shard && l.hint.Newer(&b.Rec) && l.hint.Shard == b.Shard {
			l.passed, l.hint = l.hint, b.Rec // whoever says so has a majority of votes, and they have passed the newer one over
		}
		l.hinted(m, &b.Rec)
	}
	i := m.voterIndex(p.row.ID)
	if i < 0 {
		return
	}
	rec := m.rec(m.me.row.Shard)
	switch b := msg.Body.(type) {
	case *bus.LeaseAck:
		if l.was && b.Shard == rec.Shard && b.Epoch == rec.Epoch {
			m.leaseAcked(i, b.TSend, b.Duration)
			m.extendLease()
		}
	case *bus.Nack:
		m.onNack(i, b, rec)
	case *bus.VoteWait:
		l.hinted(m, &b.Rec)
		if l.phase == voting && b.Shard == m.me.row.Shard && b.Epoch == l.epoch {
			why, wait := RefusalCode(b.Why), max(Mono(b.LeftMs), 1)*Millisecond
			if m.primaryRestarted(rec) && wait > m.earlyDeath() && (why == leaseRuns || why == voterRestarted) { // the voter is about to hear of the restart
				wait = min(wait, m.retryEvery())
			}
			l.waits[i] = m.now + wait
			m.maybeWait(rec, why)
			m.onCopyRefused(rec, why, b.Offset)
		}
	case *bus.VoteAck:
		l.hinted(m, &b.Rec)
		if l.phase == voting && b.Shard == m.me.row.Shard && b.Epoch == l.epoch {
			l.votes[i], l.waits[i] = b, 0
			m.maybeWin(rec)
		}
	case *bus.AcceptAck:
		m.onAcceptAck(i, b)
	}
}

func (l *lead) hinted(m *Machine, r *bus.Rec) {
	if r.Shard == m.me.row.Shard && (l.hint.Shard != r.Shard || r.Newer(&l.hint)) && (l.passed.Shard != r.Shard || r.Newer(&l.passed)) {
		l.hint = *r
	}
}

// believed is the record to judge my own chances by.
func (m *Machine) believed(rec *bus.Rec) *bus.Rec {
	if h := &m.lead.hint; h.Shard == m.me.row.Shard && h.Newer(rec) {
		return h
	}
	return rec
}

// maybeWait gives a round up that waits have made unwinnable, and comes back exactly when
// enough leases have run out.
func (m *Machine) maybeWait(rec *bus.Rec, why RefusalCode) {
	l := &m.lead
	if !m.roundIsLost() {
		return
	}
	ready := slices.Max(l.waits)
	for _, at := range l.waits {
		if at > 0 && at < ready && m.isQuorum(func(i int) bool { return l.waits[i] <= at && m.responsive(m.voters[i]) }) {
			ready = at
		}
	}
	wait := max(ready-m.now, 0) + 2*Millisecond
	m.lose(rec, lostByRule(why), wait+m.rank(rec)*clamp(m.t()/200, Millisecond, 20*Millisecond))
}

// onNack: a greater epoch was promised. A primary that hears it stops; a candidate comes back
// with a greater epoch.
func (m *Machine) onNack(i int, b *bus.Nack, rec *bus.Rec) {
	l := &m.lead
	if b.Shard != m.me.row.Shard {
		return
	}
	m.seeEpoch(b.Promised)
	if RefusalCode(b.Why) == rolledBack && m.leads(rec) && b.Epoch == rec.Epoch {
		m.forfeit("the data files hold less than a voter has seen this primary confirm")
		return
	}
	if (l.phase == voting && b.Epoch == l.epoch || l.phase == accepting && l.pend != nil && b.Epoch == l.pend.Epoch) && i < len(l.nacks) {
		// One voter that has promised more does not end it: two candidates would starve each
		// other, each with a majority behind it and the other one's own vote against it.
		l.nacks[i] = true
		if m.roundIsLost() {
			m.lose(rec, lostByNack(RefusalCode(b.Why)), 0)
		}
	}
	if other := b.Rec.Epoch == rec.Epoch && b.Rec.Primary != rec.Primary; l.was && b.Epoch == rec.Epoch && (b.Promised > rec.Epoch || other) && l.phase == idle {
		// Somebody may win with that epoch. My lease was not renewed here; serving ends when a
		// majority says so, by the lease running out, or when the new record is heard.
		m.refuse("lease-"+b.Why, fmt.Sprintf("epoch=%d,promised=%d", rec.Epoch, b.Promised))
		l.nacked(m, b)
	}
}

// roundIsLost reports whether the voters that refused, deferred or are down rule out a quorum in this phase.
func (m *Machine) roundIsLost() bool {
	l := &m.lead
	return m.blocks(func(i int) bool { return l.nacks[i] || l.phase == voting && l.waits[i] > 0 || !m.votes(m.voters[i]) })
}

// nacked lets a primary that can never renew again stand for election anew, when nobody took
// its shard: a candidate may have died with its promises collected. While its lease lasts, it moves
// to a higher epoch instead, so that every voter can renew the lease again.
func (l *lead) nacked(m *Machine, b *bus.Nack) {
	if l.exp <= m.now {
		l.fence = max(l.fence, m.rec(m.me.row.Shard).Epoch+1)
	} else if l.orderUntil <= m.now && m.hand.role == handNone && !b.Rec.Newer(m.rec(b.Shard)) {
		l.order, l.orderUntil = bus.VoteBump, m.now+m.t()/2
	}
}

// maybeWin looks for a majority of votes, finds the base record, and proposes the next.
func (m *Machine) maybeWin(rec *bus.Rec) {
	l := &m.lead
	if !m.isQuorum(func(i int) bool { return l.votes[i] != nil }) {
		m.askVote(m.self, rec)
		return
	}
	base := baseRec(l.votes, m.voterConfig, m.off(AblateFirstRecord))
	if h := l.hint; h.Newer(base) && h.Epoch < l.epoch { // whoever told of it: too few can hold it, or a vote would have it as its base
		l.passed, l.hint = h, *base
	}
	next, refusal := m.winner(base)
	if next == nil {
		m.lose(rec, refusal, m.t()/4)
		if l.reason == bus.VoteHandover {
			m.handStop(refusal.text)
		}
		if base.Newer(rec) { // its members may not know that they are in it
			for _, x := range base.ISR {
				if x.ID != m.self {
					m.send(x.ID, &bus.Nack{Shard: base.Shard, Why: inASet, Rec: *base})
				}
			}
		}
		return
	}
	if l.unchanged = base.Epoch; l.reason == bus.VoteHandover && m.hand.unchanged != 0 && !m.restoring() {
		l.unchanged = m.hand.unchanged
	}
	l.phase = accepting
	if l.released { // what was acknowledged before is no lease any more
		l.acked = make([]Mono, len(m.voters))
	}
	clear(l.nacks)
	l.begun = m.now
	if l.reason != bus.VoteBump || base.Newer(rec) { // a primary serves through its own epoch change
		l.fence = max(l.fence, l.epoch) // R4: fence before proposing; on disk since elect
	}
	m.proposeRec(next)
}

// baseRec is R4 with R5: the highest accepted record among the votes, passing over those
// that too few voters can hold for them to have been chosen.
func baseRec(byVoter []*bus.VoteAck, config voterConfig, first bool) *bus.Rec {
	votes := slices.DeleteFunc(slices.Clone(byVoter), func(v *bus.VoteAck) bool { return v == nil })
	base := &votes[0].Rec
	if first {
		return base
	}
	for _, v := range votes {
		if v.Rec.Newer(base) {
			base = &v.Rec
		}
	}
	for {
		var next *bus.Rec
		for _, v := range votes {
			if base.Newer(&v.Rec) && (next == nil || v.Rec.Newer(next)) {
				next = &v.Rec
			}
		}
		if config.isQuorum(func(i int) bool { return byVoter[i] == nil || !base.Newer(&byVoter[i].Rec) }) || next == nil || next.IsZero() {
			return base
		}
		base = next
	}
}

// inASet tells a member of the record that counts that it may stand.
const inASet = "you-are-in-a-set"

// winner makes the record this candidate may propose on base, or says why it may not.
func (m *Machine) winner(base *bus.Rec) (*bus.Rec, electionLoss) {
	l := &m.lead
	me := m.member()
	next := &bus.Rec{Shard: m.me.row.Shard, Epoch: l.epoch, Primary: me, VoterVer: m.voterVer}
	_, idThere := base.HasID(m.self)
	in := base.Has(me) || idThere && m.off(AblateNoIncarnation) || m.off(AblateAnyReplica)
	cold := l.reason == bus.VoteCold && !in // a member by the record that counts needs no cold start
	if l.reason == bus.VoteHandover && m.isOutrun(base) {
		return nil, lostBecause(outrun)
	}
	reason := l.reason
	if p := m.find(base.Primary.ID); reason == bus.VoteForce && !in && !m.cfg.Strict && (p == nil || p.suspect || p.failed) {
		reason = bus.VoteTakeover // the operator accepts a copy that is not proven complete
	}
	if reason == bus.VoteHandover && m.restoring() {
		reason = bus.VoteTakeover // the other copies become obsolete
	}
	switch reason {
	case bus.VoteNewShard:
		if !base.IsZero() && !in {
			return nil, lostByRule(shardHasRecord)
		}
	case bus.VoteTakeover:
		next.Forced = !in
		if cold = m.restoring(); cold && l.orderUntil <= m.now {
			if m.restorePathOver(base) != restoreByTakeover {
				return nil, lostBecause("another primary may have accepted writes since the shutdown")
			}
		}
	case bus.VoteCold:
		if why := m.coldBar(base); why != "" && cold {
			return nil, lostByRule(why)
		}
		next.Forced = cold || base.Forced
	default:
		if never := base.IsZero() && m.rec(next.Shard).IsZero(); !in && !never { // never: what was hinted at was not chosen
			return nil, lostOutsideSet(base, m.inc)
		}
		next.Forced = base.Forced
	}
	next.ISR = []bus.Member{me}
	for _, x := range base.ISR {
		if x.ID != m.self && (x != base.Primary || l.reason == bus.VoteHandover) && !cold {
			next.ISR = append(next.ISR, x)
		}
	}
	sortMembers(next.ISR)
	return next, electionLoss{}
}

func (m *Machine) onAcceptAck(i int, b *bus.AcceptAck) {
	l := &m.lead
	if l.was && b.Shard == m.me.row.Shard && b.Epoch == m.rec(b.Shard).Epoch {
		m.leaseAcked(i, b.TSend, b.Duration)
		m.extendLease()
	}
	if l.pend == nil || b.Shard != l.pend.Shard || b.Epoch != l.pend.Epoch || b.Seq != l.pend.Seq || i >= len(l.pendAcks) {
		return
	}
	l.pendAcks[i] = true
	won := l.phase == accepting
	if won {
		if len(l.acked) != len(m.voters) {
			l.acked = make([]Mono, len(m.voters))
		}
		m.leaseAcked(i, b.TSend, b.Duration)
	}
	if !m.isQuorum(func(i int) bool { return l.pendAcks[i] }) {
		return
	}
	rec := *l.pend
	l.pend = nil
	if !won {
		m.learnRec(&rec, true)
		return
	}
	l.phase, l.timeouts, l.resumed = idle, 0, false
	m.emit(electionWonEvent(&rec, l.reason, m.local.Offset, m.now-l.begun))
	m.learnRec(&rec, true)
	if l.orderTok != 0 {
		m.replyText(l.orderTok, fmt.Sprintf("BUMPED %d", rec.Epoch))
		l.bumpedAt = m.now
	}
	l.orderUntil, l.orderTok = 0, 0
	m.handDone()
	// The acceptances are leases: serve at once. A bump keeps the lease it had.
	if !l.was {
		l.was, l.released, l.exp, l.held = true, false, 0, false
		l.newShard, l.electAt = false, 0
		m.roleDirt = true
	}
	m.extendLease()
	l.renewAt = m.now + (l.exp-m.now)/5
	m.primaryStep(m.rec(rec.Shard))
	if m.me.row.Primary != (bus.NodeID{}) || m.me.row.Epoch != rec.Epoch {
		m.follow(func(r *bus.Row) { r.Primary, r.Epoch = bus.NodeID{}, rec.Epoch })
	}
}

// orderStep begins what an operator ordered of a primary (BUMPEPOCH).
func (m *Machine) orderStep(rec *bus.Rec) {
	l := &m.lead
	if l.orderUntil > m.now && l.order == bus.VoteBump && m.now >= l.electAt && l.pend == nil && m.hand.role == handNone {
		m.elect(rec, bus.VoteBump)
	}
}

// tickFollow keeps my own row in step with the records (H19): who follows whom is derived, never
// remembered on its own.
func (m *Machine) tickFollow() {
	row := &m.me.row
	rec := m.rec(row.Shard)
	if rec.IsZero() {
		if !row.Primary.IsZero() { // the shard I joined has no record yet: follow its claimant
			p := m.find(row.Primary)
			if p != nil && p.row.Ver != 0 && p.row.Shard != row.Shard && p.row.Primary != m.self {
				m.follow(func(r *bus.Row) { r.Shard = p.row.Shard })
			}
			switch {
			case p != nil:
			case m.formedSlots(row.Shard): // forgotten, and its slots are left to those who followed it
				m.follow(func(r *bus.Row) { r.Primary = bus.NodeID{} })
				m.firstSlots()
			default: // it left nothing: I am free
				m.follow(func(r *bus.Row) { r.Shard, r.Primary = m.rng.id(), bus.NodeID{} })
			}
		}
		return
	}
	want := rec.Primary.ID
	if want == m.self {
		want = bus.NodeID{}
	} else if p := m.find(want); p != nil && p.row.Ver != 0 && p.row.Shard != rec.Shard && !m.formedSlots(rec.Shard) {
		// my primary has left for another shard because this one has no slots left (S29)
		m.follow(func(r *bus.Row) { r.Shard, r.Primary = p.row.Shard, m.leaderOf(p) })
		return
	}
	if row.Primary != want && !(m.me.leaving() && row.Primary.IsZero()) { // a stopping primary is shown as one after its exit
		m.follow(func(r *bus.Row) { r.Primary = want })
	}
}

func (m *Machine) formedSlots(shard bus.ShardID) bool {
	_, owns := m.slots.first(shard)
	return owns
}

// leaderOf is the primary of the shard that p is in.
func (m *Machine) leaderOf(p *peer) bus.NodeID {
	if q := m.primaryOf(p.row.Shard); q != nil {
		return q.row.ID
	}
	return p.row.ID
}
