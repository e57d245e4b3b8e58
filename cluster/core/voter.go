package core

import (
	"fmt"
	"sort"

	"github.com/sextantdb/sextant/bus"
)

// voter is what a node holds as a member of the voter set. Everything but leases and bootAt
// is durable before an answer leaves (R8).
type voter struct {
	ver      uint64 // version installed here, 0 = none
	config   voterConfig
	frozen   bool       // a change of this version is under way: nothing is answered (R11)
	promised bus.Ballot // of the change
	accepted bus.Ballot // ballot of next
	next     voterConfig
	regs     []reg // sorted by shard
	slots    bus.SlotReg
	mapSeen  uint64     // version of slots at the start of this life
	slotsAt  Mono       // when slots was accepted last
	turnAt   Mono       // when another node last began an attempt at the map
	bootAt   Mono       // when this voter's volatile state began
	ahead    []*bus.Msg // requests of a version that is not installed yet, at most maxAhead
	frozenAt Mono
	// renewing is true if this frozen voter still renews leases. It is volatile, so a restart ends the renewals.
	renewing bool
	frozenBy uint64 // the save that made the freeze durable
	// announces is true if this voter may name its version before the install is durable: after a crash it would complete the change.
	announces bool
	ballots   int // ballots promised for the change of this version
	// After CLUSTER RESET, or when another process has spoken in its name, this node has forgotten
	// what it promised in a cluster's sets up to a version: it must not be taken back into them
	// as if it had kept its memory. Bounded by maxGone.
	gone []seat
}

// seat is a place among a cluster's voters, up to a version of the set.
type seat struct {
	cluster bus.ClusterID
	ver     uint64
}

// maxGone bounds how many clusters a node remembers having left: then it needs another name.
const maxGone = 64

// reg is a voter's register for one shard.
type reg struct {
	bus.Register
	leaseUntil  Mono
	leaseEpoch  uint64     // no lease of a higher epoch was granted
	holder      bus.NodeID // who has it
	life        uint64     // and in which life (peer.boot)
	lease       bus.Stat   // the primary's position at its last lease
	site        uint64     // and at which site
	floor       int64      // LeaseReq.Floor of the last renewal
	renewedAt   Mono
	requestedAt int64 // the holder's clock at its newest request
	// bumpFrom is the epoch above which all promises went to the holder; 0 if there are none or others. Volatile.
	bumpFrom uint64
	// savedBy is the last save of a change that another node than the holder caused.
	savedBy   uint64
	denyUntil Mono // an operator forces a failover: the lease is not renewed
	// unknownUntil is when leases end that this voter has no record of, for example after a restart.
	unknownUntil Mono
	// voted is who has this voter's promise, and votedLife in which life. Volatile.
	voted     bus.Member
	votedLife uint64
	// deferTo is the sibling for whose sake members are refused since deferAt. Volatile.
	deferTo bus.NodeID
	deferAt Mono
}

// asksAgain: the candidate that has this voter's promise for epoch, in the same life, has not
// heard of it: the answer was lost. It proposes once in an epoch, so it may have the vote again
// until it has.
func (r *reg) asksAgain(p *peer, b *bus.VoteReq) bool {
	return b.Epoch == r.Promised && r.Rec.Epoch < b.Epoch && r.voted == b.Cand && r.votedLife == p.boot
}

// reg returns the register of a shard, making it when it is new.
func (v *voter) reg(shard bus.ShardID) *reg {
	i := sort.Search(len(v.regs), func(i int) bool { return !v.regs[i].Shard.Less(shard) })
	if i == len(v.regs) || v.regs[i].Shard != shard {
		v.regs = append(v.regs, reg{})
		copy(v.regs[i+1:], v.regs[i:])
		v.regs[i] = reg{Register: bus.Register{Shard: shard}}
	}
	return &v.regs[i]
}

func (v *voter) wire() (out []bus.Register) {
	for i := range v.regs {
		out = append(out, v.regs[i].Register)
	}
	return out
}

