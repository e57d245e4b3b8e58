package blocking

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// Owner is the interface through which this package calls the dispatcher for one connection, on that connection's event loop.
type Owner interface {
	// TicketChanged reports a new result of Client.Ticket.
	TicketChanged()
	// Answer appends the reply of a ticket that has ended to the client's output, and resumes the client.
	Answer(t *Ticket, reply func(w *resp.Writer))
	// Restart runs the command of a ticket that has ended as a new request. It must pass deadline in the next Origin.
	Restart(t *Ticket, deadline int64)
	// Later is Host.Later for a function that needs the connection, like server.Conn.Do.
	Later(f func())
}

// Client is the blocking state of one connection.
type Client struct {
	// Immutable.
	Conn  *server.Conn
	Sess  *session.Session
	Owner Owner

	// Waiting is set on the client's loop while it waits for data, and cleared by the goroutine that ends the ticket.
	Waiting atomic.Bool

	ticket *Ticket // owned by the client's loop
}

// Ticket returns the client's ticket until the client has been answered, and otherwise nil. On the client's loop.
func (c *Client) Ticket() *Ticket { return c.ticket }

// Origin describes the request whose command parks.
type Origin struct {
	Client   *Client
	Slots    []slot.Slot // of all keys that it names
	Asking   bool
	Deadline int64 // see Owner.Restart; otherwise 0
}

