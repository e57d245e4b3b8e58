package crossshard

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/endpoint/txn/plan"
	"github.com/sextantdb/sextant/cluster/membership/refusal"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// leasePoll is the interval at which a commit checks for the return of a lease, which has no signal.
const leasePoll = 5 * time.Millisecond

// handoverWait bounds the wait for commits in AwaitCommits.
const handoverWait = 250 * time.Millisecond

// smallReply is the size up to which a reply is built regardless of the limits.
const smallReply = 256

// errOpenSlot is the reason for a Retry that only an operator may be able to end.
const errOpenSlot = "CLUSTERDOWN Slot %d is still being migrated key by key. Finish or cancel the move."

// term connects a txn.Participant to the node for one term as primary, and implements txn.Shard.
//
// A participant cannot write after a role change: SetTerm cancels ctx with all stripes locked, and Write checks ctx
// with at least one stripe locked.
type term struct {
	// Immutable.
	s      *Service
	number uint64
	epoch  uint64
	ctx    context.Context // cancelled with all stripes held, so it is stable under any stripe
	end    context.CancelFunc

	status atomic.Pointer[Status]

	mu          sync.Mutex // guards the fields below
	participant *txn.Participant
	warmer      store.Warmer
	exec        *dispatch.Executor
	holds       map[txn.ID]*dispatch.Hold
	homes       map[txn.ID]*dispatch.Hold           // of decisions
	watches     map[txn.ID][]watch                  // of the Hold requests that have not been answered
	commits     map[chan struct{}]struct{}          // each is closed when its wait has ended
	requests    map[*txn.Request]func(txn.Response) // that have not been answered
	unshipped   bool                                // the journal has a write that no commit will send to the replicas
	slow        bool                                // see hasSlowLocked
	deferred    []func()                            // callbacks to run before mu is released
}

// watch is a key that the session of a request watches. Its stripe guards *Watch, which is zeroed when the session ends.
type watch struct {
	*store.Watch
	slot slot.Slot
}

// SetTerm starts or ends a term when shard.State.Term changes; number is 0 on a replica. Before it returns, a new
// primary has locked the slots of the intents in its ledger, so clients cannot see a partly applied unit. REQUIRES: all
// stripes are held.
func (s *Service) SetTerm(number uint64) {
	old := s.term.Load()
	if old != nil && old.number == number {
		return
	}
	if old != nil {
		old.end()
		s.disp.ReleaseAll()
	}
	if number == 0 {
		s.term.Store(nil)
		return
	}
	t := &term{s: s, number: number, exec: s.disp.NewExecutor(), commits: map[chan struct{}]struct{}{}}
	t.holds, t.homes, t.watches = map[txn.ID]*dispatch.Hold{}, map[txn.ID]*dispatch.Hold{}, map[txn.ID][]watch{}
	t.ctx, t.end = context.WithCancel(s.lifetime)
	t.requests = map[*txn.Request]func(txn.Response){}
	t.epoch = rand.Uint64()
	t.status.Store(new(Status))
	inherited := s.ledgerSnapshot()
	t.holdHomes(inherited)
	t.slow = len(inherited.Intents) > 0
	t.participant = txn.NewParticipant(t, inherited, s.timeouts(), 0)
	context.AfterFunc(t.ctx, t.abandon)
	s.term.Store(t)
	s.needTicks()
}

// do runs f and the callbacks that it causes, unless t is nil or has ended.
func (t *term) do(f func(*txn.Participant)) bool {
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() != nil {
		return false
	}
	f(t.participant)
	t.flushLocked()
	return true
}

// flushLocked runs the deferred callbacks and sends the journal.
func (t *term) flushLocked() {
	for i := 0; i < len(t.deferred); i++ {
		t.deferred[i]()
	}
	clear(t.deferred)
	t.deferred = t.deferred[:0]
	if t.unshipped {
		t.unshipped = false
		t.exec.Ship()
	}
}