const maxShards = maxNodes

// maxAhead bounds the requests that wait for an INSTALL. Senders repeat the ones that are dropped.
const maxAhead = 64

// asVoter handles requests to this node as a voter.
func (m *Machine) asVoter(p *peer, msg *bus.Msg) {
	v := &m.vote
	switch b := msg.Body.(type) {
	case *bus.Freeze:
		if b.Ver > v.ver {
			v.postpone(msg)
		} else if msg.Protocol >= bus.Protocol2 || !v.next.weighted() { // a protocol 1 node would overlook the accepted value
			m.onFreeze(p, b)
		}
		return
	case *bus.SetAccept:
		m.onSetAccept(p, b)
		return
	case *bus.Install:
		if b.Ver > v.ver && m.mayInstall(b) {
			m.install(b)
		}
		if b.Ver == v.ver {
			m.sendVer(p.row.ID, &bus.Installed{Ver: v.ver}, v.ver)
		}
		return
	}
	if !m.off(AblateNoVersion) {
		if msg.VoterVer < v.ver {
			m.tellVoterSet(p)
			return
		}
		if msg.VoterVer > v.ver {
			v.postpone(msg)
			return
		}
	}
	stopped := v.frozen && !(v.renewing && msg.Kind() == bus.KindLeaseReq)
	if v.ver == 0 || !has(v.config.voters, m.self) || stopped && !m.off(AblateNoFreeze) || len(v.regs) > maxShards {
		return
	}
	switch b := msg.Body.(type) {
	case *bus.LeaseReq:
		m.voterLease(p, b, msg)
	case *bus.LeaseRelease:
		r := v.reg(b.Shard)
		if b.Epoch >= r.Promised && (r.Rec.Primary.ID == p.row.ID || r.Rec.IsZero()) {
			r.leaseUntil, r.unknownUntil = 0, 0
		}
	case *bus.VoteReq:
		m.voterVote(p, b)
	case *bus.Accept:
		m.voterAccept(p, b)
	case *bus.SlotPrepare:
		ok := v.slots.Promised.Less(b.Ballot) || v.slots.Promised == b.Ballot
		if ok || m.off(AblateNoSlotBallot) {
			ok = true
			if v.slots.Promised != b.Ballot {
				v.slots.Promised = b.Ballot
				m.save("slotreg")
			}
			if p != m.me {
				v.turnAt = m.now
			}
		}
		r := v.slots
		if !ok {
			r.Spans = nil
		}
		m.sendVer(p.row.ID, &bus.SlotPromise{Ballot: b.Ballot, OK: ok, Reg: r}, v.ver)
	case *bus.SlotAccept:
		ok := !b.Ballot.Less(v.slots.Promised) || m.off(AblateNoSlotBallot)
		if ok && b.Ballot == v.slots.Accepted && b.Ver < v.slots.Ver {
			return // an old repeat
		}
		if ok {
			if v.slots.Accepted != b.Ballot || v.slots.Ver != b.Ver { // a repeat costs no fsync
				m.save("slotreg")
			}
			v.slots = bus.SlotReg{Promised: b.Ballot, Accepted: b.Ballot, Ver: b.Ver, Spans: b.Spans}
			v.slotsAt = m.now
		}
		m.sendVer(p.row.ID, &bus.SlotAccepted{Ballot: b.Ballot, Ver: b.Ver, OK: ok}, v.ver)
	}
}

// postpone keeps a request that has overtaken the INSTALL of its version.
func (v *voter) postpone(msg *bus.Msg) {
	v.ahead = append(v.ahead[max(0, len(v.ahead)-maxAhead+1):], msg)
}

func (m *Machine) nack(p *peer, r *reg, epoch uint64, why RefusalCode) {
	m.sendVer(p.row.ID, &bus.Nack{Shard: r.Shard, Epoch: epoch, Promised: r.Promised, Why: string(why), Rec: r.Rec}, m.vote.ver)
}

