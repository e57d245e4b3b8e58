package core

import (
	"fmt"
	"slices"
	"sort"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/round"
)

// A cluster built with MEET gets its first voters from the founder: the owner of slot 0, or the next owner in slot order while that
// one is missing. The founder waits until every slot is owned, no two owners share an epoch, and all owners are reachable and have had
// its node table for a while. It then asks each owner for its lock, and proposes {voters, records, slot map}. An owner that finds its
// own claims in the proposal locks itself to it: it saves the proposal, freezes its claims and acknowledges. When every owner has, the
// founder installs version 1, and saves it before it tells the others. One refusal ends the attempt.
//
// A founder may stop at any moment, and another one then continues. Two different first sets are never installed:
//
//   - Every attempt has its own ballot. An owner that answers a founder durably promises to ignore lower ballots.
//   - A set is installed when all asked owners, a majority, are locked to it. Two majorities share an owner. The next founder either
//     learns the lock from it, or has its promise from before the lock, which it then never takes.
//   - The next founder proposes the lock with the greatest ballot unchanged (a kept proposal). It makes a new proposal only when none
//     can have been installed: no owner is locked, or the last proposal was new and one of its peers has not accepted it. The author
//     of that proposal had ruled out all earlier ones.
//   - An owner may therefore drop its lock for a new proposal, or when the author cancels it. A kept proposal may have been installed,
//     so it cannot be cancelled, and an owner obeys it even if its claims have changed.
//
// The announcement of an installed set names the proposal. An owner that is locked to it installs it too, because no other node may have
// the records and the map. If no majority is left, only CLUSTER FORGET of the founder releases the lock.
//
// An owner that died before there were voters would never be failed over. So a minority of owners may be missing, when a
// majority of the owners calls them failed and they have been silent long enough to have stopped serving by themselves
// (claimLease): they need not lock. They are voters and primaries of their shards all the same; elections do the rest. One that
// is not dead but cut off or stopped may have heard from a majority until it founded the set, so for T nobody is elected in a
// shard that has had no lease.

const maxVoters = 7

// former chooses the first voter configuration. It is the proposer on the founder, and an acceptor on each node that the founder
// asks. Machine owns it, installs the proposal that all of those nodes have accepted, and sends the pings that it asks for.
//
// A promise or a lock is saved before its acknowledgement leaves. The former makes at most one attempt at a time, and neither
// proposes nor accepts once the cluster has voters.
type former struct {
	*env
	members *membership  // read only
	live    *liveness    // read only
	chosen  *chosenState // read only
	owners  *slotOwners
	data    *localData // read only
	out     *output

	formerState
}

// formerState is volatile, except for lock and promised.
type formerState struct {
	lock     *bus.Form  // accepted proposal, durable
	promised bus.Ballot // no lesser one is listened to, durable
	lockAt   Mono       // when it was accepted, in this life; 0 for one that may have been installed before
	askedAt  Mono       // when its founder was last asked whether it still goes on
	mine     *attempt   // my own proposal, volatile
	hash     uint64     // table hash the agreement is about
	since    Mono       // since when all agree, 0 = they do not
	ballot   uint64     // greatest round that I have used or met
	founds   bool       // I am the founder
	timer    round.Timer[Mono]
	request  voterRequest
	permit   permit
}

// attempt is one round of the founder. It collects the owners' locks, and then sends a proposal.
type attempt struct {
	ask   *bus.Form // nil when all have answered
	form  *bus.Form
	acks  []bool      // of form.Peers
	locks []*bus.Form // what they were locked to when they were asked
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
		if slices.Contains(last.Peers, id) && (locks[i] == nil || ballotOf(locks[i]) != ballotOf(last)) {
			return nil
		}
	}
	return last
}

