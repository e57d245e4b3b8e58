package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/resp/tracking"
)

// Entry is an endpoint client as its Forwarder sees it. Its methods must be called on the client's loop, and those that take a
// request only inside Forwarder.Request.
type Entry struct {
	c       *client
	blocked int64 // its share of Stats.Blocked
}

func (d *Dispatcher) openEntry(c *client) {
	h := forwarding.NewEntry(c.conn, &c.sess)
	c.forwarding.Store(h)
	h.Open(d.endpoint.Open(&Entry{c: c}))
}

// Session returns the client's session.
func (e *Entry) Session() *session.Session { return &e.c.sess }

// Conn returns the client's connection.
func (e *Entry) Conn() *server.Conn { return e.c.conn }

// Find looks up the command of a request and checks its arity.
func (e *Entry) Find(argv [][]byte) (*command.Command, resp.Error) {
	return e.c.worker().finder.Find(argv)
}

// Run executes a request on this node, as the ordinary port would.
func (e *Entry) Run(argv [][]byte) { e.c.worker().serve(e.c, argv) }

// TryRun is Run if this node can execute the request at once. Otherwise it has no effect and returns false.
func (e *Entry) TryRun(argv [][]byte) bool {
	w := e.c.worker()
	ran := e.c.hook().TryServe(hookPath{e.c}, argv)
	if !ran {
		w.need = need{}
	}
	return ran
}

// TryRead is TryRun for a read that this node may also serve as a replica.
func (e *Entry) TryRead(argv [][]byte) bool {
	h := e.c.hook()
	h.SetAnyCopy(true)
	ran := e.TryRun(argv)
	h.SetAnyCopy(false)
	return ran
}

// RepliesWait reports whether the replies of this node may be held for a commit, so that they must stay in the connection's output.
func (e *Entry) RepliesWait() bool { return e.c.w.d.commit.Load() != nil }

// Accept starts a request that will not be passed to Run. It returns whether CLIENT REPLY suppresses the reply, and whether
// CLIENT CACHING preceded the request.
func (e *Entry) Accept(cmd *command.Command) (silent, caching bool) {
	s := &e.c.sess
	if cmd != nil {
		s.SetLastCommand(cmd.LowerNameRef())
	}
	if !s.Any(session.ReplySkip | session.ReplyOff | session.TrackCaching) {
		return false, false
	}
	silent, caching = s.Any(session.ReplySkip|session.ReplyOff), s.Any(session.TrackCaching)
	s.Clear(session.ReplySkip)
	if !s.Any(session.Multi) || cmd != nil && cmd.Flags&command.Queued != 0 {
		s.Clear(session.TrackCaching)
	}
	return silent, caching
}

// Admit checks the client's authentication, permissions and mode. It ignores the state of this node's data.
func (e *Entry) Admit(cmd *command.Command, argv [][]byte) resp.Error {
	return e.c.worker().refusal(e.c, cmd, argv, cmd.Flags, 0)
}

// Reject writes and counts a refusal, which also fails an open transaction. cmd is nil for an unknown command.
func (e *Entry) Reject(cmd *command.Command, argv [][]byte, err resp.Error) {
	if cmd == nil && crossProtocol(argv[0]) {
		e.c.conn.Close(ErrCrossProtocol)
		return
	}
	e.c.worker().reject(e.c, cmd, err)
}

// Queue adds a command to the open transaction and writes QUEUED.
func (e *Entry) Queue(cmd *command.Command, argv [][]byte) { e.c.worker().queue(e.c, cmd, argv) }

// SetCost reports the memory that the Forwarder holds for the client.
func (e *Entry) SetCost(bytes int64) {
	e.c.hook().SetBytes(bytes)
	e.c.updateCost()
}

// SetBlocked shows the client as blocked in INFO and CLIENT LIST, or no longer. counted says that a link to this node is blocked
// for the client and already counts in blocked_clients.
func (e *Entry) SetBlocked(on, counted bool) {
	c := e.c
	c.blocked.Waiting.Store(on)
	if on {
		c.sess.Set(session.Blocked)
	} else {
		c.sess.Clear(session.Blocked)
	}
	var n int64
	if on && !counted {
		n = 1
	}
	c.w.d.Stats.Blocked.Add(n - e.blocked)
	e.blocked = n
}

// TrackedPrefixes returns the prefixes of CLIENT TRACKING BCAST.
func (e *Entry) TrackedPrefixes() []string {
	if cache := e.c.cache.Load(); cache != nil {
		return e.c.w.d.tracking.PrefixesOf(cache)
	}
	return nil
}

// Invalidate passes an invalidation to the client, or to the client that it redirects to. nil keys mean all keys.
func (e *Entry) Invalidate(keys [][]byte) {
	if c := e.c; c.sess.Any(session.Tracking) {
		c.w.d.tracking.Relay(c.conn.Loop(), c, tracking.State{On: true, Redirect: c.sess.Redirect()}, keys)
	}
}