// saveReg saves a register that a request of p has changed.
func (m *Machine) saveReg(r *reg, p *peer, unless Ablation) {
	if m.off(unless) {
		return
	}
	m.save("reg." + r.Shard.String())
	if r.holder != p.row.ID || r.life != p.boot {
		r.savedBy = m.nextSave()
	}
}

// voteRefusal is a voter's "not now", with when to come back and a number that explains it.
type voteRefusal struct {
	why  RefusalCode
	wait Mono
	num  int64
	// better is the sibling that should stand in the candidate's place. It is told so, with the
	// record by which it may: it may believe in an older one, that has not got it in its set or
	// whose primary it hears, and then nobody would ever be elected.
	better bus.NodeID
}

// judgeVote is the voter's whole decision but for the promise itself.
func (m *Machine) judgeVote(p *peer, r *reg, b *bus.VoteReq) *voteRefusal {
	v := &m.vote
	holder := b.Reason == bus.VoteBump && r.Rec.Primary == b.Cand && !m.otherLife(p, r) && r.denyUntil <= m.now
	released := b.Released != 0 && b.Released >= r.leaseEpoch && !m.otherLife(p, r)
	if !m.off(AblateNoLeaseWait) && !released {
		if left := m.leaseLeft(r); left > 0 && !holder {
			return &voteRefusal{why: leaseRuns, wait: left, num: int64(left / Millisecond)}
		}
		if left := min(r.unknownUntil, m.leaseVoidAt(r)) - m.now; left > 0 && !m.off(AblateNoQuarantine) {
			return &voteRefusal{why: voterRestarted, wait: left, num: int64(left / Millisecond)}
		}
	}
	if !holder && m.mayHaveGiven(r.Shard) {
		return &voteRefusal{why: slotsUndecided, wait: m.tickEvery(), num: int64(v.slots.Ver)}
	}
	if no := m.judgeAge(p, r, b); no != nil {
		return no
	}
	switch b.Reason {
	case bus.VoteTakeover, bus.VoteBump:
		return nil
	case bus.VoteNewShard:
		if !r.Rec.IsZero() {
			return &voteRefusal{why: shardHasRecord, wait: m.t(), num: int64(r.Rec.Epoch)}
		}
		return nil
	case bus.VoteCold:
		return m.judgeCold(p, r, b)
	}
	if m.off(AblateAnyOffset) || b.Reason == bus.VoteForce {
		return nil
	}
	if b.Reason == bus.VoteHandover && released {
		return nil // the barrier proves that the candidate has everything
	}
	no := m.judgeOffset(r, b)
	if no != nil && !r.proves(b) && m.judgeCold(p, r, b) == nil {
		return nil // a member by a record that this voter has not got, or an empty one, and it might start cold
	}
	return no
}

// proves: by r the candidate is a member that holds something.
func (r *reg) proves(b *bus.VoteReq) bool { return r.Rec.Has(b.Cand) && !bare(&b.Stat, &r.lease) }

// earlyDeath is how long a new life of a node must be heard, and no older one, until the older
// one counts as gone: a living process would have renewed its lease by then (T/5). Two processes
// with one node id (a copied directory) therefore do not both serve, though one that is cut off
// as well may for what is left of its lease.
func (m *Machine) earlyDeath() Mono { return m.t() / 4 }

// gone is when the lives of p before the present one count as ended; Never while one is heard.
func (m *Machine) gone(p *peer) Mono {
	if p.twin {
		return Never
	}
	return p.bornAt + m.earlyDeath()
}

// leaseLeft is how long the lease that this voter gave still runs. The lease of a process that
// has been started anew cannot be used any more, and nobody need wait for its end.
func (m *Machine) leaseLeft(r *reg) Mono {
	if m.holderEnded(r) {
		return 0
	}
	until := r.leaseUntil
	if p := m.find(r.holder); p != nil && p != m.me && p.boot > r.life {
		until = min(until, m.gone(p))
	}
	return max(0, until-m.now)
}