// tellsOfLock: body says that what I am locked to has been installed. So it belongs to my cluster, whatever id that has taken meanwhile.
func (f *former) tellsOfLock(body bus.Body) bool {
	l := f.lock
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

// formRefusal says why no voter set forms yet, "" when it may. meeting is true while a CLUSTER MEET is in progress.
func (f *former) formRefusal(meeting bool) string {
	if f.founder() != f.me {
		return "not the owner of slot 0"
	}
	for s, o := range f.owners.table {
		if int(o) >= len(f.members.nodes) {
			return fmt.Sprintf("slot %d has no owner", s)
		}
	}
	owners, here := f.owners.claimants(), 0
	epochs := map[uint64]bool{} // membership only
	for _, p := range owners {
		id := p.row.ID.Short()
		if !f.missing(p) {
			here++
		}
		switch {
		case len(owners) > 1 && epochs[claimEpoch(p)]:
			return fmt.Sprintf("epoch %d is claimed twice", p.row.Epoch)
		case p == f.me, f.missing(p):
		case p.heardAt == 0 || p.marked() || f.live.silent(p) > f.t()/2+f.pingEvery():
			return id + " has not responded"
		case p.table != f.members.hash:
			return id + " has a different node table"
		case p.ver > 0:
			return id + " is in a formed cluster"
		}
		epochs[claimEpoch(p)] = true
	}
	if here < len(owners)/2+1 {
		return fmt.Sprintf("%d of %d slot owners are reachable", here, len(owners))
	}
	if meeting {
		return "a CLUSTER MEET is in progress"
	}
	return ""
}

// founder is the owner of the first slot that has one which is not missing.
func (f *former) founder() *peer {
	f.owners.refresh()
	for _, o := range f.owners.table {
		if int(o) < len(f.members.nodes) && !f.missing(f.members.nodes[o]) {
			return f.members.nodes[o]
		}
	}
	return nil
}

// missing: p is failed and has been silent for so long that it no longer serves. A seeded cluster has no data yet, and waits for p.
func (f *former) missing(p *peer) bool {
	return p != f.me && !f.awaitsFounding() && p.failed() && f.live.silent(p) > f.t()+f.t()/2
}

// tick starts or continues an attempt, and returns the slot owners that are due for a ping.
// REQUIRES: the cluster has no voters.
func (f *former) tick(meeting bool) (ping []*peer) {
	if founds := f.founder() == f.me; founds != f.founds {
		f.founds, f.out.peersDirt = founds, true
	}
	if f.lock != nil && f.now-f.askedAt >= f.t() { // its founder may have given it up without my hearing so
		f.askedAt = f.now
		f.out.send(f.lock.Founder, &bus.FormAck{Founder: f.lock.Founder, Ballot: f.lock.Ballot})
	}
	if f.mine != nil {
		f.tickAttempt()
		return nil
	}
	if !f.cfg.AutoVoters && f.request.want == nil && f.lock == nil || len(f.me.row.Slots) == 0 || !f.mayFound() {
		return nil
	}
	if f.request.want != nil && f.now > f.request.until {
		f.request.answer(f.out, "ERR no voter set: "+f.formRefusal(meeting))
		return nil
	}
	if why := f.formRefusal(meeting); why != "" {
		f.since = 0
		return f.hastenForm()
	}
	if f.since == 0 || f.hash != f.members.hash {
		f.since, f.hash = f.now, f.members.hash
	}
	if f.request.want == nil && f.now-f.since < clamp(f.t()/20, 50*Millisecond, 250*Millisecond) {
		return nil
	}
	f.propose()
	return nil
}

// hastenForm returns the owners whose tables are not known to be the founder's: until there are voters a dead primary's replica
// waits longer, and the next pings may be a second away.
func (f *former) hastenForm() (ping []*peer) {
	if !f.founds {
		return nil
	}
	for _, p := range f.owners.claimants() {
		if p != f.me && p.linked && p.table != f.members.hash && f.now-p.sentAt >= f.retryEvery() {
			ping = append(ping, p)
		}
	}
	return ping
}

// propose begins an attempt.
func (f *former) propose() {
	f.ballot = f.nextRound(max(f.ballot, f.promised.Round))
	b := f.compose()
	n := len(b.Peers)
	f.mine = &attempt{ask: &bus.Form{Step: bus.FormAsk, Founder: f.self, Ballot: b.Ballot}, form: b,
		acks: make([]bool, n), locks: make([]*bus.Form, n)}
	f.timer.Begin(f.now)
	f.tellAttempt()
}

// compose makes a proposal anew, of what the owners claim.
func (f *former) compose() *bus.Form {
	owners := f.owners.claimants()
	b := &bus.Form{Step: bus.FormPropose, Founder: f.self, Ballot: f.ballot, Set: f.request.want}
	b.Made, b.Cluster = ballotOf(b), f.cluster
	if b.Set == nil && !f.cfg.AutoVoters {
		b.Set = f.lock.Set // whom an operator named at its founder
	}
	if b.Set == nil {
		n := min(len(owners), maxVoters)
		if n%2 == 0 {
			n-- // an even set needs as many answers as the next odd one
		}
		sort.SliceStable(owners, func(i, j int) bool {
			if a, b := f.missing(owners[i]), f.missing(owners[j]); a != b {
				return b
			}
			return owners[i].row.ID.Less(owners[j].row.ID)
		})
		for _, p := range owners[:n] {
			b.Set = append(b.Set, p.row.ID)
		}
		sortIDs(b.Set)
	}
	b.Slots = bus.SlotReg{Promised: bus.Ballot{Round: 1, By: f.self}, Accepted: bus.Ballot{Round: 1, By: f.self}, Ver: 1}
	f.owners.refresh()
	for _, p := range owners {
		k, _ := f.members.index(p.row.ID)
		var pairs []uint16
		for s := 0; s < len(f.owners.table); s++ {
			if int(f.owners.table[s]) != k {
				continue
			}
			first := s
			for s+1 < len(f.owners.table) && int(f.owners.table[s+1]) == k {
				s++
			}
			pairs = append(pairs, uint16(first), uint16(s))
		}
		b.Slots.Spans = append(b.Slots.Spans, bus.SlotSpan{Shard: p.row.Shard, Slots: pairs})
		who := bus.NewMember(p.row.ID, p.row.Inc)
		epoch := claimEpoch(p)
		b.Regs = append(b.Regs, bus.Register{Shard: p.row.Shard, Promised: epoch,
			Rec: bus.Rec{Shard: p.row.Shard, Epoch: epoch, Primary: who, ISR: f.firstSet(p, who), VoterVer: 1}})
		if !f.missing(p) {
			b.Peers = append(b.Peers, p.row.ID)
		}
	}
	for _, id := range b.Set {
		if q := f.members.find(id); !slices.Contains(b.Peers, id) && (q == nil || !f.missing(q)) {
			b.Peers = append(b.Peers, id)
		}
	}
	b.Peers = append(b.Peers, f.rules.seedsToAsk(f.permit.seeds)...)
	sortIDs(b.Peers)
	b.Peers = slices.Compact(b.Peers)
	return b
}

// firstSet is a shard's first in-sync set: its primary, and the replicas that say they hold the
// primary's history whole: connected with it, or, when it is gone, with all that it was last
// heard to have. (Those the founder has not heard of yet are added by the primary. In strict mode it adds them all: until now clients
// were told what no replica had yet.)
func (f *former) firstSet(p *peer, who bus.Member) []bus.Member {
	primary, gone := &p.stat, f.missing(p)
	if p == f.me {
		mine := f.data.stat()
		primary = &mine
	}
	set := []bus.Member{who}
	if f.cfg.Strict && !gone {
		return set
	}
	for _, q := range f.members.nodes {
		s := &q.stat
		if q == f.me || q.row.Primary != p.row.ID || q.row.Shard != p.row.Shard || q.statAt == 0 || s.Shard != p.row.Shard ||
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

func (f *former) tickAttempt() {
	if f.timer.Expired(f.now, f.t()) {
		if !slices.ContainsFunc(f.mine.form.Peers, func(id bus.NodeID) bool { return !f.live.responsive(id) }) {
			f.timer.TimedOut()
		}
		f.abandon("not every slot owner answered")
		return
	}
	if f.timer.Resend(f.now, f.retryEvery(), f.out.queued()) {
		f.tellAttempt()
	}
}

// tellAttempt tells those who have not answered.
func (f *former) tellAttempt() {
	a := f.mine
	for i, id := range a.form.Peers {
		if !a.acks[i] {
			f.out.send(id, a.says())
		}
	}
}

func (f *former) abandon(why string) {
	a := f.mine
	f.mine, f.since = nil, 0
	f.out.refuse("formation", why)
	if a.ask != nil {
		return // nobody is locked to it
	}
	for _, id := range a.form.Peers {
		f.out.send(id, &bus.Form{Step: bus.FormAbort, Founder: f.self, Ballot: a.form.Ballot})
	}
}

// mayLock decides whether I can agree to a proposal that was made anew.
func (f *former) mayLock(b *bus.Form) string {
	mine, _ := bus.SetOf(f.me.row.Slots)
	for _, sp := range b.Slots.Spans {
		set, ok := bus.SetOf(sp.Slots)
		if !ok {
			return "malformed slots"
		}
		if sp.Shard == f.me.row.Shard && f.me.row.Primary.IsZero() {
			if set != mine {
				return "the proposal assigns different slots to this node"
			}
			mine = set
			for _, r := range b.Regs {
				if r.Shard == sp.Shard && (r.Rec.Primary != f.member() || r.Rec.Epoch != claimEpoch(f.me)) {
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

func (f *former) onForm(p *peer, b *bus.Form) {
	if b.Founder != p.row.ID {
		return // a founder speaks for itself
	}
	if b.Step == bus.FormAbort {
		if f.lock != nil && f.lock.Founder == b.Founder && f.lock.Ballot <= b.Ballot && !kept(f.lock) {
			f.lock = nil
			f.out.save("form")
		}
		return
	}
	ack := &bus.FormAck{Founder: b.Founder, Ballot: b.Ballot, Step: b.Step}
	switch {
	case f.chosen.formed():
		ack.Refuse = "a voter set exists"
	case ballotOf(b).Less(f.promised):
		ack.Refuse, ack.Promised = "already promised to "+f.promised.By.Short(), f.promised.Round
	case b.Step == bus.FormAsk:
		f.listen(b)
		ack.Lock = f.lock
	default:
		f.listen(b)
		ack.Refuse = f.lockTo(b)
	}
	f.out.send(p.row.ID, ack)
}

// listen promises to listen to no ballot below b's.
func (f *former) listen(b *bus.Form) {
	if f.promised != ballotOf(b) {
		f.promised = ballotOf(b)
		f.out.save("ask")
	}
}

// lockTo locks me to a proposal, or says why not.
func (f *former) lockTo(b *bus.Form) (why string) {
	if f.lock != nil && ballotOf(f.lock) == ballotOf(b) {
		return "" // a repeat
	}
	f.lock, f.lockAt, f.askedAt = b, f.now, f.now
	if kept(b) {
		f.lockAt = 0
	} else if why = f.mayLock(b); why != "" {
		f.lock = nil // what was before is over as well
	}
	f.out.save("form")
	return why
}

// onFormAck counts an answer. It returns the proposal once all of its peers have accepted it, and the caller must install it.
func (f *former) onFormAck(p *peer, b *bus.FormAck) (accepted *bus.Form) {
	a := f.mine
	if b.Founder != f.self || f.chosen.formed() {
		return nil
	}
	f.ballot = max(f.ballot, b.Promised)
	if a == nil || b.Ballot != a.form.Ballot {
		// An attempt that was given up, or ended with an earlier life of mine: I shall not complete it, and
		// whoever missed its end must not stay locked to it.
		if b.Step == bus.FormPropose && b.Refuse == "" {
			f.out.send(p.row.ID, &bus.Form{Step: bus.FormAbort, Founder: f.self, Ballot: b.Ballot})
		}
		return nil
	}
	i := slices.Index(a.form.Peers, p.row.ID)
	if i < 0 || b.Step != a.says().Step {
		return nil // a late answer
	}
	if b.Refuse != "" {
		f.abandon(p.row.ID.Short() + ": " + b.Refuse)
		return nil
	}
	a.acks[i] = true
	if a.ask != nil {
		a.locks[i] = b.Lock
	}
	if slices.Contains(a.acks, false) {
		return nil
	}
	if a.ask != nil {
		f.proposeAsked()
		return nil
	}
	return a.form
}

// proposeAsked goes on when all have said what they are locked to.
func (f *former) proposeAsked() {
	a := f.mine
	what := "proposing"
	if old := f.rules.proposalToKeep(a.form.Peers, a.locks); old != nil {
		again := *old
		again.Founder, again.Ballot, again.Peers = a.form.Founder, a.form.Ballot, a.form.Peers
		a.form = &again
		what = "completing the proposal of " + old.Founder.Short() + ":"
	}
	a.ask, a.acks = nil, make([]bool, len(a.acks))
	f.out.event(EvFormation, f.self, 0, "%s the first voter set (%d voters) to %d slot owners", what, len(a.form.Set), len(a.form.Peers))
	f.tellAttempt()
}

// votersChanged ends the formation, because a voter configuration is active.
func (f *former) votersChanged() {
	f.lock, f.mine, f.promised = nil, nil, bus.Ballot{}
	f.out.save("form")
	f.out.save("ask")
}

// takeRequest removes and returns the operator's request.
func (f *former) takeRequest() (r voterRequest) {
	r, f.request = f.request, voterRequest{}
	return r
}

// nodeRemoved releases the lock if id is its founder. By forgetting a node, the operator declares that it will not return.
func (f *former) nodeRemoved(id bus.NodeID) {
	if f.lock != nil && f.lock.Founder == id {
		f.lock = nil
		f.out.save("form")
	}
}

// restore loads a promise or a lock from the state file.
func (f *former) restore(b *bus.Form) {
	if f.promised.Less(ballotOf(b)) {
		f.promised = ballotOf(b)
	}
	if b.Step == bus.FormPropose {
		f.lock = b
	}
}

// dropAttempt forgets this node's attempt without telling its peers.
func (f *former) dropAttempt() { f.mine = nil }

func (f *former) clear() { f.formerState = formerState{} }

func sortIDs(ids []bus.NodeID) {
	sort.Slice(ids, func(i, j int) bool { return ids[i].Less(ids[j]) })
}
