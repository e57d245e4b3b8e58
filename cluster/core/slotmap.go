package core

import (
	"bytes"
	"fmt"
	"slices"
	"sort"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// The slot map is one register at the voters, changed by rounds of prepare and accept with
// no leader: whoever wants a change reads the highest accepted map from a majority, applies
// its change, and has a majority accept the result under its ballot. A decided version is
// unique: any later ballot starts from it.
//
// Who has had a version decided keeps its ballot and proposes the next version under it
// without another prepare, until somebody else's greater ballot is met: resharding moves
// slots one at a time, and each would cost a second fsync at every voter. Under one ballot
// version v+1 is proposed only when v is decided, so maps are ordered by (ballot, version),
// and a voter never goes back in that order.
//
// The right to do so can be handed on: whoever has a change asks the node that made the last one, which goes on without it.
// (redis-cli --cluster fix gives thousands of slots each to a node drawn anew.) It is in one place at a time: it is handed on between
// two attempts only, in answer to one question, and who restarts or does not hear the answer has lost it. Then, as
// after any refusal, a greater ballot is prepared.

// So a change costs one fsync at the voters, which run at the same time, and one round trip; what is
// queued meanwhile shares the next one. Redis answers SETSLOT without any fsync. Ours cannot: a voter
// that forgets in a power failure what it accepted lets two maps of one version be decided.

// olderMap orders what voters have accepted.
func olderMap(a, b *bus.SlotReg) bool {
	return a.Accepted.Less(b.Accepted) || a.Accepted == b.Accepted && a.Ver < b.Ver
}

// slotMap is a decided map.
type slotMap struct {
	ver    uint64
	shards []bus.ShardID // sorted
	owner  topology.SlotTable
}

func mapOf(ver uint64, spans []bus.SlotSpan) (out slotMap) {
	out.ver = ver
	for i := range out.owner {
		out.owner[i] = topology.NoOwner
	}
	for i := range spans { // all at once: one at a time, each new shard would move the indexes of others
		if !spans[i].Shard.IsZero() {
			out.shards = append(out.shards, spans[i].Shard)
		}
	}
	slices.SortFunc(out.shards, func(a, b bus.ShardID) int { return bytes.Compare(a[:], b[:]) })
	out.shards = slices.Compact(out.shards)
	out.apply(spans)
	return out
}

// apply overlays spans; the zero shard unassigns.
func (s *slotMap) apply(spans []bus.SlotSpan) {
	for _, sp := range spans {
		k := uint16(topology.NoOwner)
		if !sp.Shard.IsZero() {
			k = s.shard(sp.Shard)
		}
		for i := 0; i+1 < len(sp.Slots); i += 2 {
			for n := int(sp.Slots[i]); n <= int(sp.Slots[i+1]) && n < slot.Count; n++ {
				s.owner[n] = k
			}
		}
	}
}

// shard returns the index of id, adding it when it is new. Indexes of others may move.
func (s *slotMap) shard(id bus.ShardID) uint16 {
	i := sort.Search(len(s.shards), func(i int) bool { return !s.shards[i].Less(id) })
	if i < len(s.shards) && s.shards[i] == id {
		return uint16(i)
	}
	shards := make([]bus.ShardID, 0, len(s.shards)+1)
	s.shards = append(append(append(shards, s.shards[:i]...), id), s.shards[i:]...)
	for n, o := range s.owner {
		if o != topology.NoOwner && int(o) >= i {
			s.owner[n] = o + 1
		}
	}
	return uint16(i)
}

func (s *slotMap) at(n slot.Slot) (bus.ShardID, bool) {
	if o := s.owner[n]; o != topology.NoOwner && int(o) < len(s.shards) {
		return s.shards[o], true
	}
	return bus.ShardID{}, false
}

func (s *slotMap) of(id bus.ShardID) (set slot.Set) {
	i := sort.Search(len(s.shards), func(i int) bool { return !s.shards[i].Less(id) })
	if i == len(s.shards) || s.shards[i] != id {
		return set
	}
	for n, o := range s.owner {
		if int(o) == i {
			set.Add(slot.Slot(n))
		}
	}
	return set
}

// first is the least slot of a shard, false when it has none.
func (s *slotMap) first(id bus.ShardID) (slot.Slot, bool) {
	i := sort.Search(len(s.shards), func(i int) bool { return !s.shards[i].Less(id) })
	if i < len(s.shards) && s.shards[i] == id {
		for n, o := range s.owner {
			if int(o) == i {
				return slot.Slot(n), true
			}
		}
	}
	return 0, false
}

// spans renders the whole map in canonical order.
func (s *slotMap) spans() (out []bus.SlotSpan) {
	if s.ver == 0 {
		return nil
	}
	pairs := make([][]uint16, len(s.shards))
	for n := 0; n < slot.Count; {
		o, end := s.owner[n], n
		for end+1 < slot.Count && s.owner[end+1] == o {
			end++
		}
		if o != topology.NoOwner {
			pairs[o] = append(pairs[o], uint16(n), uint16(end))
		}
		n = end + 1
	}
	for i, p := range pairs {
		if p != nil {
			out = append(out, bus.SlotSpan{Shard: s.shards[i], Slots: p})
		}
	}
	return out
}

// diff gives the spans that turn old into s.
func (s *slotMap) diff(old *slotMap) (out []bus.SlotSpan) {
	// The old map's indexes in terms of the new one's shards; a shard the new one lacks equals none.
	const gone = topology.NoOwner - 1
	index := make([]uint16, len(old.shards))
	for i, k := 0, 0; i < len(index); i++ {
		for k < len(s.shards) && s.shards[k].Less(old.shards[i]) {
			k++
		}
		index[i] = gone
		if k < len(s.shards) && s.shards[k] == old.shards[i] {
			index[i] = uint16(k)
		}
	}
	same := func(n int) bool {
		o := old.owner[n]
		if o != topology.NoOwner {
			o = index[o]
		}
		return o == s.owner[n]
	}
	for n := 0; n < slot.Count; {
		if same(n) {
			n++
			continue
		}
		id, _ := s.at(slot.Slot(n))
		end := n
		for end+1 < slot.Count && !same(end+1) {
			if next, _ := s.at(slot.Slot(end + 1)); next != id {
				break
			}
			end++
		}
		out = append(out, bus.SlotSpan{Shard: id, Slots: []uint16{uint16(n), uint16(end)}})
		n = end + 1
	}
	return out
}

// slotOp is a wanted change.
type slotOp struct {
	tok       uint64 // admin reply, 0 = none
	set       slot.Set
	to        bus.ShardID   // zero: unassign
	from      bus.ShardID   // only what this shard has of set; zero: all of it
	free      bool          // ADDSLOTS: only unassigned slots may be taken, and
	taken     slot.Set      // these, which DELSLOTS has put aside
	abandoned []bus.ShardID // and those of these shards
	until     Mono
	after     Mono // of told: when it becomes a proposal
	err       string
	// counted are those of set that were giver's, the shard of this node, when the change was asked for. They
	// had no keys, and must not get any before the change is decided or dead: see leaving.
	counted slot.Set
	giver   bus.ShardID
	offered bool // voters may have accepted it
	void    bool // given up: it changes nothing any more, but until a map is decided without it, it may be alive

	ifVersion uint64 // of a handoff: the only version that it applies to
	fence     bool   // raises the version
}

// done: the map already says what the operation wants.
func (op *slotOp) done(s *slotMap) bool {
	for at := 0; ; {
		n, ok := op.set.Next(at)
		if !ok {
			return true
		}
		at = int(n) + 1
		if to, _ := s.at(n); to != op.to {
			return false
		}
	}
}

// run applies the operation; err is Redis' text when it does not fit the map any more.
func (op *slotOp) run(s *slotMap) {
	op.err = ""
	if op.void {
		return
	}
	if op.ifVersion != 0 && !op.mayHandOff(s) {
		op.err = errHandoffLost
		return
	}
	for n, ok := op.counted.Next(0); ok; n, ok = op.counted.Next(int(n) + 1) {
		if owner, _ := s.at(n); owner != op.giver && owner != op.to { // whoever has it now may have keys in it
			op.err = fmt.Sprintf("ERR Slot %d changed owner during the operation", n)
			return
		}
	}
	if op.free || op.to.IsZero() && op.from.IsZero() {
		for at := 0; ; {
			n, ok := op.set.Next(at)
			if !ok {
				break
			}
			at = int(n) + 1
			owner, owned := s.at(n)
			applied := op.offered && owner == op.to // by an earlier attempt
			if op.free && owned && !op.taken.Has(n) && !has(op.abandoned, owner) && !applied {
				op.err = fmt.Sprintf("ERR Slot %d is already busy", n)
				return
			}
			if !op.free && !owned && !applied {
				op.err = fmt.Sprintf("ERR Slot %d is already unassigned", n)
				return
			}
		}
	}
	set := op.set
	if !op.from.IsZero() {
		others := set
		have := s.of(op.from)
		others.Subtract(&have)
		set.Subtract(&others)
	}
	s.apply([]bus.SlotSpan{{Shard: op.to, Slots: bus.Pairs(set.Ranges())}})
}

type slotPhase uint8

const (
	slotIdle   slotPhase = iota
	slotAsking           // for the ballot of another node; ops are still in the queue
	slotPreparing
	slotAccepting
)

// slotProp is this node's attempt to change the map.
type slotProp struct {
	phase    slotPhase
	ballot   bus.Ballot
	held     bool // next was decided under ballot, and no greater one is known
	round    uint64
	by       bus.NodeID // who told of the newest map and may hold its ballot; zero: nobody who could be asked
	tok      uint64     // of the question
	asker    bus.NodeID // who gets the ballot after this attempt
	askerTok uint64
	promises []*bus.SlotPromise // by index of voter
	accepted []bool
	next     slotMap
	ops      []slotOp // in this attempt
	queue    []slotOp
	// told are changes that an operator asks of every node once one has made them (redis-cli
	// --cluster reshard): the news is on its way here, so they wait for it a little before they
	// become proposals that could only get into the first one's way.
	told     []slotOp
	timeouts int  // attempts in a row that responsive voters did not answer in time
	tries    int  // refused attempts since the last decision
	at       Mono // of the attempt's last message
	begun    Mono
	settled  Mono // when the last attempt that was decided had begun
	retryAt  Mono
	// required is the version that this node must know before it serves; see requireMap.
	required uint64
}

const (
	maxSlotOps   = 1024
	maxSlotTries = 6
	slotOpWindow = 5 * Second
)

func (sp *slotProp) newVersion(now Mono) {
	sp.held = false
	if sp.phase != slotIdle {
		sp.queue = append(append([]slotOp(nil), sp.ops...), sp.queue...)
		sp.ops, sp.phase = nil, slotIdle
		sp.retryAt = now
	}
}

// wantSlots queues a change of the map.
func (m *Machine) wantSlots(op slotOp) {
	if len(m.prop.queue) >= maxSlotOps {
		m.reply(op.tok, "ERR too many slot changes are in progress")
		return
	}
	window := max(slotOpWindow, 2*m.t())
	op.until = m.now + window
	if op.tok != 0 && !op.fence { // a fence is repeated until it succeeds, so it keeps the whole backoff
		m.prop.retryAt = min(m.prop.retryAt, m.now+window/2) // a backoff from a slow period can outlast the command
	}
	m.prop.queue = append(m.prop.queue, op)
	m.tickSlotProp()
}

// expectSlots is wantSlots for a change that another node has probably made already.
func (m *Machine) expectSlots(op slotOp) {
	if len(m.prop.told) >= maxSlotOps {
		m.reply(op.tok, "ERR too many slot changes are in progress")
		return
	}
	op.after = m.now + m.retryEvery()
	m.prop.told = append(m.prop.told, op)
}

// due is when a waiting change may be tried again, or a question for the ballot is given up.
func (sp *slotProp) due() Mono {
	if sp.phase == slotIdle && len(sp.queue) > 0 || sp.phase == slotAsking {
		return sp.retryAt
	}
	return Never
}

// tickTold answers what the news has brought, and proposes what it has not.
func (m *Machine) tickTold() {
	if len(m.prop.told) == 0 {
		return
	}
	told := m.prop.told
	m.prop.told = nil
	for _, op := range told {
		switch {
		case op.done(&m.slots):
			m.reply(op.tok, "")
		case op.after <= m.now:
			m.wantSlots(op)
		default:
			m.prop.told = append(m.prop.told, op)
		}
	}
}

func (m *Machine) tickSlotProp() {
	sp := &m.prop
	if !m.formed() {
		return
	}
	m.tickTold()
	kept := sp.queue[:0]
	for _, op := range sp.queue {
		why := ""
		switch {
		case op.void:
		case op.until <= m.now:
			why = "ERR the slot map could not be changed: no majority of the voters answered"
		case !op.counted.Empty() && m.deposed():
			why = deposedErr
		}
		if why != "" {
			m.reply(op.tok, why)
			op.tok, op.void = 0, true
		}
		if op.void && (!op.offered || op.counted.Empty()) {
			continue
		}
		kept = append(kept, op)
	}
	sp.queue = kept
	if m.dormant() {
		return
	}
	switch {
	case sp.phase == slotIdle && len(sp.queue) > 0 && m.now >= sp.retryAt:
		holder := m.members.find(sp.by)
		switch {
		case m.holdsBallot():
			m.proposeNext()
		case holder != nil && holder.linked && !holder.suspect && !holder.failed:
			// In a transaction all is to be decided within T/5 (agent): on a busy machine there must be time left for two rounds.
			sp.phase, sp.retryAt, sp.tok = slotAsking, m.now+clamp(m.t()/50, 10*Millisecond, 100*Millisecond), m.rng.next()
			m.send(sp.by, &bus.SlotTurn{Ask: true, Tok: sp.tok})
		default:
			m.prepareMap()
		}
	case sp.phase == slotAsking:
		if m.now >= sp.retryAt {
			m.prepareMap()
		}
	case sp.phase == slotAccepting && m.deposed() && sp.gives():
		m.slotRetry("this node has lost its lease") // in the queue they become void
	case sp.phase != slotIdle && m.now-sp.begun > backoff(m.t(), sp.timeouts):
		sp.timeouts += b2i(m.members.quorumResponsive())
		m.slotRetry("a quorum of voters did not reply")
	case sp.phase != slotIdle && m.now-sp.at >= m.retryEvery():
		sp.at = m.now
		for i, v := range m.voters {
			if sp.phase == slotPreparing && sp.promises[i] == nil {
				m.send(v, &bus.SlotPrepare{Ballot: sp.ballot})
			} else if sp.phase == slotAccepting && !sp.accepted[i] {
				m.send(v, &bus.SlotAccept{Ballot: sp.ballot, Ver: sp.next.ver, Spans: sp.next.spans()})
			}
		}
	}
}

// holdsBallot: this node may propose the version behind the newest without a prepare.
func (m *Machine) holdsBallot() bool {
	return m.prop.held && m.prop.next.ver >= m.slots.ver
}

// proposeNext has the queue decided under the ballot that is held.
func (m *Machine) proposeNext() {
	sp := &m.prop
	sp.ops, sp.queue, sp.begun = sp.queue, nil, m.now
	m.proposeMap(sp.next)
}

// prepareMap begins an attempt under a ballot of its own. A ballot is never used in two lives: nobody remembers what was
// said under it.
func (m *Machine) prepareMap() {
	sp := &m.prop
	sp.ops, sp.queue = sp.queue, nil
	sp.held, sp.by, sp.retryAt = false, bus.NodeID{}, m.now
	sp.round = m.nextRound(max(sp.round, m.voter.slots.Promised.Round))
	sp.ballot = bus.Ballot{Round: sp.round, By: m.self}
	sp.phase, sp.at, sp.begun = slotPreparing, m.now, m.now
	sp.promises = make([]*bus.SlotPromise, len(m.voters))
	m.toVoters(&bus.SlotPrepare{Ballot: sp.ballot})
}

// onSlotTurn hands the ballot on, at once or after the attempt under way, or takes it.
func (m *Machine) onSlotTurn(p *peer, b *bus.SlotTurn) {
	sp := &m.prop
	switch {
	case b.Ask && !sp.asker.IsZero() && sp.asker != p.row.ID: // somebody else is next
		m.send(p.row.ID, &bus.SlotTurn{Tok: b.Tok})
	case b.Ask:
		sp.asker, sp.askerTok = p.row.ID, b.Tok
		if sp.phase < slotPreparing {
			m.handBallot()
		}
	case sp.phase != slotAsking || b.Tok != sp.tok:
	case b.Ballot.Round == 0 || b.Ver != m.slots.ver:
		m.prepareMap()
	default:
		sp.phase, sp.held, sp.ballot, sp.next, sp.retryAt = slotIdle, true, b.Ballot, m.slots, m.now
		if len(sp.queue) > 0 {
			m.proposeNext()
		}
	}
}

// handBallot answers who asked for the ballot.
// REQUIRES: nothing is proposed under it that is not decided.
func (m *Machine) handBallot() {
	sp := &m.prop
	if sp.asker.IsZero() {
		return
	}
	turn := &bus.SlotTurn{Tok: sp.askerTok}
	if m.holdsBallot() {
		turn.Ballot, turn.Ver = sp.ballot, sp.next.ver
		sp.held, sp.by = false, sp.asker
	}
	m.send(sp.asker, turn)
	sp.asker = bus.NodeID{}
}

func (m *Machine) slotRetry(why string) {
	sp := &m.prop
	m.refuse("slot-map", fmt.Sprintf("round %d: %s", sp.ballot.Round, why))
	sp.queue = append(append([]slotOp(nil), sp.ops...), sp.queue...)
	sp.ops, sp.phase, sp.held, sp.by = nil, slotIdle, false, bus.NodeID{}
	m.handBallot()
	sp.tries = min(sp.tries+1, maxSlotTries)
	pause := min(Millisecond<<(2*sp.tries), 2*m.retryEvery())
	if took := m.now - sp.begun; sp.tries == maxSlotTries && took < backoff(m.t(), sp.timeouts) {
		// On a slow network or disk, proposers keep preempting each other unless they wait for several attempts' time.
		pause = max(pause, min(16*took, backoff(2*m.t(), sp.timeouts)))
	}
	sp.retryAt = m.now + m.rng.upTo(pause)
}

// gives: this attempt gives slots away that had no keys here.
func (sp *slotProp) gives() bool {
	for i := range sp.ops {
		if op := &sp.ops[i]; !op.void && !op.counted.Empty() {
			return true
		}
	}
	return false
}

func (m *Machine) onSlotPromise(p *peer, b *bus.SlotPromise) {
	sp := &m.prop
	i := m.voterIndex(p.row.ID)
	if sp.phase != slotPreparing || i < 0 || b.Ballot != sp.ballot {
		return
	}
	if !b.OK {
		sp.round = max(sp.round, b.Reg.Promised.Round)
		m.slotRetry("superseded by a higher ballot")
		return
	}
	sp.promises[i] = b
	var base *bus.SlotPromise
	for _, pr := range sp.promises {
		if pr == nil {
			continue
		}
		if base == nil || olderMap(&base.Reg, &pr.Reg) {
			base = pr
		}
	}
	if !m.isQuorum(func(i int) bool { return sp.promises[i] != nil }) {
		return
	}
	m.proposeMap(mapOf(base.Reg.Ver, base.Reg.Spans))
}

// proposeMap has the voters accept what the operations make of a decided map.
func (m *Machine) proposeMap(before slotMap) {
	sp := &m.prop
	sp.next = before
	for k := range sp.ops {
		if op := &sp.ops[k]; !op.counted.Empty() && m.deposed() { // since the prepare
			m.reply(op.tok, deposedErr)
			op.tok, op.void = 0, true
		}
		sp.ops[k].run(&sp.next)
		sp.ops[k].offered = true
	}
	if len(sp.next.diff(&before)) > 0 || slices.ContainsFunc(sp.ops, func(op slotOp) bool { return op.fence }) {
		sp.next.ver++
	}
	sp.phase, sp.at = slotAccepting, m.now
	sp.accepted = make([]bool, len(m.voters))
	m.toVoters(&bus.SlotAccept{Ballot: sp.ballot, Ver: sp.next.ver, Spans: sp.next.spans()})
}

func (m *Machine) onSlotAccepted(p *peer, b *bus.SlotAccepted) {
	sp := &m.prop
	if b.Ballot.By == p.row.ID && p != m.me && b.Ballot != sp.ballot { // not an answer: p tells that it was decided
		if b.Ballot == m.voter.slots.Accepted {
			sp.settled = max(sp.settled, m.voter.slotsAt)
		}
		return
	}
	i := m.voterIndex(p.row.ID)
	if sp.phase != slotAccepting || i < 0 || b.Ballot != sp.ballot || b.Ver != sp.next.ver {
		return
	}
	if !b.OK {
		m.slotRetry("superseded by a higher ballot")
		return
	}
	sp.accepted[i] = true
	if !m.isQuorum(func(i int) bool { return sp.accepted[i] }) {
		return
	}
	ops := sp.ops
	sp.settled = sp.begun
	sp.ops, sp.phase, sp.held, sp.tries, sp.timeouts = nil, slotIdle, true, 0, 0
	m.voter.slotMapResolved()
	if sp.next.ver == m.slots.ver {
		for _, v := range m.voters { // there is no news to tell, but nobody else need look for any
			if v != m.self {
				m.send(v, &bus.SlotAccepted{Ballot: sp.ballot, Ver: sp.next.ver, OK: true})
			}
		}
	}
	m.tellSlots(&sp.next)
	for _, op := range ops {
		m.reply(op.tok, op.err)
	}
	m.handBallot()
	m.tickSlotProp()
}

// tellSlots takes a map decided here and tells everyone the difference.
func (m *Machine) tellSlots(next *slotMap) {
	if next.ver <= m.slots.ver {
		return
	}
	b := &bus.SlotMap{Ver: next.ver, Base: m.slots.ver, Spans: next.diff(&m.slots)}
	if next.ver != m.slots.ver+1 || b.Base == 0 { // version 0 is what I made of claims, and Base 0 says that this is all
		b.Base, b.Spans = 0, next.spans()
	}
	// A majority of the voters has it on disk: when all lose power they read it back (voter.slotMapInDoubt).
	m.learnSlots(*next)
	for _, p := range m.members.neighbors {
		m.send(p.row.ID, b)
	}
}

// voterGone: another voter is not heard, and may have accepted a map that nobody else has: with a primary that is cut
// off and gives slots away it is so. It would be found when that voter is back, and slots would go with what the successor was told in
// them. Once a map has been decided without it, under a greater ballot, its own is dead. No successor serves before T.
//
// One voter does it for all, and tells them: each attempt costs every voter two fsyncs, at the time when it is about to be asked
// for its vote. The others take their turn if they do not hear of it.
func (m *Machine) voterGone() bool {
	i := m.voterIndex(m.self)
	if i < 0 {
		return false
	}
	for _, v := range m.voters {
		p := m.members.find(v)
		if p == nil || p == m.me {
			continue
		}
		heard, wait := max(p.heardAt, p.addedAt), m.t()/2+Mono(i)*m.t()/Mono(max(20, 3*len(m.voters)))
		if m.voter.slotPrepareAt > heard { // another is at it, or was: on a slow disk it takes its time
			wait = min(wait+m.t()/4, m.t()*9/10)
		}
		if m.members.silent(p) > wait && m.prop.settled <= heard {
			return true
		}
	}
	return false
}

// readMap has the register decided anew, without a change of its own.
func (m *Machine) readMap() {
	if (m.voter.slotMapInDoubt() || m.voter.slotMapAbandoned() || m.voterGone()) && m.prop.phase == slotIdle && len(m.prop.queue) == 0 && m.now >= m.prop.retryAt {
		m.prop.by = bus.NodeID{} // who holds the ballot may be what is the matter
		m.wantSlots(slotOp{to: m.me.row.Shard})
	}
}

func (m *Machine) wholeMap() *bus.SlotMap {
	return &bus.SlotMap{Ver: m.slots.ver, Spans: m.slots.spans()}
}

func (m *Machine) onSlotMap(p *peer, b *bus.SlotMap) {
	if b.Ask {
		if m.slots.ver > 0 {
			m.send(p.row.ID, m.wholeMap())
		}
		return
	}
	if b.Ver <= m.slots.ver {
		return
	}
	if b.Base != 0 && b.Base != m.slots.ver {
		m.send(p.row.ID, &bus.SlotMap{Ask: true})
		return
	}
	next := mapOf(b.Ver, b.Spans)
	if b.Base != 0 {
		next = m.slots
		next.ver = b.Ver
		next.apply(b.Spans)
	}
	m.prop.by = bus.NodeID{}
	if m.members.fullMesh { // else p may only be passing it on
		m.prop.by = p.row.ID
	}
	m.learnSlots(next)
	if !m.members.fullMesh {
		for _, q := range m.members.neighbors {
			if q != p {
				m.send(q.row.ID, b)
			}
		}
	}
}

// learnSlots takes a decided map.
func (m *Machine) learnSlots(next slotMap) {
	had, owned := m.slots.first(m.me.row.Shard)
	old := m.slots
	m.slots = next
	m.owners.stale, m.viewDirty = true, true
	m.event(EvSlotMap, bus.NodeID{}, 0, "now at version %d", next.ver)
	if m.handOn(&old) {
		m.slotsLost++
		m.saveSoon("slots") // started anew, it must not take them for its own
	} else if m.slotsDue == 0 {
		m.slotsDue = m.now + m.tickEvery()
	}
	m.marks.slotMapChanged()
	m.tickTold()
	if _, owns := m.slots.first(m.me.row.Shard); owned && !owns {
		m.drained(had)
	}
	m.firstSlots()
}

// firstSlots has this node ask for its shard's first record when the shard has none and owns slots, or is importing some.
func (m *Machine) firstSlots() {
	if m.ownsSlots(m.shard()) || m.marks.importing() {
		m.leader.needFirstRecord()
	}
}

// drained: my shard lost its last slot to others: this node becomes a replica of the shard that took had, the
// first of them (S29). Its own configuration allows that, as in Redis: a replica leaves an empty primary that stays, and
// one that would stay follows its primary when that goes (tickFollow).
func (m *Machine) drained(had slot.Slot) {
	if !m.cfg.ReplicaMigration || m.marks.importing() { // a replica would discard the keys imported so far
		return
	}
	if m.data.report.Unarchived {
		m.delayedDrain = &delayedDrain{m.shard(), had}
		return
	}
	if to, ok := m.slots.at(had); ok && to != m.me.row.Shard {
		if p := m.members.primaryOf(to); p != nil && p != m.me {
			m.event(EvRole, p.row.ID, 0, "this shard has no slots left; replicating %s", p.row.ID.Short())
			m.emptied = m.emptied || !m.isReplica()
			m.changed(func(r *bus.Row) { r.Shard, r.Primary = to, p.row.ID })
		}
	}
}

type delayedDrain struct {
	shard bus.ShardID
	had   slot.Slot
}

// tickDrained repeats a delayed call of drained, unless the node has slots or another shard by now.
func (m *Machine) tickDrained() {
	d := m.delayedDrain
	if m.delayedDrain = nil; d != nil && d.shard == m.shard() && !m.ownsSlots(d.shard) {
		m.drained(d.had)
	}
}