// otherLife: another process of p's id has the lease.
func (m *Machine) otherLife(p *peer, r *reg) bool {
	return r.holder == p.row.ID && r.life != p.boot && m.leaseLeft(r) > 0
}

// leaseVoidAt is from when on a lease that this voter forgot by its own restart cannot be in use. Leases of
// the promised epoch go to the primary of record only, and its process ends before a later
// incarnation of it speaks. So a cluster that lost power comes back without waiting T.
func (m *Machine) leaseVoidAt(r *reg) Mono {
	p := m.find(r.Rec.Primary.ID)
	switch {
	case r.Promised != r.Rec.Epoch || p == nil:
	case p != m.me && p.statInc > r.Rec.Primary.Inc:
		return m.gone(p)
	case p == m.me && (m.inc > r.Rec.Primary.Inc || m.probation.proven && m.applies(RuleSiteProof)):
		return m.now
	}
	return Never
}

// history ranks a position against the primary's last lease: 2 the same history (or there is
// no lease to compare with), 1 its predecessor, 0 another history.
func history(s, lease *bus.Stat) int {
	switch {
	case lease.ReplID.IsZero() || s.ReplID == lease.ReplID:
		return 2
	case s.ReplID == lease.ReplID2 && s.Offset <= lease.Second || s.ReplID2 == lease.ReplID:
		return 1
	}
	return 0
}

// bare: s has no data where there was some at last, and not because all was deleted since: nothing of it was ever copied.
func bare(s, last *bus.Stat) bool {
	deleted := history(s, last) > 0 && s.Offset >= last.Offset
	return s.Flags&bus.StatEmpty != 0 && s.Flags&bus.StatSynced == 0 && last.Flags&bus.StatEmpty == 0 && last.Offset > 0 && !deleted
}

// judgeOffset refuses a candidate that has lost its data, or has less than a live sibling in
// the set (H4). A position of another history comes last, but is not refused for itself:
// being in the set in this incarnation proves the data is the shard's (R4 sees to that), and
// after two promotions in a row the last lease need not know the candidate's replid any more.
func (m *Machine) judgeOffset(r *reg, b *bus.VoteReq) *voteRefusal {
	mine := history(&b.Stat, &r.lease)
	if bare(&b.Stat, &r.lease) {
		return &voteRefusal{why: candidateEmpty, wait: m.t() / 2, num: r.lease.Offset}
	}
	for _, q := range m.nodes {
		if q.row.ID == b.Cand.ID || q.row.Shard != b.Shard || m.silent(q) > m.t()/2 || q.statAt == 0 ||
			q.stat.Shard != b.Shard || q.stat.Flags&bus.StatLoading != 0 || r.Rec.Primary.ID == q.row.ID ||
			!m.mayStand(q, &r.Rec) || !r.Rec.Has(m.incarnationOf(q)) {
			continue
		}
		theirs := history(&q.stat, &r.lease)
		if theirs > mine || theirs == mine && q.stat.Offset > b.Stat.Offset {
			return &voteRefusal{why: betterSibling, wait: clamp(m.t()/10, 20*Millisecond, 500*Millisecond), num: q.stat.Offset, better: q.row.ID}
		}
	}
	return m.fresherOutsider(r, dataCopy{b.Cand.ID, b.Stat})
}

