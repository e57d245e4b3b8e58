package service

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/txn"
	"github.com/sextantdb/sextant/cluster/internal/txn/plan"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// leasePoll is the interval at which a commit checks for the return of a lease, which has no signal.
const leasePoll = 5 * time.Millisecond

// handoverWait bounds AwaitCommits.
const handoverWait = 250 * time.Millisecond

const (
	// replyFactor times Settings.MaxBytes bounds the replies to the reads of one step. Without a bound, a read in an intent could
	// exhaust the memory of the primary, and then of each successor.
	replyFactor = 16
	// smallReply is the size up to which a reply is kept beyond that bound.
	smallReply = 256

	errReplyTooLarge resp.Error = "ERR The reply is too large for a cross-shard transaction; see cluster-cross-shard-max-size"
)

// term is the participant of one term of a primary, and implements txn.Shard for it.
type term struct {
	// Immutable.
	s      *Service
	number uint64
	ctx    context.Context // cancelled with all stripes held, so it is stable under any stripe
	end    context.CancelFunc

	status atomic.Pointer[Status]

	mu          sync.Mutex // guards the fields below
	participant *txn.Participant
	exec        *dispatch.Executor
	holds       map[txn.ID]*dispatch.Hold
	homes       map[txn.ID]*dispatch.Hold  // of decisions
	watches     map[txn.ID][]watch         // of the Hold requests that have not been answered
	commits     map[chan struct{}]struct{} // each is closed when its wait has ended
	deferred    []func()                   // callbacks to run before mu is released
}

// watch is a key that the session of a request watches. Its stripe guards *Watch, which is zeroed when the session ends.
type watch struct {
	*store.Watch
	slot slot.Slot
}

// SetTerm follows shard.State.Term, which is 0 on a replica. A new primary holds the slots of its intents when it returns.
// REQUIRES: all stripes are held.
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
	t.ctx, t.end = context.WithCancel(s.life)
	t.status.Store(new(Status))
	inherited := s.ledgerSnapshot()
	t.holdHomes(inherited)
	t.participant = txn.NewParticipant(t, inherited, s.timeouts(), 0)
	s.term.Store(t)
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
	for i := 0; i < len(t.deferred); i++ {
		t.deferred[i]()
	}
	clear(t.deferred)
	t.deferred = t.deferred[:0]
	return true
}

func (t *term) tick(timeouts txn.Timeouts) {
	t.do(func(p *txn.Participant) {
		p.SetTimeouts(timeouts)
		p.Tick()
		if held, waiting := p.Counts(); held+waiting > 0 || t.status.Load().Held+t.status.Load().Waiting > 0 {
			t.status.Store(&Status{Held: held, Waiting: waiting, Prepared: p.Prepared()})
		}
	})
}

// handle gives a request to the participant and waits for its response.
func (s *Service) handle(ctx context.Context, r *txn.Request, watches []watch) txn.Response {
	t, answer := s.term.Load(), make(chan txn.Response, 1)
	taken := t.do(func(p *txn.Participant) {
		if len(watches) > 0 {
			t.watches[r.ID] = watches
		}
		p.Handle(r, func(got txn.Response) {
			delete(t.watches, r.ID)
			answer <- got
		})
	})
	if !taken {
		return txn.Response{Status: txn.Retry}
	}
	select {
	case got := <-answer:
		return got
	case <-t.ctx.Done():
		t.mu.Lock()
		t.participant.RefuseWaiting()
		t.mu.Unlock()
	case <-ctx.Done():
	}
	select {
	case got := <-answer:
		return got
	default:
		return txn.Response{Status: txn.Lost}
	}
}

func (t *term) Now() time.Duration { return t.s.now() }

func (t *term) Serves(s slot.Slot) bool {
	return t.s.node.Route(s).Kind != command.Refuse && !t.s.disp.Frozen(s) && t.s.node.Leased()
}

// transient reports whether a refusal ends with a failover or a load.
func transient(err resp.Error) bool {
	return slices.Contains([]string{"READONLY", "LOADING", "MASTERDOWN"}, err.Code())
}

