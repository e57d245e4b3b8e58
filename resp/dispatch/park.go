package dispatch

import (
	"bytes"
	"math"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// ticket is one parked client. One that waits for keys is guarded by their stripes: see wake.go.
// Of the others, whoever moves state away from parked decides how it is woken.
type ticket struct {
	// Immutable once the stripes of the call that parked are unlocked.
	w      *waker // of the client's worker
	c      *client
	p      command.Park
	cmd    *command.Command
	silent bool        // the client does not want the reply (CLIENT REPLY)
	timer  *time.Timer // set by start, on the client's loop
	until  int64       // when the timeout ends, on Dispatcher.clock; 0 if there is none
	bytes  int64       // Park.Bytes, and the queues and classes that it created

	// The same, only with Park.Keys.
	seq      uint64 // order of parking
	db       int
	argv     [][]byte    // own copy of the call to be run again
	slots    []slot.Slot // of all keys the call names
	asking   bool        // the call came with ASKING
	readOnly bool        // the client is in READONLY mode

	// Guarded by the stripes of slots; only with Park.Keys.
	places []place // where it stands; nil: it has ended
	ns     int64   // time the call took so far

	state atomic.Int32 // without Park.Keys
}

// States of a ticket without keys.
const (
	parked int32 = iota
	ended
)

// park suspends the client of the running command. A woken command that parks again keeps its ticket.
func (w *waker) park(c *command.Ctx, p command.Park) command.Ticket {
	if t := w.again; t != nil {
		w.stays = true
		return t
	}
	if !w.cur.client.policy.mayWait {
		p.TimedOut(c.Out)
		return timedOut{}
	}
	if len(p.Keys) > 0 && !w.host.MayKeep(parkBytes(c.Argv, p.Keys)) {
		c.Fail(command.ErrClientState)
		return timedOut{}
	}
	if f := w.cur.client.forwarding; f != nil {
		f.shorten(&p)
	}
	until := w.keepDeadline(&p)
	t := &ticket{
		w: w, c: w.cur.client, p: p, until: until, bytes: p.Bytes, cmd: c.Cmd, db: c.Txn.DB(), asking: w.cur.asking, readOnly: w.cur.client.sess.Any(session.ReadOnly),
		silent: w.cur.client.sess.Any(session.ReplySkipping | session.ReplyOff),
	}
	w.parked = t
	w.cur.client.ticket = t
	w.cur.client.waiting.Store(p.Data || len(p.Keys) > 0)
	w.cur.client.sess.Set(session.Blocked)
	w.cur.client.conn.Pause()
	if p.TimeoutMs > 0 {
		w.stats.BlockedInTime.Add(1)
	}
	if len(p.Keys) > 0 {
		call := p.Again
		if call == nil {
			call = c.Argv
		}
		t.argv = cloneArgv(call)
		w.blocked.add(t, &w.cur.txn, w.cur.slots)
		t.p.Keys, t.p.Again, t.p.After = nil, nil, nil // they alias the read buffer
	}
	w.cur.client.updateCost()
	w.stats.Blocked.Add(1) // last: whom it counts is in all queues
	return t
}

// startParked starts the wait of the command that has just parked. REQUIRES: there is one, and no stripe is held.
func (w *waker) startParked() {
	t := w.parked
	w.parked = nil
	t.start()
	if t.c.forwarding != nil {
		t.announce()
	}
}

// totalTime returns the time of all runs of the command whose latest run took ns. done is false while it waits for keys.
func (w *waker) totalTime(ns int64) (total int64, done bool) {
	t := w.again
	if t == nil {
		if t = w.parked; t == nil || !t.keyed() {
			return ns, true
		}
	}
	t.ns += ns
	return t.ns, t == w.again && !w.stays
}

// keepDeadline returns when the timeout of p ends, or 0. A call that was parked before it had to wait for its slot keeps its deadline.
func (w *waker) keepDeadline(p *command.Park) int64 {
	const ms = int64(time.Millisecond)
	if p.TimeoutMs <= 0 || p.TimeoutMs > math.MaxInt64/2/ms {
		return 0
	}
	now := w.clock()
	if until := w.cur.client.parkedUntil; until != 0 {
		p.TimeoutMs = max(min(p.TimeoutMs, (until-now+ms-1)/ms), p.RetryMs+1)
	}
	return now + p.TimeoutMs*ms
}

// start begins the time-out, once the stripes are unlocked. On the client's loop, as all below
// but Finish.
func (t *ticket) start() {
	if t.p.RetryMs > 0 {
		t.timer = time.AfterFunc(time.Duration(t.p.RetryMs)*time.Millisecond, func() { t.c.conn.Do(t.startOver) })
	} else if t.p.TimeoutMs > 0 {
		limit := min(t.p.TimeoutMs, math.MaxInt64/int64(time.Millisecond))
		t.timer = time.AfterFunc(time.Duration(limit)*time.Millisecond, func() {
			t.c.conn.Do(func() { t.end(t.p.TimedOut, "", false) })
		})
	}
}

// startOver implements command.Park.RetryMs.
func (t *ticket) startOver() {
	if won, later := t.claim(); won {
		t.walkAnew()
	} else if later {
		postLater(t.c.conn.Do, t.startOver)
	}
}

// Finish implements command.Ticket.
func (t *ticket) Finish(reply func(w *resp.Writer)) bool {
	if t.keyed() || !t.state.CompareAndSwap(parked, ended) {
		return false
	}
	t.uncount()
	t.wake(reply)
	return true
}

func (t *ticket) keyed() bool { return t.seq != 0 }

// claim ends the ticket if nobody has; its holder is told. later says that it could not be asked yet: a script holds the
// stripes.
func (t *ticket) claim() (won, later bool) {
	if t.keyed() {
		if !t.w.host.reach(t.slots...) {
			return false, true
		}
		won = t.places != nil
		if won {
			t.w.blocked.remove(t)
		}
		t.w.cur.txn.End()
		return won, false
	}
	won = t.state.CompareAndSwap(parked, ended)
	if won {
		t.uncount()
		if t.p.Gone != nil {
			t.p.Gone()
		}
	}
	return won, false
}

// end answers the client of a ticket that has not ended as when its time is up, or err when
// that is not empty.
func (t *ticket) end(timedOut func(w *resp.Writer), err resp.Error, closing bool) {
	won, later := t.claim()
	if later {
		postLater(t.c.conn.Do, func() {
			if t.c.ticket == t {
				t.end(timedOut, err, closing)
			}
		})
	}
	if won {
		t.wakeNow(func(w *resp.Writer) {
			if err == "" && t.keyed() {
				t.w.host.countUnserved(t, "")
			}
			if err == "" {
				timedOut(w)
			} else {
				t.unblocked(w, err, closing)
			}
		})
	}
}

// unblocked answers that the client was woken by force.
func (t *ticket) unblocked(w *resp.Writer, err resp.Error, closing bool) {
	if t.keyed() {
		t.w.host.countUnserved(t, err)
	}
	w.Error(err)
	if closing {
		t.c.conn.CloseAfterReply()
	}
}

// wake sends the reply of a ticket that has ended. Any goroutine.
func (t *ticket) wake(reply func(w *resp.Writer)) {
	t.c.conn.Do(func() { t.wakeNow(reply) }) // dropped when the connection has been closed
}

func (t *ticket) wakeNow(reply func(w *resp.Writer)) {
	t.leave()
	out := t.c.out
	out.Proto = t.c.sess.Proto()
	mark := out.Len()
	reply(out)
	if t.p.Data && t.c.isLink.Load() && t.c.conn.Closing() { // a demotion has ended a WAIT, which the new primary can answer
		discardReply(out, mark)
		declineRest(t.c)
		return
	}
	if t.c.sessionChanged() { // a subscription that waited for the other nodes
		t.c.updateCost()
	}
	if n := out.Len() - mark; !t.keyed() && n > 0 && n < resp.ChunkBytes && out.From(mark)[0] == '-' { // From would copy a long reply
		t.w.observer.Failed(t.w.cur.index, t.cmd, resp.Error(bytes.TrimSpace(out.From(mark+1))))
	}
	if t.silent {
		discardReply(out, mark)
	}
	if t.keyed() || t.p.Data || t.cmd.Flags&command.Write != 0 {
		t.w.host.holdWoken(t.c)
	}
	t.c.conn.Resume()
}

// walkAnew runs the call of a ticket that has ended as if it had just come, but with the same deadline.
func (t *ticket) walkAnew() {
	t.leave()
	c := t.c
	c.postponed, c.asking, c.parkedUntil = t.argv, t.asking, t.until
	if t.silent {
		c.sess.Set(session.ReplySkip)
	}
	c.sess.Set(session.Blocked)
	t.w.stats.Blocked.Add(1)
	c.retry()
}

// abandon ends the ticket of a connection that was closed.
func (t *ticket) abandon() {
	t.leave()
	t.forsake()
}

func (t *ticket) forsake() {
	if _, later := t.claim(); later {
		postLater(t.c.conn.Loop().Post, t.forsake)
	}
}

func (t *ticket) leave() {
	if t.timer != nil {
		t.timer.Stop()
	}
	t.c.ticket = nil
	t.c.updateCost()
}

// uncount makes the numbers right when a ticket ends. By whoever ends it.
func (t *ticket) uncount() {
	t.c.waiting.Store(false)
	t.c.sess.Clear(session.Blocked)
	t.w.stats.Blocked.Add(-1)
	if t.p.TimeoutMs > 0 {
		t.w.stats.BlockedInTime.Add(-1)
	}
}
