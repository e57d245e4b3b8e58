package txn

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/store/slot"
)

// This file is a shard's side of two-phase commit; coordinator.go is the entry node's side. The participant locks a
// unit's slots, and stores its intent or, on the home, its decision. recovery.go completes the units whose coordinator
// is silent.

// The bounds of one shard. A request that would exceed one is answered Busy.
const (
	MaxHolds       = 4096 // granted and waiting
	MaxDecisions   = 16384
	MaxIntentBytes = 256 << 20 // a single intent may be larger
)

// Durability says what Shard.Commit waits for.
type Durability uint8

const (
	// Visible is what the reply to an ordinary command waits for.
	Visible Durability = iota
	// Durable means that the journal survives a failover, in async mode too.
	Durable
	// Synced is Durable, and also means that the AOF, if it is synced at all, has the journal on the disk.
	Synced
)

// Write is one atomic change to a shard.
type Write struct {
	ID ID
	// Calls run at NowMs, and are journaled in one unit with Record, which may be nil.
	Calls  []Call
	NowMs  int64
	Proto  int
	Record *Record
	// Env and LateReadBytes are those of an Intent.
	Env           *ScriptEnv
	LateReadBytes int64
	// Release ends the unit's hold in the same step.
	Release bool
	// Recovery marks a write that completes a prepared unit. CLIENT PAUSE does not delay it.
	Recovery bool
}

// Shard is a primary during one term, as its Participant sees it. Callbacks run on the participant's goroutine, after the call
// that took them has returned, and never after the term has ended.
type Shard interface {
	Now() time.Duration
	// Epoch is the basis of Response.Epoch. It grows whenever a slot may have changed its owner. Each term must start
	// at a value that other terms are unlikely to reach.
	Epoch() uint64
	// Serves reports whether the node owns s and has its lease.
	Serves(s slot.Slot) bool
	// Acquire checks that the shard can run the unit, makes other commands on the slots wait, and runs the reads. If
	// clients are already waiting for the slots, it does nothing and returns wait. The shard calls Participant.Resume
	// after they have run.
	Acquire(id ID, l *Lock) (r Response, wait bool)
	// Inherit makes other commands wait for the slots of an intent from an earlier term.
	Inherit(in *Intent)
	// Release ends the effect of Acquire or Inherit.
	Release(id ID)
	// Write performs w, or does nothing and returns false while writes are paused or the node has no lease.
	Write(w *Write) (results [][]byte, ok bool)
	// Commit calls done when the journal so far has reached d and the node has its lease.
	Commit(d Durability, done func())
	// Call sends r to the owner of r.Slot, and calls done once.
	Call(r *Request, done func(Response))
}

// hold is a granted Lock.
type hold struct {
	id       ID
	lock     *Lock
	epoch    uint64 // Shard.Epoch before the hold was granted
	nowMs    int64
	env      *ScriptEnv
	since    time.Duration
	deadline time.Duration // for the next request of the coordinator
	intent   *Intent       // nil until the hold is prepared
	receives bool          // Request.Receives of the intent
	asking   bool          // an Inquire is outstanding
}

type waiter struct {
	request  *Request
	reply    func(Response)
	deadline time.Duration
}

type decision struct {
	*Decision
	deadline time.Duration // for the coordinator's Forget
	applying bool
}

// savedResults are the replies of an intent that was applied without its coordinator, which may still ask for them.
type savedResults struct {
	id      ID
	slots   []slot.Slot
	results [][]byte
	expires time.Duration
}

// Participant runs one shard's part of all units during one term of its primary. It is not safe for concurrent use.
//
// A hold without an intent exists only in memory and may time out; a later Confirm, Prepare or Decide then fails. A
// hold with an intent never times out, because the home may have decided the unit. It ends when the coordinator, the
// home or an operator supplies the outcome.
type Participant struct {
	shard    Shard
	timeouts Timeouts
	off      Rule

	holds       map[ID]*hold
	locked      lockTable
	queue       []*waiter // in order of arrival
	awaited     lockTable // by queue
	aborts      uint64    // reported in this term
	regrant     bool      // a waiter may be able to proceed
	intentBytes int64
	decisions   map[ID]*decision
	saved       []savedResults // oldest first
	// unsynced has the units whose last step here has received a value that may not be on the disk yet. No other shard learns of
	// that step before it is, or a power failure could keep the value's removal and undo its arrival.
	unsynced map[ID]bool
}