func (t *term) Acquire(id txn.ID, l *txn.Lock) (r txn.Response, wait bool) {
	if !t.s.disp.MayHold(l.Slots) {
		return r, true
	}
	r.NowMs = time.Now().UnixMilli()
	for _, c := range l.Checks {
		if err := t.exec.Admit(r.NowMs, l.User, c.DB, c.Argv); transient(err) || err == resp.ErrNoReplicas && t.s.node.Settings().Strict {
			return txn.Response{Status: txn.Retry}, false
		} else if err != "" {
			return txn.Response{Status: txn.Failed, Err: string(err)}, false
		}
	}
	t.exec.Begin(r.NowMs, l.Slots)
	defer t.exec.End()
	r.NowMs = time.Now().UnixMilli() // no command on these stripes has seen a later time
	t.exec.Txn().Advance(r.NowMs)
	if r.Status = t.available(l); r.Status != txn.OK {
		return r, false
	}
	if t.changed(t.watches[id], l.Watched) {
		return txn.Response{Status: txn.Changed}, false
	}
	if r.OperandBytes = t.measure(l.Operands); r.OperandBytes > t.s.node.Settings().MaxBytes {
		return txn.Response{Status: txn.Failed, Err: string(plan.ErrTooLarge)}, false
	}
	var complete bool
	if r.Reads, complete = t.run(l.Reads, l.Proto, false); !complete {
		return txn.Response{Status: txn.Failed, Err: string(errReplyTooLarge)}, false
	}
	mode := dispatch.HoldShared
	if l.Exclusive {
		mode = dispatch.HoldExclusive
	}
	t.holds[id] = t.s.disp.Hold(l.Slots, mode)
	return r, false
}

// available reports whether the slots may be held now. REQUIRES: their stripes are held.
func (t *term) available(l *txn.Lock) txn.Status {
	if t.ctx.Err() != nil {
		return txn.Retry
	}
	draining := t.s.draining.Load()
	for _, s := range l.Slots {
		switch kind := t.s.node.Route(s).Kind; {
		case kind == command.Refuse:
			return txn.Retry
		case kind != command.Local, draining != nil && draining.Has(s), t.s.disp.Delays(s, l.Exclusive):
			return txn.Busy
		}
	}
	if l.Exclusive && !t.exec.Writable(false) {
		return txn.Busy
	}
	return txn.OK
}

// changed reports whether a watch on one of slots has fired or is missing. REQUIRES: their stripes are held.
func (t *term) changed(watches []watch, slots []slot.Slot) bool {
	if len(slots) == 0 {
		return false
	}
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
		if o.DB < x.Store().Databases() && x.Holds(slot.Of(o.Argv[0])) {
			x.SelectDB(o.DB)
			if e, ok := x.Lookup(o.Argv[0], store.NoTouch|store.NoStats); ok {
				bytes += e.MemoryUsage()
			}
		}
	}
	return bytes
}

// run returns the replies to calls. It is not complete if an error stands in for a reply that was too large.
func (t *term) run(calls []txn.Call, proto int, write bool) (replies [][]byte, complete bool) {
	replies, complete = make([][]byte, len(calls)), true
	room := int(replyFactor * t.s.node.Settings().MaxBytes)
	for i, c := range calls {
		if replies[i] = t.exec.Call(c.DB, proto, c.Argv, write, max(room, smallReply)); replies[i] == nil {
			replies[i], complete, room = []byte("-"+errReplyTooLarge+"\r\n"), false, 0
		}
		room -= len(replies[i])
	}
	return replies, complete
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

// holdHomes keeps the home slot of each decision from leaving by a classic migration.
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
	t.exec.Begin(w.NowMs, slots)
	defer t.exec.End()
	if t.ctx.Err() != nil || !t.exec.Writable(w.Recovery) || !t.s.node.Leased() {
		return nil, false
	}
	results, _ = t.run(w.Calls, w.Proto, true)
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

func (t *term) Commit(d txn.Durability, done func()) {
	if d == txn.Visible && !t.s.node.Waits() {
		t.deferred = append(t.deferred, done)
		return
	}
	finished := make(chan struct{})
	t.commits[finished] = struct{}{}
	t.s.running.spawn(func() {
		defer close(finished)
		err := t.s.node.Commit(t.ctx, d == txn.Durable)
		for err == nil && !t.s.node.Leased() {
			err = sleep(t.ctx, leasePoll)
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

func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return ctx.Err()
}
