package dispatch

import (
	"cmp"
	"errors"
	"sort"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/barrier"
	"github.com/sextantdb/sextant/resp/dispatch/internal/blocking"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/internal/lockwait"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/resp/tracking"
	"github.com/sextantdb/sextant/store"
)

// client is the source of a series of requests: a connection, or a part of the node such as an Applier. It is owned by the goroutine
// of its worker. At most one of its requests is unanswered: pending, blocked or running as a job.
type client struct {
	sess session.Session

	// Immutable after construction.
	conn   *server.Conn // nil for an Applier
	face   command.Conn // conn as handlers see it; nil for an Applier
	d      *Dispatcher
	out    *resp.Writer
	policy policy
	audit  *clientAudit // nil if the client is not audited

	blocked blocking.Client // has its own rules

	// Made on the client's loop when it is first needed; read by anyone.
	subs       atomic.Pointer[channel.Subscriber]
	cache      atomic.Pointer[tracking.Client]
	forwarding atomic.Pointer[forwarding.Hook] // see hook

	// Owned by the client's loop.
	w      *worker // of that loop
	denied bool    // protected mode applies while it has no user
	cost   cost    // as last published

	pending  pending // valid unless waitsFor is notWaiting
	waitsFor waitReason
	waiter   barrier.Waiter // of pending
	window   windowUse
	job      *job // the command that it is suspended for
	queueing queueing
	lockWait
	retries int // its functions in lockWaits, which keep it on this loop
}

func clientOf(sc *server.Conn) *client { return sc.Context.(*client) }

// hook returns the state that the cluster endpoint adds to the client. It is nil for an ordinary client. Any goroutine.
func (c *client) hook() *forwarding.Hook { return c.forwarding.Load() }

// worker returns the worker for the client's next request. That is the inner one while a slow script lets the loop serve others.
func (c *client) worker() *worker {
	if c.w.scripts.Running() {
		return c.w.innerWorker()
	}
	return c.w
}

// addr is the client's address. For a link it is that of the endpoint client.
func (c *client) addr() string { return cmp.Or(c.hook().ClientAddr(), c.conn.Addr()) }

// view is how the client sees expired keys. While clients are paused nothing may change, so
// keys whose time has come are hidden as on a replica and stay.
func (c *client) view(d *Dispatcher, gates Gate) store.View {
	if c.policy.seesExpired {
		return store.ViewStream
	}
	v := d.gates.View()
	if v == store.ViewPrimary && gates&(GatePause|gate.Standby) != 0 {
		return store.ViewReplica
	}
	return v
}

// ErrCrossProtocol closes a connection that speaks HTTP: a web page makes a browser inside the
// network post commands to us, line by line. Nothing behind the first such line is run.
var ErrCrossProtocol = errors.New("HTTP request on the client port")

func crossProtocol(word []byte) bool { return command.Is(word, "POST") || command.Is(word, "HOST:") }

// face adapts a connection for handlers.
type face struct{ c *server.Conn }

func (f face) Addr() string     { return f.c.Context.(*client).addr() }
func (f face) LoopIndex() int   { return f.c.Loop().Index() }
func (f face) CloseAfterReply() { f.c.CloseAfterReply() }
func (f face) Push(b []byte)    { f.c.PushFrom(f.c.Loop(), b) }
func (f face) TakePushes()      { f.c.TakePushes() }
func (f face) SetProto(p int)   { f.c.SetProto(p) }

// PeekRequests lets a subscription see those that follow it in a pipeline.
func (f face) PeekRequests(visit func(argv [][]byte) bool) { server.PeekRequests(f.c, visit) }

func (f face) SetPubSub(on bool) {
	class := server.ClassNormal
	if on {
		class = server.ClassPubSub
	}
	f.c.SetClass(class)
}

// Opened implements server.Handler.
func (d *Dispatcher) Opened(sc *server.Conn) {
	c := d.workers[sc.Loop().Index()].newClient(connectionPolicy, &sc.Out)
	c.conn, c.face, c.waiter.Client = sc, face{sc}, barrierClient{c}
	c.blocked = blocking.Client{Conn: sc, Sess: &c.sess, Owner: ticketOwner{c}}
	var f session.Flags
	if sc.Unix() {
		f |= session.Unix
	}
	if addr := sc.Addr(); addr != "" && addr[0] == '[' {
		f |= session.IPv6
	}
	if sc.TLS() {
		f |= session.TLS
	}
	c.sess.Init(int64(sc.ID()), nil, f)
	c.audit = d.newClientAudit(sc)
	sc.Context = c
	if sc.Endpoint() {
		d.openEntry(c)
	}
	d.mu.Lock()
	d.mu.clients[c.sess.ID] = c
	waits := d.awaitLoginsLocked(c)
	d.mu.Unlock()
	if !waits {
		d.loginImplicitly(c)
	}
}