// NewParticipant takes over the ledger of a new primary, which must not serve before it returns. off is 0 outside the simulator.
func NewParticipant(s Shard, inherited *Record, t Timeouts, off Rule) *Participant {
	p := &Participant{shard: s, timeouts: t, off: off, holds: map[ID]*hold{}, decisions: map[ID]*decision{}, unsynced: map[ID]bool{}}
	for _, in := range inherited.Intents {
		h := &hold{id: in.ID, lock: &Lock{Exclusive: true}, since: s.Now(), intent: in}
		if off != RuleInherit {
			h.lock.Slots = in.Slots
			s.Inherit(in)
		}
		p.holds[in.ID], p.intentBytes = h, p.intentBytes+in.size()
		p.locked.add(h.lock)
	}
	for _, d := range inherited.Decisions {
		p.decisions[d.ID] = &decision{Decision: d}
	}
	return p
}

// SetTimeouts changes the limits for later requests.
func (p *Participant) SetTimeouts(t Timeouts) { p.timeouts = t }

// Handle takes a request. It calls reply once, possibly before it returns, unless the term ends first.
func (p *Participant) Handle(r *Request, reply func(Response)) {
	defer p.grant()
	switch r.Kind {
	case Hold:
		p.enqueue(r, reply)
	case Confirm, Prepare, Decide:
		p.advance(r.Kind, r, reply)
	case Apply:
		p.apply(r, reply)
	case Release:
		p.abort(r.ID)
		reply(Response{Status: OK})
	case Forget:
		p.forget(append([]ID{r.ID}, r.Also...)...)
		reply(Response{Status: OK})
	case Inquire:
		p.answer(r, reply)
	default:
		reply(Response{Status: Failed, Err: "ERR unknown step of a cross-shard transaction"})
	}
}

// Resume retries the holds that Shard.Acquire has delayed.
func (p *Participant) Resume() {
	p.regrant = true
	p.grant()
}

// RefuseWaiting answers the holds that have not been granted. After the end of the term, it tells their coordinators that they
// may retry.
func (p *Participant) RefuseWaiting() { p.dequeue(func(*waiter) bool { return true }) }

func (p *Participant) enqueue(r *Request, reply func(Response)) {
	if len(p.holds)+len(p.queue) >= MaxHolds || p.holds[r.ID] != nil {
		reply(Response{Status: Busy})
		return
	}
	p.offer(&waiter{r, reply, p.shard.Now() + p.timeouts.queue()})
}

// offer grants a hold, or adds it to the end of the queue. It does not overtake a waiter that it conflicts with.
func (p *Participant) offer(w *waiter) {
	switch l := w.request.Lock; {
	case (p.off == RuleExclusion || !p.locked.conflicts(l) && !p.awaited.conflicts(l)) && p.acquire(w):
	case l.Order != InTurn:
		w.reply(Response{Status: Busy})
	default:
		p.awaited.add(l)
		p.queue = append(p.queue, w)
	}
}

// grant serves the queue.
func (p *Participant) grant() {
	for p.regrant {
		queue := p.queue
		p.queue, p.regrant = queue[:0], false
		for _, w := range queue {
			p.awaited.remove(w.request.Lock)
		}
		for _, w := range queue {
			p.offer(w)
		}
		clear(queue[len(p.queue):])
	}
}

// acquire reports whether w has left the queue.
func (p *Participant) acquire(w *waiter) bool {
	r := w.request
	epoch := p.shard.Epoch()
	granted, wait := p.shard.Acquire(r.ID, r.Lock)
	if wait {
		return false
	}
	if granted.Status == OK {
		p.holds[r.ID] = &hold{
			id: r.ID, lock: r.Lock, epoch: epoch, nowMs: granted.NowMs, env: granted.Env,
			since: p.shard.Now(), deadline: p.holdDeadline(r.Lock),
		}
		p.locked.add(r.Lock)
		granted.Epoch = p.shard.Epoch() + p.aborts
	}
	if granted.Status != OK || r.Then == 0 {
		w.reply(granted)
		return true
	}
	p.advance(r.Then, r, func(next Response) {
		granted.Status, granted.Results = next.Status, next.Results
		w.reply(granted)
	})
	return true
}

// holdDeadline returns the time by which the coordinator must send its next request.
func (p *Participant) holdDeadline(l *Lock) time.Duration {
	return p.shard.Now() + p.timeouts.Hold + min(l.Extension, p.timeouts.Finish)
}