// tick reports whether the participant needs further ticks.
func (t *term) tick(timeouts txn.Timeouts) (busy bool) {
	t.do(func(p *txn.Participant) {
		p.SetTimeouts(timeouts)
		p.Tick()
		if held, waiting := p.Counts(); held+waiting > 0 || t.status.Load().Held+t.status.Load().Waiting > 0 {
			t.status.Store(&Status{Held: held, Waiting: waiting, Prepared: p.Prepared()})
		}
		busy = p.Busy()
	})
	return busy
}

// handle gives a request to the participant, and calls reply once. reply must not block.
func (s *Service) handle(r *txn.Request, watches []watch, reply func(txn.Response)) {
	t, slow := s.term.Load(), s.mayBeSlow(r)
	taken := t.do(func(*txn.Participant) {
		t.slow = t.hasSlowLocked() || slow
		t.handleLocked(r, watches, reply)
	})
	if !taken {
		reply(txn.Response{Status: txn.Retry})
	}
}

func (t *term) handleLocked(r *txn.Request, watches []watch, reply func(txn.Response)) {
	t.participant.SetTimeouts(t.s.timeouts()) // those of the last tick may be idleTick old
	t.requests[r] = reply
	if len(watches) > 0 {
		t.watches[r.ID] = watches
	}
	t.participant.Handle(r, func(got txn.Response) {
		delete(t.watches, r.ID)
		delete(t.requests, r)
		reply(got)
	})
	t.s.needTicks()
}

// abandon answers the open requests after the term has ended.
func (t *term) abandon() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.participant.RefuseWaiting()
	for _, reply := range t.requests {
		reply(txn.Response{Status: txn.Lost})
	}
	clear(t.requests)
}

func (t *term) Now() time.Duration { return t.s.now() }

func (t *term) Epoch() uint64 { return t.epoch + t.exec.RoutesVersion() }

func (t *term) Serves(s slot.Slot) bool {
	v, _ := t.s.node.Route(s)
	return v.Kind != command.Refuse && !t.s.disp.Frozen(s) && t.s.node.Leased()
}

// transient reports whether a refusal ends with a failover, a load or the release of evictable keys.
func transient(err resp.Error) bool {
	return err != resp.ErrStandby && refusal.Step.Has(err.Code())
}

func (t *term) Acquire(id txn.ID, l *txn.Lock) (r txn.Response, wait bool) {
	if !t.s.disp.MayHold(l.Slots) {
		return r, true
	}
	if l.Login != 0 {
		if err := t.exec.AdmitLogin(l.User, forwarding.Login(l.Login)); err != "" {
			return txn.Response{Status: txn.Failed, Err: string(err)}, false
		}
	}
	r.NowMs = time.Now().UnixMilli()
	t.exec.AssumeFull(l.Full)
	defer t.exec.AssumeFull(false)
	for _, c := range l.Checks {
		if err := t.exec.Admit(r.NowMs, l.User, c.DB, c.Argv, l.Grows); transient(err) {
			return txn.Response{Status: txn.Retry}, false
		} else if err == resp.ErrNoReplicas && t.s.node.Settings().Strict {
			return txn.Response{Status: txn.Retry, Err: string(err)}, false
		} else if err != "" {
			return txn.Response{Status: txn.Failed, Err: string(err)}, false
		}
	}
	r.Env = t.pinScripts(l)
	t.begin(r.NowMs, l.Slots, l.Reads, r.Env)
	defer t.exec.End()
	r.NowMs = time.Now().UnixMilli() // no command on these stripes has seen a later time
	t.exec.Txn().Advance(r.NowMs)
	r.Status, r.Err = t.available(l)
	if r.Status != txn.OK {
		return r, false
	}
	if len(l.Watched) > 0 && t.changed(t.watches[id], l.Watched) { // its large frame would grow the stack of every request
		return txn.Response{Status: txn.Changed}, false
	}
	r.OperandBytes = t.measure(l.Operands)
	if r.OperandBytes > l.Limits.OperandBytes {
		return txn.Response{Status: txn.Failed, Err: string(plan.ErrTooLarge)}, false
	}
	room := int(l.Limits.ReadBytes)
	for _, c := range l.Reads {
		reply := t.exec.Call(c.DB, l.Proto, c.Argv, t.s.codeOf(c, r.Env), false, room+smallReply)
		room -= len(reply)
		if reply == nil || room < 0 {
			return txn.Response{Status: txn.Failed, Err: string(plan.ErrReplyTooLarge)}, false
		}
		r.Reads = append(r.Reads, reply)
	}
	mode := dispatch.HoldShared
	if l.Exclusive {
		mode = dispatch.HoldExclusive
	}
	t.holds[id] = t.s.disp.Hold(l.Slots, mode)
	return r, false
}

