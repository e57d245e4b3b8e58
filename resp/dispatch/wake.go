package dispatch

import (
	"bytes"
	"sort"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// A client that waits for keys (command.Park.Keys) stands in the queue of each of them. When a
// unit has run and its effects are in the stream, the worker that ran it goes through the keys
// the unit changed, in that order, and through the queue of each, first come first served: it
// runs the waiting client's call again, on its behalf, as a unit of its own. What the call does
// goes to the stream right behind the unit that woke it, and may wake others. All that is over
// before the worker's own client gets its next request run, on whichever loop the parked one
// lives; only its reply travels there.
//
// Who waits for a list or a sorted set is served when the key comes to be, and by no other change. Such a client can only wait
// for an existing key when something of another type was in the way and has been overwritten, and there Redis lets it wait too.
// Any change can wake a stream reader, or a list reader with command.Park.MinLength.
//
// # Who owns a ticket
//
// A queue, and whether a ticket stands in it, are guarded by the stripe of its key. A ticket is
// guarded by the stripes of all keys its call names, those it only writes to as well: to end it, whoever it is (the worker that
// serves it, the client's own loop when the time is up or the connection is closed, a change of
// role) holds all of them and takes it out of all its queues. So a ticket ends once, never
// while its call is being run, and its reply is appended once.
//
// # Why no wake-up is lost
//
// A call that parks has looked at its keys, and enters the queues, under one hold of their
// stripes. A unit that changes one of the keys holds that key's stripe too. If it came before,
// the call has seen what it did. If it comes after, then its Txn, begun after the ticket was
// counted in Store.NoteTouched under that stripe, keeps notes; and before it lets go of the
// stripe it has found the key's queue by them (noteReady).
//
// If the worker holds all stripes of the first ticket, as always in a cluster, it serves it
// before it unlocks: nobody comes between. Else it must let go to lock them in ascending order,
// and another call may take what was pushed meanwhile. Then the ticket's call finds nothing, and
// stays parked, at its place, for whoever pushes next: as if the other call had come first.
// What it would have to wait for because a script holds it, it serves later, when its loop comes round again: see relock.

// readyKey is a key that was changed and has a queue.
type readyKey struct {
	id   waitKey
	slot slot.Slot
	new  bool // it was absent
}

// waker parks a worker's clients, and serves the blocked clients of any worker that this worker's writes have made ready.
type waker struct {
	// Immutable.
	host     wakeHost
	cur      *callState
	store    *store.Store
	blocked  *blockedClients
	stats    *Stats
	observer Observer
	clock    func() int64 // Options.Clock
	wall     func() int64 // Options.NowMs

	// Owned by the worker's goroutine.
	parked  *ticket      // of the running command, until startParked
	oneSlot [1]slot.Slot // see only
	ready   []readyKey
	owed    []readyKey  // a script held their stripes; at most one for each queue
	seen    int         // touched notes of the Txn looked at
	again   *ticket     // whose call is being run again
	stays   bool        // it parked again
	reply   resp.Writer // of that call
	answers []answer    // to be sent once the stripes are unlocked
}

// answer is a reply on its way to a client that was parked.
type answer struct {
	t          *ticket
	reply      []byte
	offset     int64 // the stream's, behind what the call did; 0: it did nothing
	overflowed bool  // the reply exceeded the client's output limit
	anew       bool  // no reply: the call walks anew
}

// serveTouched serves the clients that wait for the keys that the open Txn has changed, and unlocks.
func (w *waker) serveTouched() {
	w.ready, w.seen = w.ready[:0], 0
	w.noteReady()
	w.serveReady()
}

// serveAll treats all keys as changed. REQUIRES: no stripe is held.
func (w *waker) serveAll() {
	w.cur.txn.BeginAll(w.store, w.cur.nowMs)
	for db := range w.store.Databases() {
		w.noteDatabase(db)
	}
	w.serveReady()
}

// serveReady serves the queues of w.ready, and of what becomes ready by that, and unlocks.
func (w *waker) serveReady() {
	if len(w.ready) > 0 {
		// What the unit pushed may have expired while it ran.
		w.cur.nowMs = max(w.cur.nowMs, w.wall())
		w.cur.txn.Advance(w.cur.nowMs)
	}
	owes := len(w.owed) > 0
	for i := 0; i < len(w.ready); i++ {
		if !w.serveQueue(w.ready[i]) {
			w.owe(w.ready[i])
		}
	}
	clear(w.ready)
	if w.cur.txn.Open() {
		w.cur.txn.End()
	}
	if !owes && len(w.owed) > 0 {
		l := w.cur.loop
		postLater(l.Post, func() { w.serveOwed(l) })
	}
	w.cur.tracked = 0
	w.sendAnswers()
}

// owe puts r among the keys served later. Its queue no longer says that it is noted, so a unit may have brought it twice.
func (w *waker) owe(r readyKey) {
	for i := range w.owed {
		if o := &w.owed[i]; o.id == r.id {
			o.new = o.new || r.new
			return
		}
	}
	w.owed = append(w.owed, r)
}

// serveOwed is serveReady for the keys whose stripes a script held. On l, outside of calls.
func (w *waker) serveOwed(l *server.Loop) {
	w.cur.loop, w.cur.nowMs, w.cur.mono = l, l.NowMs, l.Mono
	w.cur.ended = 0
	w.ready, w.owed = append(w.ready[:0], w.owed...), w.owed[:0]
	w.serveReady()
	w.host.tellStale()
}

// noteReady appends the keys touched since the last time, of those that have a queue, to
// w.ready.
func (w *waker) noteReady() {
	for _, n := range w.cur.txn.Touched(w.seen) {
		w.seen++
		if n.Aside {
			continue
		}
		if n.Key == nil {
			w.noteDatabase(n.DB)
			continue
		}
		sl := slot.Of(n.Key)
		l := w.blocked.of(sl)
		if len(l.listeners) > 0 {
			w.notifyListeners(l, n.DB, n.Key)
		}
		if l.queues.Len() > 0 {
			switch q := l.queues.GetBytes(n.DB, n.Key); {
			case q == nil:
			case q.noted != w:
				q.noted = w
				w.ready = append(w.ready, readyKey{q.id(), sl, n.New})
			case n.New:
				w.readyIsNew(q.id())
			}
		}
	}
}

// readyIsNew says of a key that is noted already that it was absent meanwhile.
func (w *waker) readyIsNew(id waitKey) {
	for _, noted := range [][]readyKey{w.ready, w.owed} {
		for i := len(noted) - 1; i >= 0; i-- {
			if noted[i].id == id {
				noted[i].new = true
				return
			}
		}
	}
}

// noteDatabase appends all keys of a database that have a queue: longest waiter first.
func (w *waker) noteDatabase(db int) {
	var all []*queue
	for i := range w.blocked.stripes {
		if !w.cur.txn.HoldsStripe(i) {
			continue
		}
		for q := range w.blocked.stripes[i].queues.All() {
			switch {
			case int(q.db) != db:
			case q.noted == w:
				w.readyIsNew(q.id())
			default:
				all = append(all, q)
			}
		}
	}
	sort.Slice(all, func(i, j int) bool {
		return all[i].oldest() < all[j].oldest()
	})
	for _, q := range all {
		q.noted = w
		w.ready = append(w.ready, readyKey{q.id(), slot.OfString(q.key), true})
	}
}

// serveQueue runs the calls that wait for r, each at most once. It reports false when it could not go on; then no stripe is held.
func (w *waker) serveQueue(r readyKey) bool {
	if (!w.cur.txn.Open() || !w.cur.txn.Holds(r.slot)) && !w.relock(w.only(r.slot)...) {
		return false
	}
	q := w.blocked.queueOf(r)
	if q == nil {
		return true
	}
	if q.noted == w {
		q.noted = nil
	}
	last := w.blocked.lastSeq.Load()
	for next := make(cursors, 0, 4).seek(q, 0, w.lastID(r)); len(next) > 0; {
		e := next[len(next)-1]
		next = next[:len(next)-1]
		switch t := e.t; {
		case t.seq > last:
			return true
		case !w.serves(r, t): // nor the rest of its class
		case !w.cur.txn.Holds(t.slots...):
			if !w.relock(t.slots...) {
				return false
			}
			next = next.seek(w.blocked.queueOf(r), t.seq, w.lastID(r))
		default:
			e = e.later() // rerun removes no ticket but t
			w.rerun(t)
			w.noteReady()
			if drained := w.stays && t.p.Group != ""; e != nil && !drained {
				next = next.insert(e)
			}
		}
	}
	return true
}

// serves reports whether what stands at a ready key is what t waits for.
func (w *waker) serves(r readyKey, t *ticket) bool {
	if t.p.Missing {
		return true
	}
	if !r.new && !t.p.ForChanges() {
		return false
	}
	e, ok := w.peek(r)
	if ok = ok && e.Type() == t.p.Type; ok && t.p.MinLength > 1 {
		list := value.ListOf(e.Payload(), e.Object())
		return int64(list.Len()) >= t.p.MinLength
	}
	return ok
}

func (w *waker) peek(r readyKey) (store.Entry, bool) {
	w.cur.txn.SelectDB(r.id.db)
	w.cur.txn.SetView(store.ViewReplica) // only looking: an expired key is absent, and stays
	return w.cur.txn.Lookup([]byte(r.id.key), store.NoTouch|store.NoStats)
}

// lastID returns the last id of the stream at a ready key, or zero if there is no stream.
func (w *waker) lastID(r readyKey) value.StreamID {
	if e, ok := w.peek(r); ok {
		if s, ok := e.Object().(*value.StreamLog); ok {
			return s.Last
		}
	}
	return value.StreamID{}
}

// only returns a list of one slot, valid until the next call. A new list would escape to the heap through the host.
func (w *waker) only(s slot.Slot) []slot.Slot {
	w.oneSlot[0] = s
	return w.oneSlot[:]
}

// relock lets go of the stripes held and locks others. It reports false, and has locked nothing, when a script holds some of
// them and this is a loop's worker: its loop would serve nobody until the script ends.
func (w *waker) relock(slots ...slot.Slot) bool {
	if w.cur.txn.Open() {
		w.cur.txn.End()
	}
	w.seen, w.cur.tracked = 0, 0
	if w.cur.loop == nil {
		w.cur.txn.Begin(w.store, w.cur.nowMs, slots...)
		return true
	}
	return w.host.reach(slots...)
}

// rerun runs the call of a parked client again. Either it answers, and the ticket ends, or it
// parks again, and nothing has changed. REQUIRES: the stripes of its slots held.
func (w *waker) rerun(t *ticket) {
	cur, ctx := w.cur, &w.cur.ctx
	client, argv, asking := cur.client, cur.argv, cur.asking
	defer func() { cur.client, cur.argv, cur.asking = client, argv, asking }() // eviction wakes clients in the middle of a request
	cur.client, cur.argv, cur.asking = t.c, t.argv, t.asking
	w.reply.Proto, w.reply.Max = t.c.sess.Proto(), t.c.conn.ReplyLimit()
	w.again, w.stays = t, false
	refusal, mustWait := w.host.runWoken(t, &w.reply)
	w.again = nil
	if mustWait {
		w.blocked.remove(t)
		w.answers = append(w.answers, answer{t: t, anew: true})
		return
	}
	if refusal != "" {
		w.refuseParked(t, refusal)
	}
	if w.stays {
		return
	}
	a := w.takeAnswer(t)
	if !ctx.Effects.Empty() {
		ctx.Effects.Apart = false
		a.offset = w.host.publish(&ctx.Effects)
	}
	w.blocked.remove(t)
	w.answers = append(w.answers, a)
}

// refuseParked writes the reason why a parked call cannot run to w.reply.
func (w *waker) refuseParked(t *ticket, err resp.Error) {
	if t.c.isLink.Load() && retryable(err) {
		writeDeclined(&w.reply, err)
		return
	}
	w.observer.Rejected(w.cur.index, t.cmd, err)
	w.reply.Error(err)
}

// takeAnswer moves the contents of w.reply into an answer for t.
func (w *waker) takeAnswer(t *ticket) answer {
	a := answer{t: t, overflowed: w.reply.Full()}
	if !a.overflowed {
		a.reply = bytes.Clone(w.reply.Bytes())
	}
	discardReply(&w.reply, 0)
	if w.reply.Cap() > keptReply {
		w.reply.Swap(nil)
	}
	return a
}

// sendAnswers sends the replies of calls that were parked. REQUIRES: no stripe held.
func (w *waker) sendAnswers() {
	for _, a := range w.answers {
		a.send()
	}
	clear(w.answers)
	w.answers = w.answers[:0]
}

func (a answer) send() {
	if a.anew {
		a.t.c.conn.Do(a.t.walkAnew)
		return
	}
	a.t.wake(func(w *resp.Writer) {
		if a.offset != 0 {
			a.t.c.sess.WriteOffset = a.offset
		}
		w.Raw(a.reply)
		if a.overflowed {
			w.SetOverflowed(true)
		}
	})
}

// redirect ends the waits for keys that this node no longer serves. Each of the loops checks its share of the stripes.
func (w *waker) redirect(loops int) {
	for stripe := w.cur.index; stripe < w.store.Stripes(); stripe += loops {
		if !w.host.reach(w.only(slot.Slot(stripe))...) {
			continue // at the next tick
		}
		for _, t := range w.blocked.stripes[stripe].tickets(func(t *ticket) bool { return endsWait(w.host.verdict(t)) }) {
			v := w.host.verdict(t)
			if !endsWait(v) {
				continue
			}
			w.blocked.remove(t)
			w.reply.Max = 0
			w.refuseParked(t, v.Err)
			w.answers = append(w.answers, w.takeAnswer(t))
		}
		w.cur.txn.End()
		w.sendAnswers()
	}
}

// endsWait reports whether a verdict unblocks a client. TRYAGAIN does not: a redirection follows when the slot has moved.
func endsWait(v command.Verdict) bool { return v.Kind == command.Refuse && v.Err != resp.ErrTryAgain }