// judgeCold allows a leader without proof of its data only when no member of the last set
// can still have that proof: each has come back as a new incarnation, or (async mode) has been
// silent for the cold-start grace. The candidate must be the best of those that are here.
//
// A replica that was about to be entered in the set when the primary died does not wait for the primary that long: it holds all
// that the primary had when it last took its lease, which is more than every member can say of itself.
//
// A member that is refused for being empty is not waited for: whoever has kept some of the data may start cold beside it, and
// itself when nobody has. (Before, a replica that had copied nothing yet and a primary that had come back without proof of its
// data kept each other from leading for ever.)
//
// Voters' records differ after a proposal that only a minority holds: the candidate may have no
// proof by the newest of them, which it must reckon with because a voter has forgotten, and
// prove itself by the one that this voter knows. Then this voter has nothing against it that
// it would not have against any member; which record counts, the votes say (R4, R5).
func (m *Machine) judgeCold(p *peer, r *reg, b *bus.VoteReq) *voteRefusal {
	if r.proves(b) {
		return m.judgeOffset(r, b)
	}
	cand := dataCopy{b.Cand.ID, b.Stat}
	if why, left := m.coldWait(&r.Rec, cand, &r.lease, r.holder == r.Rec.Primary.ID && hasAll(&b.Stat, &r.lease)); why != "" {
		return &voteRefusal{why: why, wait: clamp(left, m.t()/4, m.t()), num: int64(r.Rec.Epoch)}
	}
	// In strict mode whoever is, or was about to be, a member by another record is the better one whatever others hold: it had all
	// that clients were told then.
	member := false
	for _, o := range []*bus.Rec{m.rec(b.Shard), &m.lead.hint, &m.lead.passed} {
		member = member || m.cfg.Strict && o.Shard == b.Shard && o.Has(b.Cand)
	}
	for _, q := range m.nodes {
		if q.row.ID == cand.id || !m.reports(q, b.Shard) {
			continue
		}
		if _, in := r.Rec.HasID(q.row.ID); in && q.stat.Flags&bus.StatLoading != 0 {
			return &voteRefusal{why: memberLoading, wait: m.t() / 4, num: q.stat.Offset}
		}
		if !member && m.mayStand(q, &r.Rec) && m.shardView(&r.Rec).compare(m.copyOf(q), cand) > 0 {
			return &voteRefusal{why: betterSibling, wait: m.t() / 10, num: q.stat.Offset, better: q.row.ID}
		}
	}
	return nil
}

// hasAll: s holds the history of a primary up to where that one was last, or neither has any data.
func hasAll(s, last *bus.Stat) bool {
	if s.Flags&last.Flags&bus.StatEmpty != 0 {
		return true
	}
	return s.Flags&bus.StatSynced != 0 && s.Flags&bus.StatLoading == 0 && !last.ReplID.IsZero() && s.ReplID == last.ReplID && s.Offset >= last.Offset
}

// coldBar is coldWait for this node itself.
func (m *Machine) coldBar(rec *bus.Rec) RefusalCode {
	s := m.stat()
	why, _ := m.coldWait(rec, m.copyOf(m.me), &s, m.local.Synced || m.local.Empty)
	return why
}

// coldWait says which member of a record still stands in the way of a cold start. last is what the shard is known to have had: by
// the primary's lease, or by what the candidate holds itself. whole: the candidate has all that the primary was last known to have.
func (m *Machine) coldWait(rec *bus.Rec, cand dataCopy, last *bus.Stat, whole bool) (why RefusalCode, left Mono) {
	if m.supersedesMember(rec, cand) {
		return "", 0
	}
	for _, x := range rec.ISR {
		q := m.find(x.ID)
		inc, s := m.inc, m.stat()
		if x.ID != m.self {
			if q == nil {
				continue // forgotten by the operator
			}
			inc, s = q.statInc, q.stat
		}
		if inc > x.Inc || inc == x.Inc && bare(&s, last) && !m.cfg.Strict {
			continue
		}
		if inc == x.Inc && x.ID == m.self {
			return memberAvailable, 0
		}
		if m.cfg.Strict && !m.off(AblateColdSilence) {
			return memberMayReturn, m.t()
		}
		grace := m.cfg.ColdGrace
		if m.primaryReturned(rec) {
			grace = min(grace, 2*m.t())
		}
		if whole && x == rec.Primary {
			grace = min(grace, m.t()) // its lease is over
		}
		if wait := grace - min(m.silent(q), m.now-m.vote.bootAt); wait > 0 {
			return memberMayReturn, wait
		}
	}
	return "", 0
}