// available reports whether the slots may be held now, and for some refusals why not. REQUIRES: their stripes are held.
func (t *term) available(l *txn.Lock) (_ txn.Status, why string) {
	if t.ctx.Err() != nil || t.s.disp.Busy() != "" { // a script may have been dropped halfway since Admit
		return txn.Retry, ""
	}
	if l.Groups != t.s.store.Groups().Digest() || slices.ContainsFunc(l.Checks, func(c txn.Call) bool { return t.exec.Ambiguous(c.Argv) }) {
		return txn.Retry, ""
	}
	if v, s := t.s.node.Route(l.Slots...); v.Kind == command.Refuse {
		return txn.Retry, ""
	} else if v.Kind != command.Local { // not Busy, for which the coordinator waits without a limit
		return txn.Retry, fmt.Sprintf(errOpenSlot, s)
	}
	draining := t.s.draining.Load()
	for _, s := range l.Slots {
		if draining != nil && draining.Has(s) || t.s.disp.Delays(s, l.Exclusive) {
			return txn.Busy, ""
		}
	}
	if l.Exclusive && !t.exec.Writable(false) {
		return txn.Busy, ""
	}
	return txn.OK, ""
}

// changed reports whether a watch on one of slots has fired or is missing. REQUIRES: their stripes are held.
func (t *term) changed(watches []watch, slots []slot.Slot) bool {
	var wanted, intact slot.Set
	for _, s := range slots {
		wanted.Add(s)
	}
	for _, w := range watches {
		if x := t.exec.Txn(); wanted.Has(w.slot) && (!x.Holds(w.slot) || *w.Watch == store.Watch{} || x.Changed(w.Watch)) {
			return true
		}
		intact.Add(w.slot)
	}
	wanted.Subtract(&intact)
	return !wanted.Empty()
}

func (t *term) measure(operands []txn.Call) (bytes int64) {
	x := t.exec.Txn()
	x.SetView(store.ViewReplica)
	for _, o := range operands {
		if o.DB < x.Store().Databases() && x.Holds(x.Store().Slot(o.Argv[0])) {
			x.SelectDB(o.DB)
			if e, ok := x.Lookup(o.Argv[0], store.NoTouch|store.NoStats); ok {
				bytes += e.MemoryUsage() + e.SavedBytes()
			}
		}
	}
	return bytes
}

func (t *term) Inherit(in *txn.Intent) {
	t.holds[in.ID] = t.s.disp.Hold(in.Slots, dispatch.HoldExclusive)
}

func (t *term) Release(id txn.ID) { t.release(t.holds, id) }

func (t *term) release(holds map[txn.ID]*dispatch.Hold, id txn.ID) {
	if h := holds[id]; h != nil {
		delete(holds, id)
		t.s.disp.Release(h)
	}
}

// holdHomes keeps a key-by-key migration from moving the home slot of a decision. The new owner would not have the
// decision, and would answer an Inquire with Aborted.
func (t *term) holdHomes(r *txn.Record) {
	for _, d := range r.Decisions {
		t.homes[d.ID] = t.s.disp.Hold([]slot.Slot{d.Home}, dispatch.HoldOwner)
	}
	for _, id := range r.Ended {
		t.release(t.homes, id)
	}
}