// advance performs the step that follows a hold.
func (p *Participant) advance(step Kind, r *Request, reply func(Response)) {
	h := p.holds[r.ID]
	switch {
	case step == Confirm && p.off == RuleConfirm:
		p.abort(r.ID)
		reply(Response{Status: OK})
	case h == nil || h.intent != nil:
		reply(Response{Status: Retry})
	case p.lostSlot(h):
		p.release(h)
		reply(Response{Status: Retry})
	case step == Prepare && h.lock.Exclusive:
		p.prepare(h, r, reply)
	case step == Decide && h.lock.Exclusive:
		p.decide(h, r, reply)
	case step == Confirm:
		p.release(h)
		p.shard.Commit(Visible, func() { reply(Response{Status: OK}) })
	default:
		p.release(h)
		reply(Response{Status: Failed, Err: "ERR invalid step of a cross-shard transaction"})
	}
}

// lostSlot reports whether the shard no longer serves a held slot. A migration waits for holds, but an operator can also assign
// the slot to another shard without one.
func (p *Participant) lostSlot(h *hold) bool {
	return h.epoch != p.shard.Epoch() && slices.ContainsFunc(h.lock.Slots, func(s slot.Slot) bool { return !p.shard.Serves(s) })
}

func (p *Participant) prepare(h *hold, r *Request, reply func(Response)) {
	in := &Intent{
		ID: h.id, Home: r.Home, Slots: h.lock.Slots, NowMs: h.nowMs, Proto: h.lock.Proto, Calls: r.Calls,
		Env: h.env, LateReadBytes: h.lock.Limits.LateReadBytes,
	}
	size, ok := in.size(), false
	if p.intentBytes == 0 || p.intentBytes+size <= MaxIntentBytes {
		_, ok = p.shard.Write(&Write{ID: h.id, Record: &Record{Intents: []*Intent{in}}})
	}
	if !ok {
		p.release(h)
		reply(Response{Status: Busy})
		return
	}
	h.intent, h.deadline, p.intentBytes = in, p.holdDeadline(h.lock), p.intentBytes+size
	h.receives = r.Receives
	p.received(h)
	p.commit(RuleCommitIntent, h.id, func() { reply(Response{Status: OK}) })
}

// decide runs the home's commands, and journals the decision if other shards have intents. It releases the slots before
// the commit. A later request that needs these writes to be durable waits for its own commit, which covers the whole
// journal so far.
func (p *Participant) decide(h *hold, r *Request, reply func(Response)) {
	w := &Write{ID: h.id, Calls: r.Calls, NowMs: h.nowMs, Proto: h.lock.Proto, Env: h.env, LateReadBytes: h.lock.Limits.LateReadBytes, Release: true}
	if len(r.Others) > 0 {
		w.Record = &Record{Decisions: []*Decision{{ID: h.id, Home: r.Home, Others: r.Others}}}
	}
	var results [][]byte
	ok := w.Record == nil || len(p.decisions) < MaxDecisions
	if ok {
		results, ok = p.shard.Write(w)
	}
	if !ok {
		p.release(h)
		reply(Response{Status: Busy})
		return
	}
	p.drop(h)
	done := func() { reply(Response{Status: OK, Results: results}) }
	if w.Record == nil {
		p.shard.Commit(Visible, done)
		return
	}
	p.decisions[h.id] = &decision{Decision: w.Record.Decisions[0], deadline: p.shard.Now() + p.timeouts.Hold}
	h.receives = r.Receives
	p.received(h)
	p.commit(RuleCommitDecision, h.id, done)
}

// apply runs the intent for r.Slot, unless an earlier request has, and answers OK once the effects are committed. The
// home may then forget the decision, so a node without that intent answers OK only if it serves r.Slot. Around a slot
// move, the request can reach a shard whose intent is for other slots of the unit. That intent does not count.
func (p *Participant) apply(r *Request, reply func(Response)) {
	h := p.holds[r.ID]
	if h != nil && h.intent != nil && !slices.Contains(h.intent.Slots, r.Slot) {
		h = nil
	}
	if h != nil && (h.intent == nil || !p.run(h)) || h == nil && p.off != RuleOwnerApplies && !p.shard.Serves(r.Slot) {
		reply(Response{Status: Retry})
		return
	}
	done := Response{Status: OK}
	requested := func(s savedResults) bool { return s.id == r.ID && slices.Contains(s.slots, r.Slot) }
	if i := slices.IndexFunc(p.saved, requested); i >= 0 && !r.Recovery {
		done.Results = p.saved[i].results
		p.saved = slices.Delete(p.saved, i, i+1)
	}
	p.commit(RuleCommitApply, r.ID, func() { reply(done) })
}

