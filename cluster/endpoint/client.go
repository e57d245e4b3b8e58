package endpoint

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// ErrOutcomeUnknown means that a request was sent and its link failed before the reply.
var ErrOutcomeUnknown = errors.New("the outcome of a forwarded request is unknown")

// NotRunError means that a request provably did not run.
type NotRunError struct{ Reason resp.Error }

func (e *NotRunError) Error() string { return string(e.Reason) }

// Unwrap returns the error for the client, which is never a redirection.
func (e *NotRunError) Unwrap() error { return finalError(e.Reason) }

// Refusal returns the reason if err says that a node has refused this node's login, which a retry cannot change. Otherwise it returns "".
func Refusal(err error) resp.Error {
	if e, ok := errors.AsType[*NotRunError](err); ok && e.Reason != "" && e.Reason.Code() == "ERR" {
		return e.Reason
	}
	return ""
}

// Call is a request that a handler sends.
type Call struct {
	Argv [][]byte
	// Multi, if not nil, makes the call a transaction of these commands. Argv is then nil, or an EXEC with conditions. The reply is that of EXEC.
	Multi [][][]byte
	// AsNode runs the call with all permissions, instead of the client's user.
	AsNode bool
	// For, with AsNode, is the client's command that the call serves. The receiver refuses the call unless the client may run it there.
	For *command.Command
	// Idempotent allows a retry after a link has failed. Reads imply it.
	Idempotent bool
	// Dedicated gives the call a link of its own. Set it if the call can block or run long. Blocking commands imply it.
	Dedicated bool
	// Redirects says that the command itself may reply ASK or TRYAGAIN, which ToSlot then follows.
	Redirects bool
	// Elapsed is the time that earlier attempts have taken. It is subtracted from the timeout of a blocking command.
	Elapsed time.Duration
	// Admit, if set, decides whether a large reply may arrive. The link calls it on an event loop whenever its lower bound of the
	// size grows, so it must not block. If it refuses, the reply is discarded and the call fails with ErrOutcomeUnknown.
	Admit func(bytes int64) bool
	// DB and Proto override the client's, unless they are nil and 0.
	DB    *int
	Proto int
}

// Reply is one RESP value.
type Reply []byte

// Value decodes the reply.
func (r Reply) Value() resp.Value {
	v, err := resp.NewReader(bytes.NewReader(r), resp.ReadLimits{}).ReadValue()
	if err != nil {
		return resp.Value{Kind: resp.KindError, Str: []byte("ERR unreadable reply from another node: " + err.Error())}
	}
	return v
}

// Err returns the resp.Error that the reply is, or nil.
func (r Reply) Err() error {
	if len(r) > 0 && (r[0] == byte(resp.KindError) || r[0] == byte(resp.KindBulkError)) {
		return r.Value().Err()
	}
	return nil
}

// Client sends the requests of a handler. Its methods may be called concurrently, until the handler returns.
type Client struct {
	// Immutable.
	loop     *loop
	context  forwarding.LinkContext
	proto    int
	tracking bool
	writes   Writes
	primary  netip.AddrPort // see session.Session.ReaderOf

	// Both are nil for NodeClient. What they point to is owned by the loop.
	conn *conn
	task *task

	unblocked atomic.Pointer[bool] // see Unblocked
	unblock   chan struct{}
	watchful  atomic.Bool // liveness.Waiter.Watchful, which saves the handler a visit to the loop; written on the loop

	untracked [][]byte // see Untracked; owned by the handler until it returns
	closing   bool     // see CloseAfterReply; likewise
}

// NodeClient returns a Client that acts as this node, for work that no endpoint client waits for. It may be used after Attach.
func (e *Endpoint) NodeClient() *Client {
	return &Client{loop: e.loops[0], context: forwarding.LinkContext{Flags: forwarding.LinkAsNode}, proto: resp.RESP2}
}

// ClientOf is NodeClient for a user that has logged in on either port. Its calls must set AsNode and For.
func (e *Endpoint) ClientOf(user string, login forwarding.Login) *Client {
	c := e.NodeClient()
	c.context.User, c.context.Login = user, login
	return c
}

func (c *conn) client(untracked bool) *Client {
	cl := &Client{
		loop: c.loop, conn: c, context: c.linkContext(), proto: c.sess.Proto(), tracking: c.sess.Any(session.Tracking),
		writes: Writes{slices.Clone(c.writes.List), c.writes.InDoubt}, unblock: make(chan struct{}), primary: c.sess.ReaderOf,
	}
	if untracked {
		cl.context.Flags |= forwarding.LinkUntracked
	}
	return cl
}