func (t *term) Write(w *txn.Write) (results [][]byte, ok bool) {
	slots := []slot.Slot{0} // any stripe keeps a snapshot and a role change out
	if h := t.holds[w.ID]; h != nil {
		slots = h.Slots()
	}
	t.prefetch(w.Calls)
	t.begin(w.NowMs, slots, w.Calls, w.Env)
	defer t.exec.End()
	if t.ctx.Err() != nil || !t.exec.Writable(w.Recovery) || !t.s.node.Leased() {
		return nil, false
	}
	results = make([][]byte, len(w.Calls))
	for i, c := range w.Calls {
		results[i] = t.exec.Call(c.DB, w.Proto, c.Argv, t.s.codeOf(c, w.Env), true, max(int(w.LateReadBytes), smallReply))
		if results[i] == nil {
			results[i] = []byte("-" + plan.ErrReplyTooLarge + "\r\n")
		}
	}
	if w.Env != nil && t.exec.Interrupted() {
		return nil, false
	}
	t.unshipped = true
	if w.Record != nil {
		t.s.record(w.Record)
		t.holdHomes(w.Record)
		t.exec.Journal(recordCommand(w.Record))
	}
	if w.Release {
		t.Release(w.ID)
	}
	return results, true
}

// prefetch loads the keys of the leading calls into the processor's cache. The first argument is nearly always a key.
func (t *term) prefetch(calls []txn.Call) {
	for _, c := range calls[:min(len(calls), store.WarmMost)] {
		if len(c.Argv) > 1 && c.DB < t.s.store.Databases() {
			t.warmer.Add(t.s.store, c.DB, c.Argv[1], [2][]byte{})
		}
	}
	t.warmer.Run(t.s.store)
}

func (t *term) Commit(d txn.Durability, done func()) {
	if d == txn.Synced && !t.s.node.Syncs() {
		d = txn.Durable
	}
	if d == txn.Visible && !t.s.node.Waits() || d != txn.Synced && t.s.node.Committed() && t.s.node.Leased() && t.ctx.Err() == nil {
		t.deferred = append(t.deferred, done)
		return
	}
	finished := make(chan struct{})
	t.commits[finished] = struct{}{}
	t.unshipped = false // a wait sends the journal and the request for an acknowledgement in one write
	t.s.running.spawn(func() {
		defer close(finished)
		err := t.s.node.Commit(t.ctx, d)
		t.exec.Ship() // in case there was nothing to wait for
		for err == nil && !t.s.node.Leased() {
			sleep.For(t.ctx, leasePoll)
			err = t.ctx.Err()
		}
		if err == nil {
			t.do(func(*txn.Participant) {
				delete(t.commits, finished)
				done()
			})
		}
	})
}

// AwaitCommits gives the steps that have been journaled a moment to commit and answer. Call it when a handover has paused writes:
// after the handover their results would be lost, and their clients disconnected.
func (s *Service) AwaitCommits() {
	var pending []chan struct{}
	t := s.term.Load()
	t.do(func(*txn.Participant) { pending = slices.Collect(maps.Keys(t.commits)) })
	limit := time.NewTimer(handoverWait)
	defer limit.Stop()
	for _, finished := range pending {
		select {
		case <-finished:
		case <-limit.C:
			return
		}
	}
}

func (t *term) Call(r *txn.Request, done func(txn.Response)) {
	if r.Kind == txn.Inquire {
		t.s.inquiries.Inc()
	}
	t.s.running.spawn(func() {
		got := txn.Response{Status: txn.Retry}
		if owner := ownerOf(t.s.node.View(), r.Slot); owner != nil {
			got = t.s.send(owner.ID, r, t.s.timeouts().Hold)
		}
		t.do(func(*txn.Participant) { done(got) })
	})
}
