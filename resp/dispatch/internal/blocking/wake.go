package blocking

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// readyKey is a key that was changed and has a queue.
type readyKey struct {
	id   waitKey
	slot slot.Slot
	new  bool // it was absent
}

// Host is the worker that owns a Waker. Its methods are called on that worker's goroutine.
type Host interface {
	// Lock begins the Txn over slots. On an event loop, it returns false instead of waiting.
	Lock(slots ...slot.Slot) bool
	// Extend adds the stripes of slots to the open Txn. It may return false instead of waiting.
	Extend(slots []slot.Slot) bool
	// Unlock ends the Txn if it is open, and sends the invalidations of its writes. They must precede the replies to woken clients.
	Unlock()
	// Advance moves the time of the open Txn to the present.
	Advance()
	// Later calls f between two requests, once a Lock that has failed may succeed.
	Later(f func())
	// Route returns the verdict on a blocked command.
	Route(t *Ticket) command.Verdict
	// Run admits, routes and executes a blocked command, and writes its reply or refusal to out. It returns false, and has had no
	// effect, if the barrier delays the command. REQUIRES: the stripes of t are held.
	Run(t *Ticket, out *resp.Writer) bool
	// Journal appends the effects of Run, and returns the offset after them, or 0 if there are none.
	Journal() int64
	// Refuse writes and counts the refusal of a blocked command.
	Refuse(t *Ticket, out *resp.Writer, err resp.Error)
	// Unserved counts a command that has stopped waiting for keys because of its timeout or err. It ran for ns in total.
	Unserved(t *Ticket, ns int64, err resp.Error)
}

// Waker parks the clients of one worker, which owns it. It also serves the blocked clients of any worker for which this worker's
// writes have made a key ready.
type Waker struct {
	// Immutable.
	host    Host
	txn     *store.Txn // the worker's
	store   *store.Store
	blocked *Index
	clock   func() int64 // in nanoseconds

	// Owned by the worker's goroutine.
	parked   *Ticket      // of the running command, until StartParked
	oneSlot  [1]slot.Slot // see only
	ready    []readyKey
	owed     []readyKey  // their stripes were locked; at most one for each queue
	seen     int         // touched notes of the Txn looked at
	unlocked bool        // the Txn that made the keys ready has ended
	again    *Ticket     // whose call is being run again
	stays    bool        // it parked again
	reply    resp.Writer // of that call
	answers  []answer    // to be sent once the stripes are unlocked
}

// answer is a reply on its way to a client that was parked.
type answer struct {
	t          *Ticket
	reply      []byte
	offset     int64 // the stream's, behind what the call did; 0: it did nothing
	overflowed bool  // the reply exceeded the client's output limit
	restart    bool  // there is no reply, and the command starts again
}

// NewWaker returns the Waker of the worker that owns txn.
func (b *Index) NewWaker(host Host, txn *store.Txn, clock func() int64) *Waker {
	return &Waker{host: host, txn: txn, store: b.store, blocked: b, clock: clock}
}

// Rerunning reports whether the running command is that of a blocked client.
func (w *Waker) Rerunning() bool { return w.again != nil }

// Owed returns the number of ready keys that wait for their stripes.
func (w *Waker) Owed() int { return len(w.owed) }

// Trim frees the memory that an unusually large request has left.
func (w *Waker) Trim() {
	calls.Trim(&w.ready)
	calls.Trim(&w.answers)
}

// ServeTouched serves the clients that wait for the keys that the open Txn has changed, and unlocks.
func (w *Waker) ServeTouched() {
	w.ready, w.seen, w.unlocked = w.ready[:0], 0, false
	w.noteReady()
	w.serveReady()
}

// ServeAll treats all keys as changed. REQUIRES: no stripe is held.
func (w *Waker) ServeAll(nowMs int64) {
	w.txn.BeginAll(w.store, nowMs)
	for db := range w.store.Databases() {
		w.noteDatabase(db)
	}
	w.serveReady()
}

// serveReady serves the queues of w.ready, and of what becomes ready by that, and unlocks.
func (w *Waker) serveReady() {
	if len(w.ready) > 0 {
		w.host.Advance() // what the request pushed may have expired while it ran
	}
	owes := len(w.owed) > 0
	for i := 0; i < len(w.ready); i++ {
		if !w.serveQueue(w.ready[i]) {
			w.owe(w.ready[i])
		}
	}
	clear(w.ready)
	w.host.Unlock()
	if !owes && len(w.owed) > 0 {
		w.host.Later(w.serveOwed)
	}
	w.sendAnswers()
}

// owe puts r among the keys served later. Its queue no longer says that it is noted, so a unit may have brought it twice.
func (w *Waker) owe(r readyKey) {
	for i := range w.owed {
		if o := &w.owed[i]; o.id == r.id {
			o.new = o.new || r.new
			return
		}
	}
	w.owed = append(w.owed, r)
}

// serveOwed is serveReady for the keys whose stripes were locked.
func (w *Waker) serveOwed() {
	w.ready, w.owed = append(w.ready[:0], w.owed...), w.owed[:0]
	w.serveReady()
}