// voterVote answers a vote request: NACK for good, WAIT until then, or a durable promise.
func (m *Machine) voterVote(p *peer, b *bus.VoteReq) {
	v := &m.vote
	r := v.reg(b.Shard)
	if b.Cand.ID != p.row.ID {
		return
	}
	if b.Epoch <= r.Promised && !r.asksAgain(p, b) {
		m.nack(p, r, b.Epoch, staleEpoch)
		return
	}
	if b.Reason == bus.VoteForce || b.Reason == bus.VoteTakeover {
		r.denyUntil = m.now + 2*m.t() // the operator wants another primary: let the lease run out
	}
	no := m.judgeVote(p, r, b)
	if no != nil && !no.better.IsZero() && r.proves(b) {
		if r.deferTo != no.better {
			r.deferTo, r.deferAt = no.better, m.now
		} else if m.now-r.deferAt > 2*m.t() {
			no = nil // it has been told, and cannot win: by the record that counts it may be nobody
		}
	}
	if no != nil {
		m.emit(voteRefusedEvent(b, no.why, no.num))
		m.refuse("vote-"+string(no.why), fmt.Sprintf("shard=%s,number=%d", b.Shard.Short(), no.num))
		left := uint32(clamp(no.wait, Millisecond, 3600*Second) / Millisecond)
		m.sendVer(p.row.ID, &bus.VoteWait{Shard: b.Shard, Epoch: b.Epoch, LeftMs: left, Why: string(no.why), Offset: no.num, Rec: r.Rec}, v.ver)
		if !no.better.IsZero() {
			m.sendVer(no.better, &bus.Nack{Shard: b.Shard, Why: "you-are-better", Rec: r.Rec}, v.ver)
		}
		return
	}
	repeat := b.Epoch == r.Promised
	if repeat && !m.durable(r.savedBy) {
		return // the first answer still waits for the disk
	}
	switch bump := b.Reason == bus.VoteBump && r.holder == p.row.ID && r.life == p.boot; {
	case !bump:
		r.bumpFrom = 0
	case r.Promised == r.leaseEpoch:
		r.bumpFrom = r.Promised
	}
	r.Promised, r.voted, r.votedLife = b.Epoch, b.Cand, p.boot
	if l := &m.lead; p != m.me && b.Shard == m.me.row.Shard && l.phase == idle && l.electAt != 0 && m.now-l.yielded > m.t()/2 {
		// My own candidacy would take the vote back before it is of use. But others that cannot win must not keep me from standing.
		l.yielded, l.electAt = m.now, max(l.electAt, m.now+2*m.retryEvery())
	}
	r.denyUntil = 0
	if !repeat {
		m.saveReg(r, p, AblateNoPromiseSave)
		m.emit(voteGrantedEvent(b))
	}
	m.seeEpoch(b.Epoch)
	m.sendVer(p.row.ID, &bus.VoteAck{Shard: b.Shard, Epoch: b.Epoch, Rec: r.Rec, Offset: r.lease.Offset}, v.ver)
}

// voterAccept stores a record. The winner's first record is a lease as well: one round trip
// less until the slots are served.
func (m *Machine) voterAccept(p *peer, b *bus.Accept) {
	r := m.vote.reg(b.Rec.Shard)
	if b.Rec.Primary.ID != p.row.ID || len(b.Rec.ISR) == 0 {
		return
	}
	if b.Rec.Epoch < r.Promised && !m.off(AblateVoterAcceptsOld) {
		m.nack(p, r, b.Rec.Epoch, staleEpoch)
		return
	}
	if b.Rec.Newer(&r.Rec) || r.Rec.IsZero() {
		r.Promised = max(r.Promised, b.Rec.Epoch)
		r.Rec, r.deferTo = b.Rec, bus.NodeID{}
		if r.holder != p.row.ID || r.life != p.boot {
			r.bumpFrom = 0
		}
		m.saveReg(r, p, AblateNoRecordSave)
	}
	if r.Rec.Epoch != b.Rec.Epoch || r.Rec.Seq != b.Rec.Seq {
		return
	}
	ack := &bus.AcceptAck{Shard: b.Rec.Shard, Epoch: b.Rec.Epoch, Seq: b.Rec.Seq} // without TSend: accepted, but no lease
	if b.Rec.Epoch >= r.Promised && r.denyUntil <= m.now && b.TSend != 0 && !m.otherLife(p, r) && !m.unsure() && !m.belowFloor(r, p, &b.Stat) {
		ack.TSend, ack.Duration = b.TSend, int64(m.grant(r, p, leaseRequest{b.Rec.Epoch, b.TSend, Mono(b.Duration), &b.Stat}))
	}
	m.sendVer(p.row.ID, ack, m.vote.ver)
}