// Command implements server.Handler.
func (d *Dispatcher) Command(sc *server.Conn, argv [][]byte) {
	c := sc.Context.(*client)
	l := sc.Loop()
	w := c.worker()
	w.enterRound(l)
	if w.turn != l.Turn {
		w.turn, w.ended, w.turnEnd = l.Turn, 0, 0
	}
	before := c.sess.Account()
	if c.audit != nil {
		c.audit.nextRequest()
	}
	c.out.Proto = c.sess.Proto()
	w.client = c // admission needs it, to audit a denial and to throttle after an eviction
	w.noted, w.request.argv, w.request.encoded = l.Note, argv, l.Request
	switch h := c.hook(); {
	case h != nil:
		h.Serve(hookPath{c}, argv)
	case before == nil && c.denied:
		w.serveDenied(c, argv)
	default:
		w.serve(c, argv)
	}
	w.noted, w.request.request = server.Note{}, request{}
	w.holdReply(c)
	if w.ended > w.turnEnd {
		sc.EndTurn()
	}
	c.updateLoginLimits(before)
	if c.sessionChanged() {
		c.updateCost()
	}
}

// updateLoginLimits lifts or restores the limits of an unauthenticated connection if a request has logged the client in or out.
// before is the account that the client had before the request.
func (c *client) updateLoginLimits(before *acl.Account) {
	if now := c.sess.Account(); before != now {
		c.conn.SetUnauthenticated(now == nil && !c.hook().IsLink())
	}
}

// Movable reports whether a connection may change loops between two requests. The clients and links of the endpoint may not, because
// they share the state of their loop.
func (d *Dispatcher) Movable(sc *server.Conn) bool {
	c := clientOf(sc)
	return c.hook() == nil && c.waitsFor == notWaiting && c.retries == 0 && c.job == nil && c.blocked.Ticket() == nil
}

// Moved gives a connection the worker of its new loop.
func (d *Dispatcher) Moved(sc *server.Conn) { clientOf(sc).w = d.workers[sc.Loop().Index()] }

// wrote lets the reply to a write command wait for the AOF. While a disk error refuses writes, a command such as EVAL can still
// journal an expiry, and must not fail because of that.
func (c *client) wrote(gates Gate) {
	if gates&GateDisk == 0 {
		c.conn.Wrote()
	}
}

// BeforeWrite implements server.Handler.
func (d *Dispatcher) BeforeWrite(l *server.Loop) {
	w := d.workers[l.Index()]
	if len(w.waits.retries) > 0 && !w.scripts.Running() { // not in an interlude
		if w.enterRound(l); w.waits.runRetries() {
			l.WakeAt(l.Mono + lockwait.RetryNs)
		}
	}
	w.endRound()
	w.tally()
	if w.inner != nil {
		w.inner.endRound()
		w.inner.tally()
	}
	d.housekeeping.FlushInvalidations(l)
	w.unshipped = false
	d.shipper.Ship()
	if p := d.rounds.Load(); p != nil && (*p).RoundEnded(l) {
		l.Again()
	}
}

// Closed implements server.Handler.
func (d *Dispatcher) Closed(sc *server.Conn, why error) {
	c := sc.Context.(*client)
	d.mu.Lock()
	delete(d.mu.clients, c.sess.ID)
	d.mu.Unlock()
	if t := c.blocked.Ticket(); t != nil {
		t.Abandon()
	}
	if c.job != nil {
		c.job.cancel()
	}
	if c.hook().IsLink() {
		d.Stats.Links.Add(-1)
	}
	c.hook().Closed()
	c.audit.closed()
	c.cancelWait()
	c.w.discard(c)
	d.EndMonitor(&c.sess)
	d.endImportStream(&c.sess)
	if s := c.subs.Load(); s != nil {
		s.Close()
	}
	d.untrack(c)
	if cache := c.cache.Load(); cache != nil {
		cache.Close()
	}
	c.setCost(cost{})
	if why != server.ErrDetached { // else it lives on with another owner
		c.sess.Set(session.Closing)
	}
}

// each calls f for every client that is not about to be closed, by ascending ID.
func (d *Dispatcher) each(f func(*client)) {
	d.mu.Lock()
	all := make([]*client, 0, len(d.mu.clients))
	for _, c := range d.mu.clients {
		if !c.conn.Doomed() {
			all = append(all, c)
		}
	}
	d.mu.Unlock()
	sort.Slice(all, func(i, j int) bool { return all[i].sess.ID < all[j].sess.ID })
	for _, c := range all {
		f(c)
	}
}

// find returns the client with this ID, or nil.
func (d *Dispatcher) find(id int64) *client {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.clients[id]
}

// Each calls f for every connected client by ascending ID until f returns false. Any
// goroutine; of s and c only what is marked so may be used. The links of endpoints are left out.
func (d *Dispatcher) Each(f func(s *session.Session, c *server.Conn) bool) {
	more := true
	d.each(func(c *client) { more = more && (c.hook().IsLink() || f(&c.sess, c.conn)) })
}

// Client returns the client with this ID. Any goroutine.
func (d *Dispatcher) Client(id int64) (*session.Session, *server.Conn, bool) {
	c := d.find(id)
	if c == nil {
		return nil, nil, false
	}
	return &c.sess, c.conn, true
}

// Detach takes the connection a handler was called on away from its loop; see
// server.Conn.Detach.
func Detach(c *command.Ctx) (*server.Detached, error) {
	f, ok := c.Conn.(face)
	if !ok {
		return nil, errors.New("a client without a connection cannot be detached")
	}
	return f.c.Detach()
}
