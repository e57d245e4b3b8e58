package core

import (
	"bytes"
	"fmt"
	"slices"
	"sort"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/round"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// The slot map is one Paxos register at the voters, without a leader. A proposer reads the highest accepted map from a quorum,
// applies its change, and has a quorum accept the result under its ballot. A chosen version is unique: any later ballot starts from it.
//
// After a successful round the proposer keeps its ballot, and skips the prepare phase until it meets a greater ballot. Resharding moves
// slots one at a time, and each would otherwise cost a second fsync at every voter. Under one ballot, version v+1 is proposed only
// after v is chosen, so maps are ordered by (ballot, version), and a voter never goes back in that order.
//
// A node with a change asks the last proposer for that ballot, because redis-cli --cluster fix assigns thousands of slots, each on a
// random node. One node at a time has the ballot: the holder transfers it only between two attempts, in reply to one request. A restart
// or a lost reply loses it. The node then prepares a greater ballot, as after any refusal.

// So a change costs one fsync at the voters, which run at the same time, and one round trip; what is
// queued meanwhile shares the next one. Redis answers SETSLOT without any fsync. Ours cannot: a voter
// that forgets in a power failure what it accepted lets two maps of one version be decided.

// olderMap orders what voters have accepted.
func olderMap(a, b *bus.SlotReg) bool {
	return a.Accepted.Less(b.Accepted) || a.Accepted == b.Accepted && a.Ver < b.Ver
}

// slotMap is one version of the assignment of slots to shards.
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

// slotOp is a pending request to assign or unassign slots.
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
	read      bool   // queued by readMap, and dropped when it is no longer needed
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
			if op.free && owned && !op.taken.Has(n) && !slices.Contains(op.abandoned, owner) && !applied {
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

// slotProposer is the Paxos proposer for the slot map. It queues this node's slot changes, proposes them in batches, and
// replies to the commands that asked for them. Machine owns it, and stores the maps that it gets chosen.
//
// At most one attempt runs at a time, and each pending change is in exactly one of ops, queue and told. Under one ballot, the
// proposer proposes version v+1 only after v is chosen.
type slotProposer struct {
	*env
	members   *membership  // read only
	live      *liveness    // read only
	chosen    *chosenState // read only
	voter     *voter       // read only, except for slotMapResolved
	lease     *leaseHolder // read only; slots leave the shard only under its lease
	departure *departure   // read only
	out       *output

	proposerState
}

// proposerState holds the running attempt and the queued changes. It is not saved.
type proposerState struct {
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
	told    []slotOp
	timer   round.Timer[Mono]
	begun   Mono // the start of the attempt
	settled Mono // when the last attempt that was decided had begun
	retryAt Mono
	// required is the version that this node must know before it serves; see requireMap.
	required uint64
}

const (
	maxSlotOps   = 1024
	slotOpWindow = 5 * Second
)

// clear drops all state but the round, so that this process never reuses a ballot.
func (sp *slotProposer) clear() { sp.proposerState = proposerState{round: sp.round} }

// newVersion returns the running attempt to the queue, because answers count only within one voter configuration (R11).
func (sp *slotProposer) newVersion() {
	sp.held = false
	if sp.phase != slotIdle {
		sp.queue = append(append([]slotOp(nil), sp.ops...), sp.queue...)
		sp.ops, sp.phase = nil, slotIdle
		sp.retryAt = sp.now
	}
}

// wantSlots queues a change of the map.
func (sp *slotProposer) wantSlots(op slotOp) {
	if len(sp.queue) >= maxSlotOps {
		sp.out.reply(op.tok, "ERR too many slot changes are in progress")
		return
	}
	window := max(slotOpWindow, 2*sp.t())
	op.until = sp.now + window
	if op.tok != 0 && !op.fence { // a fence is repeated until it succeeds, so it keeps the whole backoff
		sp.retryAt = min(sp.retryAt, sp.now+window/2) // a backoff from a slow period can outlast the command
	}
	sp.queue = append(sp.queue, op)
	sp.tick()
}

// expectSlots is wantSlots for a change that another node has probably made already.
func (sp *slotProposer) expectSlots(op slotOp) {
	if len(sp.told) >= maxSlotOps {
		sp.out.reply(op.tok, "ERR too many slot changes are in progress")
		return
	}
	op.after = sp.now + sp.retryEvery()
	sp.told = append(sp.told, op)
}

// due is when a waiting change may be tried again, or a question for the ballot is given up.
func (sp *slotProposer) due() Mono {
	if sp.phase == slotIdle && len(sp.queue) > 0 || sp.phase == slotAsking {
		return sp.retryAt
	}
	return Never
}

// tickTold answers what the news has brought, and proposes what it has not.
func (sp *slotProposer) tickTold() {
	if len(sp.told) == 0 {
		return
	}
	told := sp.told
	sp.told = nil
	for _, op := range told {
		switch {
		case op.done(&sp.chosen.slots):
			sp.out.reply(op.tok, "")
		case op.after <= sp.now:
			sp.wantSlots(op)
		default:
			sp.told = append(sp.told, op)
		}
	}
}

func (sp *slotProposer) tick() {
	if !sp.chosen.formed() {
		return
	}
	sp.tickTold()
	kept := sp.queue[:0]
	for _, op := range sp.queue {
		why := ""
		switch {
		case op.void:
		case op.until <= sp.now:
			why = "ERR the slot map could not be changed: no majority of the voters answered"
		case !op.counted.Empty() && sp.deposed():
			why = deposedErr
		}
		if why != "" {
			sp.out.reply(op.tok, why)
			op.tok, op.void = 0, true
		}
		if op.void && (!op.offered || op.counted.Empty()) {
			continue
		}
		if op.read && !sp.needsRead() { // all voters may read at once, and their retries would preempt real changes
			continue
		}
		kept = append(kept, op)
	}
	sp.queue = kept
	if sp.dormant() {
		return
	}
	switch {
	case sp.phase == slotIdle && len(sp.queue) > 0 && sp.now >= sp.retryAt:
		holder := sp.members.find(sp.by)
		switch {
		case sp.holdsBallot():
			sp.proposeNext()
		case holder != nil && holder.linked && !holder.marked():
			// In a transaction all is to be decided within T/5 (agent): on a busy machine there must be time left for two rounds.
			sp.phase, sp.retryAt, sp.tok = slotAsking, sp.now+clamp(sp.t()/50, 10*Millisecond, 100*Millisecond), sp.rng.next()
			sp.out.send(sp.by, &bus.SlotTurn{Ask: true, Tok: sp.tok})
		default:
			sp.prepareMap()
		}
	case sp.phase == slotAsking:
		if sp.now >= sp.retryAt {
			sp.prepareMap()
		}
	case sp.phase == slotAccepting && sp.deposed() && sp.gives():
		sp.slotRetry("this node has lost its lease") // in the queue they become void
	case sp.phase != slotIdle && sp.timer.Expired(sp.now, sp.t()):
		if sp.live.quorumResponsive() {
			sp.timer.TimedOut()
		}
		sp.slotRetry("a quorum of voters did not reply")
	case sp.phase != slotIdle && sp.timer.Resend(sp.now, sp.retryEvery(), sp.out.queued()):
		for i, v := range sp.chosen.voters {
			if sp.phase == slotPreparing && sp.promises[i] == nil {
				sp.out.send(v, &bus.SlotPrepare{Ballot: sp.ballot})
			} else if sp.phase == slotAccepting && !sp.accepted[i] {
				sp.out.send(v, &bus.SlotAccept{Ballot: sp.ballot, Ver: sp.next.ver, Spans: sp.next.spans()})
			}
		}
	}
}

// holdsBallot: this node may propose the version behind the newest without a prepare.
func (sp *slotProposer) holdsBallot() bool {
	return sp.held && sp.next.ver >= sp.chosen.slots.ver
}

// proposeNext has the queue decided under the ballot that is held.
func (sp *slotProposer) proposeNext() {
	sp.ops, sp.queue, sp.begun = sp.queue, nil, sp.now
	sp.proposeMap(sp.next)
}

// prepareMap begins an attempt under a ballot of its own. A ballot is never used in two lives: nobody remembers what was
// said under it.
func (sp *slotProposer) prepareMap() {
	sp.ops, sp.queue = sp.queue, nil
	sp.held, sp.by, sp.retryAt = false, bus.NodeID{}, sp.now
	sp.round = sp.nextRound(max(sp.round, sp.voter.slots.Promised.Round))
	sp.ballot = bus.Ballot{Round: sp.round, By: sp.self}
	sp.phase, sp.begun = slotPreparing, sp.now
	sp.timer.Begin(sp.now)
	sp.promises = make([]*bus.SlotPromise, len(sp.chosen.voters))
	sp.out.toVoters(&bus.SlotPrepare{Ballot: sp.ballot})
}

// onSlotTurn hands the ballot on, at once or after the attempt under way, or takes it.
func (sp *slotProposer) onSlotTurn(p *peer, b *bus.SlotTurn) {
	switch {
	case b.Ask && !sp.asker.IsZero() && sp.asker != p.row.ID: // somebody else is next
		sp.out.send(p.row.ID, &bus.SlotTurn{Tok: b.Tok})
	case b.Ask:
		sp.asker, sp.askerTok = p.row.ID, b.Tok
		if sp.phase < slotPreparing {
			sp.handBallot()
		}
	case sp.phase != slotAsking || b.Tok != sp.tok:
	case b.Ballot.Round == 0 || b.Ver != sp.chosen.slots.ver:
		sp.prepareMap()
	default:
		sp.phase, sp.held, sp.ballot, sp.next, sp.retryAt = slotIdle, true, b.Ballot, sp.chosen.slots, sp.now
		if len(sp.queue) > 0 {
			sp.proposeNext()
		}
	}
}

// handBallot answers who asked for the ballot.
// REQUIRES: nothing is proposed under it that is not decided.
func (sp *slotProposer) handBallot() {
	if sp.asker.IsZero() {
		return
	}
	turn := &bus.SlotTurn{Tok: sp.askerTok}
	if sp.holdsBallot() {
		turn.Ballot, turn.Ver = sp.ballot, sp.next.ver
		sp.held, sp.by = false, sp.asker
	}
	sp.out.send(sp.asker, turn)
	sp.asker = bus.NodeID{}
}

func (sp *slotProposer) slotRetry(why string) {
	sp.out.refuse("slot-map", fmt.Sprintf("round %d: %s", sp.ballot.Round, why))
	sp.queue = append(append([]slotOp(nil), sp.ops...), sp.queue...)
	sp.ops, sp.phase, sp.held, sp.by = nil, slotIdle, false, bus.NodeID{}
	sp.handBallot()
	unit, limit := 4*Millisecond, 2*sp.retryEvery()
	if took := sp.now - sp.begun; took < sp.timer.Timeout(sp.t()) { // the pause must outlast a rival's attempt
		unit, limit = max(unit, took), max(limit, min(16*took, sp.timer.Timeout(2*sp.t())))
	}
	sp.retryAt = sp.now + sp.rng.upTo(sp.timer.Lost(unit, limit))
}

// gives: this attempt gives slots away that had no keys here.
func (sp *slotProposer) gives() bool {
	for i := range sp.ops {
		if op := &sp.ops[i]; !op.void && !op.counted.Empty() {
			return true
		}
	}
	return false
}

func (sp *slotProposer) onSlotPromise(p *peer, b *bus.SlotPromise) {
	i := sp.chosen.voterIndex(p.row.ID)
	if sp.phase != slotPreparing || i < 0 || b.Ballot != sp.ballot {
		return
	}
	if !b.OK {
		sp.round = max(sp.round, b.Reg.Promised.Round)
		sp.slotRetry("superseded by a higher ballot")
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
	if !sp.chosen.isQuorum(func(i int) bool { return sp.promises[i] != nil }) {
		return
	}
	sp.proposeMap(mapOf(base.Reg.Ver, base.Reg.Spans))
}

// proposeMap has the voters accept what the operations make of a decided map.
func (sp *slotProposer) proposeMap(before slotMap) {
	sp.next = before
	for k := range sp.ops {
		if op := &sp.ops[k]; !op.counted.Empty() && sp.deposed() { // since the prepare
			sp.out.reply(op.tok, deposedErr)
			op.tok, op.void = 0, true
		}
		sp.ops[k].run(&sp.next)
		sp.ops[k].offered = true
	}
	if len(sp.next.diff(&before)) > 0 || slices.ContainsFunc(sp.ops, func(op slotOp) bool { return op.fence }) {
		sp.next.ver++
	}
	sp.phase = slotAccepting
	sp.timer.Begin(sp.now)
	sp.accepted = make([]bool, len(sp.chosen.voters))
	sp.out.toVoters(&bus.SlotAccept{Ballot: sp.ballot, Ver: sp.next.ver, Spans: sp.next.spans()})
}

// onSlotAccepted counts an acceptance. Once a quorum has accepted, it returns the chosen map and the changes in it. The caller
// must then store the map and call complete.
func (sp *slotProposer) onSlotAccepted(p *peer, b *bus.SlotAccepted) (chosen *slotMap, ops []slotOp) {
	if b.Ballot.By == p.row.ID && p != sp.me && b.Ballot != sp.ballot { // not an answer: p tells that it was decided
		if b.Ballot == sp.voter.slots.Accepted {
			sp.settled = max(sp.settled, sp.voter.slotsAt)
		}
		return nil, nil
	}
	i := sp.chosen.voterIndex(p.row.ID)
	if sp.phase != slotAccepting || i < 0 || b.Ballot != sp.ballot || b.Ver != sp.next.ver {
		return nil, nil
	}
	if !b.OK {
		sp.slotRetry("superseded by a higher ballot")
		return nil, nil
	}
	sp.accepted[i] = true
	if !sp.chosen.isQuorum(func(i int) bool { return sp.accepted[i] }) {
		return nil, nil
	}
	ops = sp.ops
	sp.settled = sp.begun
	sp.ops, sp.phase, sp.held = nil, slotIdle, true
	sp.timer.Decided()
	sp.voter.slotMapResolved()
	// Under a borrowed ballot, this notice would look like an acceptance by this node's voter.
	if sp.next.ver == sp.chosen.slots.ver && sp.ballot.By == sp.self {
		for _, v := range sp.chosen.voters { // there is no news to tell, but nobody else need look for any
			if v != sp.self {
				sp.out.send(v, &bus.SlotAccepted{Ballot: sp.ballot, Ver: sp.next.ver, OK: true})
			}
		}
	}
	return &sp.next, ops
}

// complete replies to the changes of a chosen map, and starts the next attempt.
func (sp *slotProposer) complete(ops []slotOp) {
	for _, op := range ops {
		sp.out.reply(op.tok, op.err)
	}
	sp.handBallot()
	sp.tick()
}

// voterGone: another voter is not heard, and may have accepted a map that nobody else has: with a primary that is cut
// off and gives slots away it is so. It would be found when that voter is back, and slots would go with what the successor was told in
// them. Once a map has been decided without it, under a greater ballot, its own is dead. No successor serves before T.
//
// One voter does it for all, and tells them: each attempt costs every voter two fsyncs, at the time when it is about to be asked
// for its vote. The others take their turn if they do not hear of it.
func (sp *slotProposer) voterGone() bool {
	i := sp.chosen.voterIndex(sp.self)
	if i < 0 {
		return false
	}
	for _, v := range sp.chosen.voters {
		p := sp.members.find(v)
		if p == nil || p == sp.me {
			continue
		}
		heard, wait := max(p.heardAt, p.addedAt), sp.t()/2+Mono(i)*sp.t()/Mono(max(20, 3*len(sp.chosen.voters)))
		if sp.voter.slotPrepareAt > heard { // another is at it, or was: on a slow disk it takes its time
			wait = min(wait+sp.t()/4, sp.t()*9/10)
		}
		if sp.live.silent(p) > wait && sp.settled <= heard {
			return true
		}
	}
	return false
}

// needsRead reports whether a voter may have accepted a map whose outcome this node has to establish.
func (sp *slotProposer) needsRead() bool {
	return sp.voter.slotMapInDoubt() || sp.voter.slotMapAbandoned() || sp.voterGone()
}

// readMap has the register decided anew, without a change of its own.
func (sp *slotProposer) readMap() {
	if sp.needsRead() && sp.phase == slotIdle && len(sp.queue) == 0 && sp.now >= sp.retryAt {
		sp.by = bus.NodeID{} // who holds the ballot may be what is the matter
		sp.wantSlots(slotOp{to: sp.me.row.Shard, read: true})
	}
}

// mapAnnounced records that p has sent a newer map, and so may hold its ballot.
func (sp *slotProposer) mapAnnounced(p *peer) {
	if limit := 2 * sp.t(); sp.retryAt > sp.now+limit { // the voters answer again, so a backoff from a slow period ends
		sp.retryAt = sp.now + sp.rng.upTo(limit)
	}
	sp.by = bus.NodeID{}
	if sp.members.fullMesh() { // else p may only be passing it on
		sp.by = p.row.ID
	}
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
	for _, p := range m.live.neighbors {
		m.send(p.row.ID, b)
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
	m.prop.mapAnnounced(p)
	m.learnSlots(next)
	if !m.members.fullMesh() {
		for _, q := range m.live.neighbors {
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
	if old.of(m.shard()) != next.of(m.shard()) {
		m.data.move.begin(m.now)
	}
	m.owners.stale, m.viewDirty = true, true
	m.event(EvSlotMap, bus.NodeID{}, 0, "now at version %d", next.ver)
	lost, sources := m.redirects.handOn(&old)
	m.pingAll(m.redirects.tick())
	for _, p := range sources {
		m.send(p.row.ID, &bus.Ping{Reply: true, Stat: m.stat()})
	}
	if lost {
		m.slotsLost++
		m.saveSoon("slots") // started anew, it must not take them for its own
	} else if m.slotsDue == 0 {
		m.slotsDue = m.now + m.tickEvery()
	}
	m.marks.slotMapChanged()
	m.prop.tickTold()
	if _, owns := m.slots.first(m.me.row.Shard); owned && !owns {
		m.drained(had)
	}
	m.firstSlots()
}

// firstSlots has this node ask for its shard's first record when the shard has none and owns slots, or is importing some.
func (m *Machine) firstSlots() {
	if m.ownsSlots(m.shard()) || m.marks.importing() {
		m.candidate.needFirstRecord()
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

// delayedDrain postpones the move of an emptied shard to another primary until its writes are archived.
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
