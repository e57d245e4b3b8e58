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

// waker finds the blocked clients that a worker's writes can serve, and collects their replies. Owned by the worker.
type waker struct {
	blocked *blockedClients
	txn     *store.Txn // the worker's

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

// conclude ends a unit that has run and been published: it serves who waits for what the unit
// changed, and unlocks.
func (w *worker) conclude() {
	if w.txn.TouchedKeys() == 0 {
		w.txn.End()
		return
	}
	w.noteStale(nil) // what no call has done
	w.ready, w.seen = w.ready[:0], 0
	w.noteReady()
	w.serveReady()
}

// serveReady serves the queues of w.ready, and of what becomes ready by that, and unlocks.
func (w *worker) serveReady() {
	if len(w.ready) > 0 {
		// What the unit pushed may have expired while it ran.
		w.nowMs = max(w.nowMs, w.d.wall())
		w.txn.Advance(w.nowMs)
	}
	owes := len(w.owed) > 0
	for i := 0; i < len(w.ready); i++ {
		if !w.serveQueue(w.ready[i]) {
			w.owe(w.ready[i])
		}
	}
	clear(w.ready)
	if w.txn.Open() {
		w.txn.End()
	}
	if !owes && len(w.owed) > 0 {
		l := w.loop
		postLater(l.Post, func() { w.serveOwed(l) })
	}
	w.tracked = 0
	w.sendAnswers()
	w.tellStale()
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
func (w *worker) serveOwed(l *server.Loop) {
	w.loop, w.nowMs, w.mono = l, l.NowMs, l.Mono
	w.ended = 0
	w.ready, w.owed = append(w.ready[:0], w.owed...), w.owed[:0]
	w.serveReady()
}

// noteReady appends the keys touched since the last time, of those that have a queue, to
// w.ready.
func (w *waker) noteReady() {
	for _, n := range w.txn.Touched(w.seen) {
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
		if !w.txn.HoldsStripe(i) {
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
func (w *worker) serveQueue(r readyKey) bool {
	if (!w.txn.Open() || !w.txn.Holds(r.slot)) && !w.relock(r.slot) {
		return false
	}
	q := w.d.blocked.queueOf(r)
	if q == nil {
		return true
	}
	if q.noted == &w.waker {
		q.noted = nil
	}
	last := w.d.blocked.lastSeq.Load()
	for next := make(cursors, 0, 4).seek(q, 0, w.lastID(r)); len(next) > 0; {
		e := next[len(next)-1]
		next = next[:len(next)-1]
		switch t := e.t; {
		case t.seq > last:
			return true
		case !w.serves(r, t): // nor the rest of its class
		case !w.txn.Holds(t.slots...):
			if !w.relock(t.slots...) {
				return false
			}
			next = next.seek(w.d.blocked.queueOf(r), t.seq, w.lastID(r))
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
	w.txn.SelectDB(r.id.db)
	w.txn.SetView(store.ViewReplica) // only looking: an expired key is absent, and stays
	return w.txn.Lookup([]byte(r.id.key), store.NoTouch|store.NoStats)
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

// relock lets go of the stripes held and locks others. It reports false, and has locked nothing, when a script holds some of
// them and this is a loop's worker: its loop would serve nobody until the script ends.
func (w *worker) relock(slots ...slot.Slot) bool {
	if w.txn.Open() {
		w.txn.End()
	}
	w.seen, w.tracked = 0, 0
	if w.loop == nil {
		w.txn.Begin(w.d.store, w.nowMs, slots...)
		return true
	}
	return w.reach(slots...)
}

// rerun runs the call of a parked client again. Either it answers, and the ticket ends, or it
// parks again, and nothing has changed. REQUIRES: the stripes of its slots held.
func (w *worker) rerun(t *ticket) {
	d, ctx, c := w.d, &w.ctx, t.c
	client, argv, asking := w.client, w.argv, w.asking
	defer func() { w.client, w.argv, w.asking = client, argv, asking }() // eviction happens in the middle of a walk
	gates := Gate(d.gates.Load())
	w.client, w.argv, w.asking = c, t.argv, t.asking
	w.reply.Proto, w.reply.Max = c.sess.Proto(), c.conn.ReplyLimit()
	ctx.Sess, ctx.Out, ctx.Conn, ctx.Nested = &c.sess, &w.reply, c.face, 0
	ctx.Effects.Clear()
	ctx.Effects.Off = !d.sink.Active()
	w.txn.SelectDB(t.db)
	w.txn.SetView(c.view(d, gates))
	w.again, w.stays = t, false
	// The unit that woke it has made room already.
	err := w.refusal(c, t.cmd, t.argv, t.cmd.Flags, gates&^GateMemory)
	if err == "" {
		err = w.whereNow(t)
	}
	switch {
	case err != "":
		w.refuseParked(t, err)
	case d.wakeMustWait(t, gates):
		w.again = nil
		d.blocked.remove(t)
		w.answers = append(w.answers, answer{t: t, anew: true})
		return
	default:
		w.call(t.cmd, t.argv)
	}
	w.again = nil
	if w.stays {
		return
	}
	a := w.takeAnswer(t)
	if !ctx.Effects.Empty() {
		ctx.Effects.Apart = false
		a.offset = w.publish(&ctx.Effects)
	}
	d.blocked.remove(t)
	w.answers = append(w.answers, a)
}

// refuseParked writes the reason why a parked call cannot run to w.reply.
func (w *worker) refuseParked(t *ticket, err resp.Error) {
	if t.c.isLink.Load() && retryable(err) {
		writeDeclined(&w.reply, err)
		return
	}
	w.d.observer.Rejected(w.index, t.cmd, err)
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

// whereNow routes the call being run again: "" is here. REQUIRES: stripes held.
func (w *worker) whereNow(t *ticket) resp.Error {
	if w.d.router == nil {
		return ""
	}
	switch v := w.verdict(t); v.Kind {
	case command.Refuse:
		return v.Err
	case command.Local:
		return ""
	default:
		return w.openSlot(t.c, t.cmd, v)
	}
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

// redirectParked tells clients that wait for keys which this node does not serve any more where
// to go.
func (w *worker) redirectParked() {
	d := w.d
	if d.router == nil || d.Stats.BlockingKeys.Load() == 0 || d.handingOver() {
		return
	}
	for stripe := w.index; stripe < d.store.Stripes(); stripe += len(d.workers) {
		if !w.reach(slot.Slot(stripe)) {
			continue // at the next tick
		}
		for _, t := range d.blocked.stripes[stripe].tickets(func(t *ticket) bool { return endsWait(w.verdict(t)) }) {
			v := w.verdict(t)
			if !endsWait(v) {
				continue
			}
			d.blocked.remove(t)
			w.reply.Max = 0
			w.refuseParked(t, v.Err)
			w.answers = append(w.answers, w.takeAnswer(t))
		}
		w.txn.End()
		w.sendAnswers()
	}
}

// endsWait reports whether a verdict unblocks a client. TRYAGAIN does not: a redirection follows when the slot has moved.
func endsWait(v command.Verdict) bool { return v.Kind == command.Refuse && v.Err != resp.ErrTryAgain }

// verdict is what the router says about the slot a ticket waits in: in a cluster it is one.
func (w *worker) verdict(t *ticket) command.Verdict {
	w.asking = t.asking
	if w.collect(t.c, t.cmd, t.argv) != "" || len(w.slots) == 0 {
		return command.Verdict{}
	}
	return w.ask(t.c, t.cmd.Flags, t.cmd.Flags)
}

// Changed serves clients that wait for keys, after the whole data set was replaced by a way that
// does not go through dispatch (a full sync). Any goroutine.
func (d *Dispatcher) Changed(nowMs int64) {
	d.AllStale(nil)
	if d.Stats.BlockingKeys.Load() == 0 {
		return
	}
	w := d.newBackgroundWorker()
	w.nowMs = nowMs
	w.txn.BeginAll(d.store, nowMs)
	for db := range d.store.Databases() {
		w.noteDatabase(db)
	}
	w.serveReady()
}

// UnblockAll wakes every client parked for data with err and closes it: the node changed its
// role. When it has returned none is served any more that was parked before.
func (d *Dispatcher) UnblockAll(err resp.Error, nowMs int64) {
	var x store.Txn
	x.BeginAll(d.store, nowMs)
	var all []*ticket
	for i := range d.blocked.stripes {
		for _, t := range d.blocked.stripes[i].tickets(func(*ticket) bool { return true }) {
			if t.places != nil {
				d.blocked.remove(t)
				all = append(all, t)
			}
		}
	}
	x.End()
	for _, t := range all {
		t.wake(func(w *resp.Writer) { t.unblocked(w, err, true) })
	}
	d.each(func(c *client) { d.unblock(c, err, true) })
}