// User is the name of the client's user.
func (c *Client) User() string { return c.context.User }

// Login says how this node admitted the client's user when the request began.
func (c *Client) Login() forwarding.Login { return c.context.Login }

// IsReader reports whether the client is connected to the reader port.
func (c *Client) IsReader() bool { return c.primary.IsValid() }

// ID is the client's CLIENT ID.
func (c *Client) ID() int64 { return c.conn.sess.ID }

// CloseAfterReply closes the client's connection behind the handler's reply.
func (c *Client) CloseAfterReply() { c.closing = true }

// DB is the client's database.
func (c *Client) DB() int { return c.context.DB }

// Proto is the client's protocol.
func (c *Client) Proto() int { return c.proto }

// View returns the current topology.
func (c *Client) View() *topology.View { return c.loop.e.deps.View() }

// SetBlocked shows the client as blocked in INFO and CLIENT LIST until the handler returns, or no longer.
func (c *Client) SetBlocked(on bool) {
	if c.conn != nil {
		c.loop.events.Post(func() { c.conn.setBlocked(c.task, on) })
	}
}

// Unblocked is closed by CLIENT UNBLOCK after SetBlocked. withError may be called after that, and reports the option ERROR.
func (c *Client) Unblocked() (done <-chan struct{}, withError func() bool) {
	return c.unblock, func() bool { return *c.unblocked.Load() }
}

// Shard is a shard that owns slots.
type Shard struct {
	ID      bus.ShardID
	Primary bus.NodeID
	Slot    slot.Slot // its first
	Ranges  []slot.Range
}

// Shards returns the shards in the order of their first slots. It fails if there are none, or if a slot has no owner and
// cluster-require-full-coverage is set.
func (c *Client) Shards() ([]Shard, error) {
	v := c.View()
	var shards []Shard
	for i := range v.Nodes {
		if n := &v.Nodes[i]; len(n.Ranges) > 0 && n.Role == topology.RolePrimary {
			shards = append(shards, Shard{ID: n.Shard, Primary: n.ID, Slot: n.Ranges[0].First, Ranges: n.Ranges})
		}
	}
	if len(shards) == 0 || v.FullCoverage && v.Assigned < slot.Count {
		return nil, resp.ErrClusterDownUnbound
	}
	slices.SortFunc(shards, func(a, b Shard) int { return int(a.Slot) - int(b.Slot) })
	return shards, nil
}

// Backoff paces the retries of one request.
type Backoff struct {
	e      *Endpoint
	client *Client
	retry  retryState
}

// Backoff returns a new Backoff.
func (c *Client) Backoff() *Backoff { return &Backoff{e: c.loop.e, client: c} }

// Wait sleeps until the next attempt. It returns a resp.Error once the retry time has passed since its first call or the unit is
// Abandoned, and another error if the node stops.
func (b *Backoff) Wait(ctx context.Context) error {
	return b.waitAfter(ctx, resp.ErrClusterDown, false)
}

func (b *Backoff) waitAfter(ctx context.Context, reason resp.Error, redirected bool) error {
	if b.e.refusing.Load() {
		return errStopping
	}
	delay, ok := b.retry.next(time.Now(), b.e.deps.Settings().RetryFor, redirected)
	if !ok {
		b.e.Stats.TimedOut.Inc()
		return finalError(reason)
	}
	b.e.Stats.Retried.Inc()
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
		if !b.client.AwaitRetry(ctx) {
			return errDropped
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-b.e.ctx.Done():
		return b.e.ctx.Err()
	}
}

// ToSlot runs a call on the owner of s, and retries it through failovers and migrations. The owner checks that it may serve s even
// if the call has no keys. When the retry time has passed, the error is a resp.Error.
func (c *Client) ToSlot(ctx context.Context, s slot.Slot, call Call) (Reply, error) {
	res, err := c.route(ctx, s, c.prepare(call))
	return res.reply, err
}

// ToNode makes one attempt to run a call on a node, which may be this one.
func (c *Client) ToNode(ctx context.Context, id bus.NodeID, call Call) (Reply, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return c.StartOnNode(id, call).Wait(ctx)
}

// Started is a call that is under way.
type Started struct {
	client  *Client
	attempt attempt
	request *request
	done    chan result
}

// StartOnNode is the first half of ToNode, so that one goroutine can wait for several nodes. Wait must follow.
func (c *Client) StartOnNode(id bus.NodeID, call Call) *Started {
	a := c.prepare(call)
	a.node = id
	return c.start(a)
}

