package dispatch

import (
	"cmp"
	"context"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// link is a connection over which an entry node forwards the requests of its endpoint clients. Each request gets exactly one
// reply, except contexts, scripts and the queued commands of a transaction, which get none. Owned by the client's loop.
type link struct {
	login      *acl.Account         // the user that opened it
	mayForward func(*acl.User) bool // reports whether a version of login may have a link
	checked    *acl.User            // the last version that passed
	closed     chan struct{}        // immutable; closed with the connection

	origin     string       // see LinkFromNode
	user       *acl.Account // named by the last context that named an existing one
	addr       []byte       // of the endpoint client
	name       []byte       // of the endpoint client
	batchStart int64        // outputEnd when the current batch began
	batchNs    int64        // spent on the slow commands of the current batch
	queued     int          // commands of the transaction that are still to come
	err        resp.Error   // fails the next request that gets a reply

	confined  bool      // the current batch has a version request
	versioned *slot.Set // the slots of that request
}

// nodeAccount has all permissions. It is in no list of users, so it never changes.
var nodeAccount = acl.NewList().Default()

// maxLinkOutput is the unsent output at which a link's further requests wait. Output limits apply to each reply instead.
const maxLinkOutput = 4 << 20

// maxBatchOutput is the size of a batch's replies at which its other requests are skipped. The entry node must buffer all replies
// that it has asked for, even if its client does not read them.
const maxBatchOutput = 4 << 20

// The rest of a batch is also skipped when its commands of slowCommandNs or more have taken maxBatchNs, because the requests of other
// clients wait behind it.
const (
	slowCommandNs = 20e3
	maxBatchNs    = 8e6
)

// outputEnd returns the number of bytes that have been written to a connection.
func outputEnd(sc *server.Conn) int64 { return sc.Sent() + int64(sc.Pending()) }

var overflowReply = []byte(string(LinkOverflow) + "ERR The reply exceeds client-output-buffer-limit or maxmemory-clients on the node that owns the key\r\n")

// MayForward returns a function that reports whether a user may open a link with this call, and keep it. A link has all
// permissions, so the permission for the call alone is enough only for nodeUser, which returns "" if there is none.
func MayForward(cmd *command.Command, argv [][]byte, nodeUser func() string) func(*acl.User) bool {
	argv = cloneArgv(argv)
	return func(u *acl.User) bool {
		why, _ := cmd.Permission(u, argv, new([]command.KeyRef))
		return u.MayAll() || why == acl.Allowed && u.Name != "" && u.Name == nodeUser()
	}
}

// AcceptLink turns the connection that a handler was called on into a link, which has all permissions. The link is closed at
// its next request if its user is deleted, or changed so that mayForward returns false.
func (d *Dispatcher) AcceptLink(c *command.Ctx, mayForward func(*acl.User) bool) bool {
	f, ok := c.Conn.(face)
	if !ok || f.c.Context.(*client).forwarding != nil {
		return false
	}
	d.startLink(f.c.Context.(*client), c.Sess.Account(), mayForward)
	return true
}

// LinkOrigin returns the id of the entry node that has opened a link, or "" if it has not given one. On the link's loop.
func LinkOrigin(sc *server.Conn) string { return sc.Context.(*client).forwarding.link.origin }

// DeclineLink declines the unanswered requests of a link, including a blocked one, and closes it. Any goroutine.
func DeclineLink(sc *server.Conn) {
	sc.Do(func() {
		c := sc.Context.(*client)
		c.w.d.closeLink(c)
	})
}

// AcceptOwnLink turns a connection from this node itself into a link, which has all permissions. On the connection's loop.
func (d *Dispatcher) AcceptOwnLink(sc *server.Conn) {
	sc.SetUnauthenticated(false)
	d.startLink(sc.Context.(*client), nodeAccount, (*acl.User).MayAll)
}

func (d *Dispatcher) startLink(c *client, login *acl.Account, mayForward func(*acl.User) bool) {
	c.forwarding = &forwarding{declines: true, link: &link{login: login, mayForward: mayForward, closed: make(chan struct{})}}
	c.isLink.Store(true)
	c.sess.SetAccount(login)
	c.sess.Set(session.NoEvict)
	c.sess.Clear(session.Unix) // whether a client is local depends on its own address
	c.conn.SetShared()
	c.conn.CloseOnDoubt()
	c.conn.SetProto(resp.RESP3) // invalidations must be distinguishable from replies in either protocol
	d.Stats.Links.Add(1)
	if d.linksClosing.Load() { // CloseLinks may not have seen isLink
		DeclineLink(c.conn)
	}
}

// addr is the client's address. For a link it is that of the endpoint client.
func (c *client) addr() string {
	if c.isLink.Load() && len(c.forwarding.link.addr) > 0 {
		return string(c.forwarding.link.addr)
	}
	return c.conn.Addr()
}

// ClientName is the name of the client that a handler was called for. For a link it is that of the endpoint client.
func ClientName(c *command.Ctx) string {
	if f, ok := c.Conn.(face); ok {
		if client := f.c.Context.(*client); client.isLink.Load() {
			return string(client.forwarding.link.name)
		}
	}
	return c.Sess.Name()
}

// authorized reports whether the link's user may still forward requests.
func (k *link) authorized() bool {
	u := k.login.User()
	if u == nil || u != k.checked && !k.mayForward(u) {
		return false
	}
	k.checked = u
	return true
}

// awaitOutput postpones the running request until the connection's output has been sent.
func awaitOutput(sc *server.Conn) {
	sc.Yield()
	sc.Pause()
	sc.LimitInput()
	sc.OnDrained(func() {
		sc.UnlimitInput()
		sc.Resume()
	})
}

func (w *worker) serveLink(c *client, argv [][]byte) {
	f, s := c.forwarding, &c.sess
	k := f.link
	switch {
	case !k.authorized():
		writeDeclined(c.out, LinkClosing)
		c.conn.CloseAfterReply()
	case c.conn.Pending() >= maxLinkOutput:
		awaitOutput(c.conn)
	case isLinkContext(argv):
		w.setLinkContext(c, argv[0])
	case len(argv) == 2 && string(argv[0]) == linkScriptWord:
		w.loadForLink(c, argv[1])
	case k.queued > 0:
		k.queued--
		w.queueFromLink(c, argv)
	case f.declined || outputEnd(c.conn)-k.batchStart >= maxBatchOutput || k.batchNs >= maxBatchNs:
		f.declined = true
		s.EndMulti()
		writeDeclined(c.out, LinkSkipped)
	case k.err != "" && s.Any(session.Multi):
		w.discard(c)
		c.out.Error(resp.ErrExecAbortBecause(k.err))
	case k.err != "":
		c.out.Error(k.err)
	case len(argv) == 2 && string(argv[0]) == linkVersionWord:
		w.serveVersion(c, argv[1])
	default:
		flags := f.context.Flags
		if flags&LinkAsking != 0 {
			s.Set(session.AskingOnce)
		}
		if flags&LinkUntracked != 0 {
			s.Set(session.TrackCaching) // the link tracks in OPTOUT mode
		}
		if flags&LinkMayWait != 0 {
			w.serve(c, argv)
		} else if w.serveOrDecline(c, argv); w.took >= slowCommandNs {
			k.batchNs += w.took
		}
	}
}

func (w *worker) setLinkContext(c *client, word []byte) {
	f, s := c.forwarding, &c.sess
	k, x := f.link, &f.context
	addr, name, user, ok := x.parse(word)
	if !ok {
		c.conn.Close(server.ErrProtocol)
		return
	}
	if string(addr) == LinkFromNode {
		k.origin = string(name)
	}
	if x.Flags&LinkChained == 0 {
		f.declined, k.batchStart, k.batchNs, k.confined = false, outputEnd(c.conn), 0, false
	}
	k.addr, k.name, k.queued, k.err = append(k.addr[:0], addr...), append(k.name[:0], name...), 0, ""
	account, forClient := nodeAccount, x.Flags&LinkAsNode == 0
	if forClient {
		if k.user == nil || k.user.Name != string(user) || k.user.User() == nil {
			k.user = w.d.acl.Get(string(user))
		}
		if account = k.user; account == nil {
			k.err = errUnknownUser
		} else {
			k.err = refuseRemote(account.User(), x.Login)
		}
	} else if x.Login != 0 {
		k.err = refuseOnBehalf(w.d, x, user)
	}
	if s.Account() != account {
		s.SetAccount(account)
	}
	s.SetEndpoint(forClient)
	if forClient && x.Flags&LinkNoEvict == 0 {
		c.conn.BoundSharedReplies(overflowReply)
	} else {
		c.conn.BoundSharedReplies(nil)
	}
	if x.DB >= w.d.store.Databases() {
		k.err = resp.ErrDBIndexOutOfRange
	} else if s.DB() != x.DB {
		s.Select(x.DB)
	}
	proto := resp.RESP2
	if x.Flags&LinkRESP3 != 0 {
		proto = resp.RESP3
	}
	if s.Proto() != proto {
		s.SetProto(proto)
	}
	if s.Clear(session.NoTouch | session.AskingOnce | session.TrackCaching); x.Flags&LinkNoTouch != 0 {
		s.Set(session.NoTouch)
	}
	if x.Flags&LinkUnwatch != 0 {
		w.unwatch(c)
	}
	if x.Flags&LinkAllWrites != 0 {
		s.WriteOffset = w.d.endpoint.Offset()
	}
	if x.Flags&LinkMulti != 0 {
		s.Set(session.Multi)
		k.queued = x.Queued
	}
}

// loadForLink runs SCRIPT LOAD. If that fails, the following EVALSHA answers NOSCRIPT.
func (w *worker) loadForLink(c *client, body []byte) {
	f, account, mark := c.forwarding, c.sess.Account(), c.out.Len()
	context, declined := f.context, f.declined
	f.context = LinkContext{}
	c.sess.SetAccount(nodeAccount)
	w.serveOrDecline(c, [][]byte{[]byte("SCRIPT"), []byte("LOAD"), body})
	discardReply(c.out, mark)
	c.sess.SetAccount(account)
	f.context, f.declined = context, declined
}

// queueFromLink queues a command without a reply. The gates and the route are checked at EXEC.
func (w *worker) queueFromLink(c *client, argv [][]byte) {
	cmd, err := w.finder.Find(argv)
	if err == "" {
		err = w.refusal(c, cmd, argv, cmd.Flags, 0)
	}
	if err == "" && cmd.Flags&command.InMulti != 0 {
		err = resp.ErrNotInMulti
	}
	if k := c.forwarding.link; err != "" {
		k.err = cmp.Or(k.err, err)
		w.d.observer.Rejected(w.index, cmd, err)
		return
	}
	c.sess.Enqueue(cmd, argv)
}

// shorten subtracts the time that a retried command has already waited from its timeout.
func (f *forwarding) shorten(p *command.Park) {
	if p.TimeoutMs > 0 {
		p.TimeoutMs = max(p.TimeoutMs-f.context.ElapsedMs, p.RetryMs+1)
	}
	f.context.ElapsedMs = 0
}

// announce tells the entry node that a request waits for data. A read also passes the request that resumes it on another node:
// XREAD has replaced "$" by an id there, so that a retry misses no entry.
func (t *ticket) announce() {
	if !t.c.isLink.Load() || !t.keyed() && !t.p.Data {
		return
	}
	var resume [][]byte
	if t.cmd.Flags&command.Write == 0 {
		resume = t.argv
	}
	out := resp.NewWriter(nil, resp.RESP3)
	out.Push(1 + len(resume))
	out.BulkString(LinkParked)
	for _, word := range resume {
		out.Bulk(word)
	}
	t.c.out.Raw(out.Bytes())
}

// CloseLinks declines the unanswered requests of all links, and waits until they have closed or ctx ends. Links
// that open later are declined too. The loops must be running.
func (d *Dispatcher) CloseLinks(ctx context.Context) {
	d.linksClosing.Store(true) // before the links are listed; see startLink
	var closed []<-chan struct{}
	d.each(func(c *client) {
		if c.isLink.Load() {
			closed = append(closed, c.forwarding.link.closed)
			DeclineLink(c.conn)
		}
	})
	for _, done := range closed {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}

// closeLink declines the requests that have not run, after the replies of those that have.
func (d *Dispatcher) closeLink(c *client) {
	if c.conn.Closing() {
		return
	}
	if j := c.job; j != nil {
		if !j.repeatable() {
			postLater(c.conn.Do, func() { d.closeLink(c) })
			return
		}
		j.cancel()
		_ = c.conn.Unsuspend() // a link is closed on doubt
	}
	if t := c.ticket; t != nil {
		won := false
		if t.keyed() || t.p.Data { // any other command has run and waits for its result
			won, _ = t.claim()
		}
		if !won { // its reply is on the way, or a script holds its stripes
			postLater(c.conn.Do, func() { d.closeLink(c) })
			return
		}
		t.leave()
	}
	c.dropPostponed()
	declineRest(c)
}

// declineRest ends a link. REQUIRES: none of its unanswered requests has had an effect.
func declineRest(c *client) {
	writeDeclined(c.out, LinkClosing)
	c.conn.Linger()
}