// Ticket represents one blocked command, and ends exactly once. A wait for keys ends under their stripes. Any other wait ends for the
// goroutine that swaps the field state.
type Ticket struct {
	// Immutable once the stripes of the call that parked are unlocked.
	Client *Client
	Cmd    *command.Command
	Silent bool   // the client does not want the reply (CLIENT REPLY)
	w      *Waker // of the client's worker
	p      command.Park
	timer  *time.Timer // set by start, on the client's loop
	until  int64       // when the timeout ends, on Waker.clock; 0 if there is none
	bytes  int64       // Park.Bytes, and the queues and classes that it created

	// The same, only with Park.Keys.
	DB       int
	Argv     [][]byte    // own copy of the call to be run again
	Slots    []slot.Slot // of all keys the call names
	Asking   bool        // the call came with ASKING
	Caching  bool        // the call came after CLIENT CACHING
	readOnly bool        // the client is in READONLY mode
	seq      uint64      // order of parking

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

// ParkAgain keeps the ticket of a woken command that finds no data, and returns it. REQUIRES: Rerunning.
func (w *Waker) ParkAgain() *Ticket {
	w.stays = true
	return w.again
}

// Park suspends the client of the running command. StartParked must follow. REQUIRES: not Rerunning.
func (w *Waker) Park(c *command.Ctx, p command.Park, from Origin) *Ticket {
	until, client := w.keepDeadline(&p, from.Deadline), from.Client
	t := &Ticket{
		w: w, Client: client, p: p, until: until, bytes: p.Bytes, Cmd: c.Cmd, DB: c.Txn.DB(), Asking: from.Asking,
		readOnly: client.Sess.Any(session.ReadOnly), Silent: client.Sess.Any(session.ReplySkipping | session.ReplyOff),
		Caching: client.Sess.Any(session.TrackCaching),
	}
	w.parked, client.ticket = t, t
	client.Waiting.Store(p.Data || len(p.Keys) > 0)
	client.Sess.Set(session.Blocked)
	client.Conn.Pause()
	if p.TimeoutMs > 0 {
		w.blocked.count.WithTimeout.Add(1)
	}
	if len(p.Keys) > 0 {
		call := p.Again
		if call == nil {
			call = c.Argv
		}
		t.Argv = calls.CloneArgv(call)
		w.blocked.add(t, w.txn, from.Slots)
		t.p.Keys, t.p.Again, t.p.After = nil, nil, nil // they alias the read buffer
	}
	client.Owner.TicketChanged()
	w.blocked.count.Clients.Add(1) // last: a counted client is in all queues
	return t
}

// Parked returns the ticket of the running command, or nil if it has not parked.
func (w *Waker) Parked() *Ticket { return w.parked }

// StartParked starts the timeout of the command that has just parked. REQUIRES: there is one, and no stripe is held.
func (w *Waker) StartParked() {
	w.parked.start()
	w.parked = nil
}

// TotalTime returns the time of all runs of the command whose latest run took ns. done is false while it waits for keys.
func (w *Waker) TotalTime(ns int64) (total int64, done bool) {
	t := w.again
	if t == nil {
		t = w.parked
		if t == nil || !t.Keyed() {
			return ns, true
		}
	}
	t.ns += ns
	return t.ns, t == w.again && !w.stays
}

// keepDeadline returns when the timeout of p ends, or 0. A call that was parked before it had to wait for its slot keeps its deadline.
func (w *Waker) keepDeadline(p *command.Park, until int64) int64 {
	const ms = int64(time.Millisecond)
	if p.TimeoutMs <= 0 || p.TimeoutMs > math.MaxInt64/2/ms {
		return 0
	}
	now := w.clock()
	if until != 0 {
		p.TimeoutMs = max(min(p.TimeoutMs, (until-now+ms-1)/ms), p.RetryMs+1)
	}
	return now + p.TimeoutMs*ms
}

// start begins the time-out, once the stripes are unlocked. On the client's loop, like all methods of Ticket
// that do not say otherwise.
func (t *Ticket) start() {
	if t.p.RetryMs > 0 {
		t.timer = time.AfterFunc(time.Duration(t.p.RetryMs)*time.Millisecond, func() { t.Client.Conn.Do(t.startOver) })
	} else if t.p.TimeoutMs > 0 {
		limit := min(t.p.TimeoutMs, math.MaxInt64/int64(time.Millisecond))
		t.timer = time.AfterFunc(time.Duration(limit)*time.Millisecond, func() {
			t.Client.Conn.Do(func() { t.End("", false) })
		})
	}
}

// startOver implements command.Park.RetryMs.
func (t *Ticket) startOver() {
	if t.answered() {
		return
	}
	if won, later := t.claim(); won {
		t.restartNow()
	} else if later {
		t.Client.Owner.Later(t.startOver)
	}
}

// Finish implements command.Ticket. Any goroutine.
func (t *Ticket) Finish(reply func(w *resp.Writer)) bool {
	if t.Keyed() || !t.state.CompareAndSwap(parked, ended) {
		return false
	}
	t.uncount()
	if t.p.Data { // the reply of a wait for replicas has no other effect
		t.Client.Conn.Reply(func() { t.wakeNow(reply) })
	} else {
		t.wake(reply)
	}
	return true
}

// ForData reports whether the command waits for keys or for replicas, and not for its own result.
func (t *Ticket) ForData() bool { return t.Keyed() || t.p.Data }

// TimeoutMs returns the timeout with which the command parked.
func (t *Ticket) TimeoutMs() int64 { return t.p.TimeoutMs }

// Keyed reports whether the command waits for keys.
func (t *Ticket) Keyed() bool { return t.seq != 0 }

// answered reports whether the client has left the ticket. It may have changed loops since, so a late call must not use t.w.
func (t *Ticket) answered() bool { return t.Client.ticket != t }

// claim ends the ticket unless it has ended. later asks for a retry, because the stripes are locked.
func (t *Ticket) claim() (won, later bool) {
	if t.Keyed() {
		if !t.w.host.Lock(t.Slots...) {
			return false, true
		}
		won = t.places != nil
		if won {
			t.w.blocked.remove(t)
		}
		t.w.host.Unlock()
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

// End answers the client as if its timeout had expired, or with err unless that is empty. With closing, an error also disconnects
// the client. It does nothing if the ticket has ended.
func (t *Ticket) End(err resp.Error, closing bool) {
	if t.answered() {
		return
	}
	won, later := t.claim()
	if later {
		t.Client.Owner.Later(func() { t.End(err, closing) })
	}
	if won {
		t.wakeNow(func(w *resp.Writer) {
			if err == "" && t.Keyed() {
				t.w.host.Unserved(t, t.ns, "")
			}
			if err == "" {
				t.p.TimedOut(w)
			} else {
				t.unblocked(w, err, closing)
			}
		})
	}
}

// unblocked answers that the client was woken by force.
func (t *Ticket) unblocked(w *resp.Writer, err resp.Error, closing bool) {
	if t.Keyed() {
		t.w.host.Unserved(t, t.ns, err)
	}
	w.Error(err)
	if closing {
		t.Client.Conn.CloseAfterReply()
	}
}

// wake sends the reply of a ticket that has ended. Any goroutine.
func (t *Ticket) wake(reply func(w *resp.Writer)) {
	t.Client.Conn.Do(func() { t.wakeNow(reply) }) // dropped when the connection has been closed
}

func (t *Ticket) wakeNow(reply func(w *resp.Writer)) {
	t.leave()
	t.Client.Owner.Answer(t, reply)
}

// Restart runs the command of a ticket that has ended as a new request with the same deadline. Any goroutine.
func (t *Ticket) Restart() { t.Client.Conn.Do(t.restartNow) }

func (t *Ticket) restartNow() {
	t.leave()
	t.Client.Owner.Restart(t, t.until)
}

// Withdraw ends a wait for data without a reply. It returns false if the command has run and waits for its result, if the reply is on
// its way, or if the stripes are locked.
func (t *Ticket) Withdraw() (won bool) {
	if t.ForData() {
		won, _ = t.claim()
		if won {
			t.leave()
		}
	}
	return won
}

// Abandon ends the ticket of a connection that was closed.
func (t *Ticket) Abandon() {
	t.leave()
	t.forsake()
}

func (t *Ticket) forsake() {
	won, later := t.claim()
	resultDropped := !won && !t.ForData() // Finish came first, but the reply function will not run
	if later {
		t.w.host.Later(t.forsake)
	} else if resultDropped && t.p.Gone != nil {
		t.p.Gone()
	}
}

func (t *Ticket) leave() {
	if t.timer != nil {
		t.timer.Stop()
	}
	t.Client.ticket = nil
	t.Client.Owner.TicketChanged()
}

// uncount makes the numbers right when a ticket ends.
func (t *Ticket) uncount() {
	t.Client.Waiting.Store(false)
	t.Client.Sess.Clear(session.Blocked)
	t.w.blocked.count.Clients.Add(-1)
	if t.p.TimeoutMs > 0 {
		t.w.blocked.count.WithTimeout.Add(-1)
	}
}