// Wait is the second half of ToNode.
func (s *Started) Wait(ctx context.Context) (Reply, error) {
	c, a := s.client, s.attempt
	res, err := s.result(ctx)
	if err == nil && res.reason == forwarding.LinkMustWait {
		a.dedicated = true
		res, err = c.try(ctx, a)
	}
	if err != nil {
		return nil, err
	}
	return res.reply, res.err()
}

// attempt is an encoded Call and its destination.
type attempt struct {
	context    forwarding.LinkContext
	raw        []byte
	scripts    []*script
	admit      func(bytes int64) bool
	idempotent bool
	dedicated  bool
	redirects  bool
	publishes  bool // it may, and no push says so
	awaitsKeys bool // it is a blocking command with keys
	pinned     bool // it uses the client's own link to the node, which stays open afterwards
	probe      bool // the monitor sends it
	node       bus.NodeID
	link       *link // if set, it replaces node
}

func (c *Client) prepare(call Call) attempt {
	a := attempt{context: c.context, admit: call.Admit, dedicated: call.Dedicated, redirects: call.Redirects, idempotent: true, pinned: c.tracking && !call.AsNode}
	commands := call.Multi
	if commands == nil {
		commands = [][][]byte{call.Argv}
	}
	for _, argv := range commands {
		a.raw = resp.AppendCommand(a.raw, argv...)
		cmd, _ := c.loop.e.table.Find(argv)
		if cmd == nil {
			a.idempotent = false
			continue
		}
		a.scripts = c.loop.e.scripts.needed(a.scripts, cmd, argv)
		a.idempotent = a.idempotent && isRead(cmd)
		a.publishes = a.publishes || publishingOf(cmd) == publishesAlways || publishingOf(cmd) == publishesIfReported && call.Multi != nil
		a.dedicated = a.dedicated || call.Multi == nil && mayBlock(cmd, argv)
		a.awaitsKeys = call.Multi == nil && cmd.Flags&command.Blocking != 0 && cmd.HasKeys()
		if isWait(cmd) {
			a.context.Flags |= forwarding.LinkAllWrites
		}
	}
	if call.Multi != nil {
		if call.Argv == nil {
			a.raw = append(a.raw, execRequest...)
		} else {
			a.raw = resp.AppendCommand(a.raw, call.Argv...)
		}
		a.context.Flags |= forwarding.LinkMulti
		a.context.Queued = len(commands)
	}
	a.idempotent = a.idempotent || call.Idempotent
	if call.AsNode {
		a.context.Flags |= forwarding.LinkAsNode
		if call.For != nil {
			a.context.Command = call.For.LowerName()
		} else {
			a.context.User, a.context.Login = "", 0
		}
	}
	a.context.ElapsedMs = call.Elapsed.Milliseconds()
	if call.DB != nil {
		a.context.DB = *call.DB
	}
	if call.Proto != 0 {
		a.context.Flags = a.context.Flags&^forwarding.LinkRESP3 | protoFlag(call.Proto)
	}
	return a
}

const execRequest = "*1\r\n$4\r\nEXEC\r\n"

// route is the retry loop of ToSlot.
func (c *Client) route(ctx context.Context, s slot.Slot, a attempt) (result, error) {
	e, backoff, began := c.loop.e, c.Backoff(), time.Now().Add(-time.Duration(a.context.ElapsedMs)*time.Millisecond)
	a.context.Flags |= forwarding.LinkSlot | forwarding.LinkReportHolds
	a.context.Slot = s
	var to redirect
	for {
		res := result{reason: resp.ErrClusterDownUnbound}
		a.node = to.node
		if a.node.IsZero() {
			a.node = ownerOf(c.View(), s)
		}
		a.context.Flags &^= forwarding.LinkAsking
		if to.asking {
			a.context.Flags |= forwarding.LinkAsking
		}
		if !a.node.IsZero() {
			var err error
			if res, err = c.try(ctx, a); err != nil {
				return res, err
			}
		}
		if a.redirects {
			if refusal, _ := errors.AsType[resp.Error](res.reply.Err()); refusal.Code() == "ASK" || refusal.Code() == "TRYAGAIN" {
				res = result{reason: refusal}
			}
		}
		res.asking = to.asking
		switch {
		case res.reply != nil:
			return res, nil
		case res.lost && !a.idempotent:
			return res, ErrOutcomeUnknown
		case !e.mayRetry(res.reason):
			return res, res.reason
		case e.failsAtOnce(s, res.reason):
			return res, errShardLost
		}
		if withError := c.unblocked.Load(); withError != nil && a.awaitsKeys {
			return result{reply: unblockedReply(*withError, c.proto)}, nil
		}
		if res.parked {
			backoff = c.Backoff() // the time that it was blocked is not retry time
		}
		if res.resume != nil {
			a.raw = res.resume
		}
		if at, bound := forwarding.LinkScriptSlot(res.reason); bound {
			s, a.context.Slot = at, at
		}
		to = to.after(res.reason)
		a.dedicated = a.dedicated || to.mayWait
		if err := backoff.waitAfter(ctx, res.reason, to.immediate()); err != nil {
			return res, err
		}
		a.context.ElapsedMs = time.Since(began).Milliseconds()
	}
}