// ---- installing a version ----

func (m *Machine) mayInstall(b *bus.Install) bool {
	set := configOf(b.Set, b.Weighted).voters
	if len(set) == 0 {
		return false
	}
	if has(set, m.self) && m.forgot(b.Ver) {
		m.refuse("install", fmt.Sprintf("version %d: this node lost its voter state", b.Ver))
		return false
	}
	return true
}

// install takes the merged state of version b.Ver and starts to vote in it.
func (m *Machine) install(b *bus.Install) {
	v := &m.vote
	old, config := v.ver, configOf(b.Set, b.Weighted)
	if Era(b.Ver) != Era(m.voterVer) {
		m.learnVoters(b.Ver, config) // what this node has promised until now is void
	}
	v.announces = v.frozen && has(config.voters, m.self)
	if !m.off(AblateNoCopy) {
		for i := range b.Regs {
			// The previous process may have renewed this lease before its own install was durable.
			if shard := b.Regs[i].Shard; v.findReg(shard) == nil {
				v.reg(shard).unknownUntil = m.grants.quietUntil
			}
		}
		v.merge(b.Regs, &b.Slots)
		for i := range b.Regs {
			m.save("reg." + b.Regs[i].Shard.String())
		}
		m.save("slotreg")
	}
	v.ver, v.config, v.frozen, v.renewing, v.ballots = b.Ver, config, false, false, 0
	v.promised, v.accepted, v.next = bus.Ballot{}, bus.Ballot{}, voterConfig{}
	if !m.off(AblateInstallNoQuarantine) {
		v.importLeases(b.Leases, m.now, m.t())
	}
	m.save("voter")
	m.event(EvVoterSet, bus.NodeID{}, 0, "installed version %d (was %d), %d shards", b.Ver, old, len(b.Regs))
	if b.Decided { // an era's first set decides records and map by being installed
		m.form.made = b.Made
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
	m.plan.valid = false
	ahead := v.ahead
	v.ahead = nil
	for _, msg := range ahead {
		if p := m.find(msg.From); p != nil && msg.Boot >= p.newest() {
			m.asVoter(p, msg)
		}
	}
}

// merge takes the maximum of everything promised and accepted.
func (v *voter) merge(regs []bus.Register, slots *bus.SlotReg) {
	for i := range regs {
		r := v.reg(regs[i].Shard)
		if regs[i].Promised > r.Promised {
			r.Promised, r.bumpFrom = regs[i].Promised, 0
		}
		if regs[i].Rec.Newer(&r.Rec) || r.Rec.IsZero() {
			r.Rec = regs[i].Rec
		}
	}
	if olderMap(&v.slots, slots) {
		v.slots.Accepted, v.slots.Ver, v.slots.Spans = slots.Accepted, slots.Ver, slots.Spans
	}
	if v.slots.Promised.Less(slots.Promised) {
		v.slots.Promised = slots.Promised
	}
}

// installMsg is an INSTALL with this voter's state.
func (v *voter) installMsg(now Mono) *bus.Install {
	b := &bus.Install{Ver: v.ver, Regs: v.wire(), Slots: v.slots, Leases: v.exportLeases(now)}
	b.Set, b.Weighted = v.config.wireForm()
	return b
}