// noteReady appends the keys touched since the last time, of those that have a queue, to
// w.ready.
func (w *Waker) noteReady() {
	for _, n := range w.txn.Touched(w.seen) {
		w.seen++
		if n.Aside {
			continue
		}
		if n.Key == nil {
			w.noteDatabase(n.DB)
			continue
		}
		sl := w.store.Slot(n.Key)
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
func (w *Waker) readyIsNew(id waitKey) {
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
func (w *Waker) noteDatabase(db int) {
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
	slices.SortFunc(all, func(a, b *queue) int { return cmp.Compare(a.oldest(), b.oldest()) })
	for _, q := range all {
		q.noted = w
		w.ready = append(w.ready, readyKey{q.id(), w.store.Groups().OfString(q.key), true})
	}
}

// serveQueue runs the calls that wait for r, each at most once. It reports false when it could not go on; then no stripe is held.
func (w *Waker) serveQueue(r readyKey) bool {
	if (!w.txn.Open() || !w.txn.Holds(r.slot)) && !w.relock(w.only(r.slot)...) {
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
		case !w.txn.Holds(t.Slots...) && (w.unlocked || !w.host.Extend(t.Slots)):
			if !w.relock(t.Slots...) {
				return false
			}
			next = next.seek(w.blocked.queueOf(r), t.seq, w.lastID(r))
		case t.Cmd.Flags&command.Write != 0 && server.PeerClosed(t.Client.Conn): // its loop has yet to remove the ticket
			if after := e.later(); after != nil {
				next = next.insert(after)
			}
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
func (w *Waker) serves(r readyKey, t *Ticket) bool {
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

func (w *Waker) peek(r readyKey) (store.Entry, bool) {
	w.txn.SelectDB(r.id.db)
	w.txn.SetView(store.ViewReplica) // only looking: an expired key is absent, and stays
	return w.txn.Lookup([]byte(r.id.key), store.NoTouch|store.NoStats)
}

// lastID returns the last id of the stream at a ready key, or zero if there is no stream.
func (w *Waker) lastID(r readyKey) value.StreamID {
	if e, ok := w.peek(r); ok {
		if s, ok := e.Object().(*value.StreamLog); ok {
			return s.Last
		}
	}
	return value.StreamID{}
}

// only returns a list of one slot, valid until the next call. A new list would escape to the heap through the host.
func (w *Waker) only(s slot.Slot) []slot.Slot {
	w.oneSlot[0] = s
	return w.oneSlot[:]
}

// relock unlocks the held stripes and locks others; see Host.Lock.
func (w *Waker) relock(slots ...slot.Slot) bool {
	w.host.Unlock()
	w.seen, w.unlocked = 0, true
	return w.host.Lock(slots...)
}

// rerun runs the call of a parked client again. Either it answers, and the ticket ends, or it
// parks again, and nothing has changed. REQUIRES: the stripes of its slots held.
func (w *Waker) rerun(t *Ticket) {
	w.reply.Proto, w.reply.Max = t.Client.Sess.Proto(), t.Client.Conn.ReplyLimit()
	w.again, w.stays = t, false
	ran := w.host.Run(t, &w.reply)
	w.again = nil
	if !ran {
		w.blocked.remove(t)
		w.answers = append(w.answers, answer{t: t, restart: true})
		return
	}
	if w.stays {
		return
	}
	a := w.takeAnswer(t)
	a.offset = w.host.Journal()
	w.blocked.remove(t)
	w.answers = append(w.answers, a)
}

// takeAnswer moves the contents of w.reply into an answer for t.
func (w *Waker) takeAnswer(t *Ticket) answer {
	a := answer{t: t, overflowed: w.reply.Full()}
	if !a.overflowed {
		a.reply = bytes.Clone(w.reply.Bytes())
	}
	calls.DiscardReply(&w.reply, 0)
	if w.reply.Cap() > calls.KeptReply {
		w.reply.Swap(nil)
	}
	return a
}

// sendAnswers sends the replies of calls that were parked. REQUIRES: no stripe held.
func (w *Waker) sendAnswers() {
	for _, a := range w.answers {
		a.send()
	}
	clear(w.answers)
	w.answers = w.answers[:0]
}

func (a answer) send() {
	if a.restart {
		a.t.Restart()
		return
	}
	a.t.wake(func(w *resp.Writer) {
		if a.offset != 0 {
			a.t.Client.Sess.WriteOffset = a.offset
		}
		w.Raw(a.reply)
		if a.overflowed {
			w.SetOverflowed(true)
		}
	})
}

// Redirect ends the waits for keys that this node no longer serves. Each of the loops checks its share of the stripes.
func (w *Waker) Redirect(loop, loops int) {
	for stripe := loop; stripe < w.store.Stripes(); stripe += loops {
		if !w.host.Lock(w.only(slot.Slot(stripe))...) {
			continue // at the next tick
		}
		for _, t := range w.blocked.stripes[stripe].tickets(func(t *Ticket) bool { return endsWait(w.host.Route(t)) }) {
			v := w.host.Route(t)
			if !endsWait(v) {
				continue
			}
			w.blocked.remove(t)
			w.reply.Max = 0
			w.host.Refuse(t, &w.reply, v.Err)
			w.answers = append(w.answers, w.takeAnswer(t))
		}
		w.host.Unlock()
		w.sendAnswers()
	}
}

// endsWait reports whether a verdict unblocks a client. TRYAGAIN does not: a redirection follows when the slot has moved.
func endsWait(v command.Verdict) bool { return v.Kind == command.Refuse && v.Err != resp.ErrTryAgain }