// unblockedReply is the reply of a command that CLIENT UNBLOCK has ended while it waited for keys.
func unblockedReply(withError bool, proto int) Reply {
	if withError {
		return errorReply(resp.ErrUnblocked)
	}
	return nullArray(proto)
}

func nullArray(proto int) Reply {
	out := resp.NewWriter(nil, proto)
	out.NullArray()
	return out.Bytes()
}

// try sends a request once. It returns an error only if ctx has ended or the node stops.
func (c *Client) try(ctx context.Context, a attempt) (result, error) {
	if err := ctx.Err(); err != nil {
		return result{}, err
	}
	return c.start(a).result(ctx)
}

func (c *Client) start(a attempt) *Started {
	s := &Started{client: c, attempt: a, done: make(chan result, 1)}
	s.request = &request{raw: a.raw, scripts: a.scripts, call: &callState{task: c.task, admit: a.admit, done: func(res result) { s.done <- res }}}
	c.loop.events.Post(func() { c.send(s.request, s.attempt) })
	return s
}

func (s *Started) result(ctx context.Context) (result, error) {
	l := s.client.loop
	select {
	case res := <-s.done:
		return res, nil
	case <-ctx.Done():
		l.events.Post(s.request.abandon)
		return result{}, ctx.Err()
	case <-l.e.ctx.Done():
		return result{}, l.e.ctx.Err()
	}
}

// send picks the link of an attempt. On the loop.
func (c *Client) send(r *request, a attempt) {
	l, k := c.loop, a.link
	l.refresh()
	if r.blocks() && c.conn.abandoned() {
		r.call.done(result{reason: errDropped})
		return
	}
	if k == nil {
		p := l.byID[a.node]
		switch {
		case p == nil || c.conn != nil && c.conn.closed:
			r.call.done(result{reason: errUnknownNode})
			return
		case a.pinned:
			k = c.conn.pin(p)
		case a.probe:
			k = p.shared(laneProbes)
		case a.dedicated:
			k, r.call.release = p.acquire(), true
		default:
			k = p.shared(laneCalls)
		}
	}
	// A call that is addressed to a node changes no keys there, and the node may be a replica, so WAIT must not cover it.
	r.call.conn, r.call.routed = c.conn, a.link != nil || a.context.Flags&forwarding.LinkSlot != 0
	if c.conn != nil && !a.idempotent && r.call.routed {
		r.writesTo = k.peer.node
	}
	if c.conn != nil && a.publishes {
		c.conn.notePublish(k.peer.node.ID)
	}
	if !k.shared {
		a.context.Flags |= forwarding.LinkMayWait
	}
	k.send(r, &a.context)
	k.tieWhenWritten()
}

// Link is the connection to one node that holds a client's watches.
type Link struct {
	client *Client
	node   bus.NodeID
	link   *link // owned by the loop
}

// Node returns the node at the other end.
func (k *Link) Node() bus.NodeID { return k.node }

// Do makes one attempt to run a call. If ctx ends first, the link is closed.
func (k *Link) Do(ctx context.Context, call Call) (Reply, error) {
	a := k.client.prepare(call)
	a.link = k.link
	res, err := k.client.try(ctx, a)
	if err != nil {
		return nil, err
	}
	return res.reply, res.err()
}

// isRead reports whether running cmd twice has the effect of running it once.
func isRead(cmd *command.Command) bool {
	return cmd.Flags&(command.ReadOnly|command.Write) == command.ReadOnly || cmd.Dist.Has(dist.Reports|dist.Repeatable)
}

func isWait(cmd *command.Command) bool { return cmd.Dist.Place == dist.WrittenShards }

// mayBlock reports whether a request can hold up its link for an unbounded time.
func mayBlock(cmd *command.Command, argv [][]byte) bool {
	if cmd.Flags&command.Blocking == 0 {
		return cmd.Flags&command.HandsOver != 0 || isWait(cmd)
	}
	return cmd.Group != command.Stream || slices.ContainsFunc(argv, func(word []byte) bool { return command.Is(word, "BLOCK") })
}