// run runs the intent of a decided unit, and reports whether writes were possible.
func (p *Participant) run(h *hold) bool {
	in := h.intent
	results, ok := p.shard.Write(&Write{
		ID: h.id, Calls: in.Calls, NowMs: in.NowMs, Proto: in.Proto, Env: in.Env, LateReadBytes: in.LateReadBytes,
		Record: &Record{Ended: []ID{h.id}}, Release: true, Recovery: true,
	})
	if ok {
		p.drop(h)
		p.received(h)
		if len(p.saved) == MaxHolds {
			p.saved = slices.Delete(p.saved, 0, 1)
		}
		p.saved = append(p.saved, savedResults{h.id, in.Slots, results, p.shard.Now() + p.timeouts.Finish})
	}
	return ok
}

// abort ends a unit that will not be decided, and reports whether nothing of it remains. The end of an intent needs no commit: if
// a failover undoes it, the next primary asks the home.
func (p *Participant) abort(id ID) bool {
	p.dequeue(func(w *waiter) bool { return w.request.ID == id })
	switch h := p.holds[id]; {
	case h == nil:
	case h.intent == nil:
		p.release(h)
	default:
		if _, ok := p.shard.Write(&Write{ID: id, Record: &Record{Ended: []ID{id}, Aborted: true}, Release: true, Recovery: true}); !ok {
			h.deadline = 0
			return false
		}
		p.drop(h)
	}
	return true
}

func (p *Participant) dequeue(leaves func(*waiter) bool) {
	p.queue = slices.DeleteFunc(p.queue, func(w *waiter) bool {
		if !leaves(w) {
			return false
		}
		p.regrant = true
		p.awaited.remove(w.request.Lock)
		w.reply(Response{Status: Busy, Blocked: p.blocker(w)})
		return true
	})
}

// blocker returns a slot of w that one unit has held for all of w's wait, or nil if the queue was merely long.
func (p *Participant) blocker(w *waiter) []slot.Slot {
	l := w.request.Lock
	if i := p.locked.firstConflict(l); i >= 0 {
		for _, h := range p.holds {
			if h.since <= w.deadline-p.timeouts.queue() && slices.Contains(h.lock.Slots, l.Slots[i]) {
				return l.Slots[i : i+1]
			}
		}
	}
	return nil
}

func (p *Participant) release(h *hold) {
	p.shard.Release(h.id)
	p.drop(h)
}

// drop forgets a hold that the shard has released.
func (p *Participant) drop(h *hold) {
	delete(p.holds, h.id)
	p.locked.remove(h.lock)
	if h.intent != nil {
		p.intentBytes -= h.intent.size()
	}
	p.regrant = true
}

// received must follow each write of a unit's calls to the journal.
func (p *Participant) received(h *hold) {
	if h.receives {
		p.unsynced[h.id] = true
	}
}

// commit waits until the journal is durable, as rule requires for unit id.
func (p *Participant) commit(rule Rule, id ID, done func()) {
	switch {
	case p.off == rule:
		done()
	case p.unsynced[id]:
		p.shard.Commit(Synced, func() {
			delete(p.unsynced, id)
			done()
		})
	default:
		p.shard.Commit(Durable, done)
	}
}

// Uses reports whether a unit needs one of slots to stay on this shard.
func (p *Participant) Uses(slots *slot.Set) bool {
	for _, h := range p.holds {
		if slices.ContainsFunc(h.lock.Slots, slots.Has) && p.off != RuleKeepSlots {
			return true
		}
	}
	for _, d := range p.decisions {
		if slots.Has(d.Home) && p.off != RuleKeepHome {
			return true
		}
	}
	return false
}

// Counts returns the number of granted and of waiting holds.
func (p *Participant) Counts() (held, waiting int) { return len(p.holds), len(p.queue) }

// lockTable has the number of shared locks on each slot, or a negative number for exclusive ones.
type lockTable [slot.Count]int32

// exclusiveWeight outweighs any number of shared locks.
const exclusiveWeight = -2 * MaxHolds

func (l *Lock) weight() int32 {
	if l.Exclusive {
		return exclusiveWeight
	}
	return 1
}

func (t *lockTable) conflicts(l *Lock) bool { return t.firstConflict(l) >= 0 }

// firstConflict returns an index in l.Slots, or -1.
func (t *lockTable) firstConflict(l *Lock) int {
	return slices.IndexFunc(l.Slots, func(s slot.Slot) bool { return t[s] < 0 || t[s] > 0 && l.Exclusive })
}

func (t *lockTable) add(l *Lock) {
	for _, s := range l.Slots {
		t[s] += l.weight()
	}
}

func (t *lockTable) remove(l *Lock) {
	for _, s := range l.Slots {
		t[s] -= l.weight()
	}
}
