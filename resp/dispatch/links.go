package dispatch

import (
	"context"

	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/server"
)

// This file opens and closes the receiving ends of links.

// AcceptLink turns the connection that a handler was called on into a link, which has all permissions. The link is closed at
// its next request if its user is deleted, or changed so that mayForward returns false.
func (d *Dispatcher) AcceptLink(c *command.Ctx, mayForward func(*acl.User) bool) bool {
	f, ok := c.Conn.(face)
	if !ok || clientOf(f.c).hook() != nil {
		return false
	}
	d.startLink(f.c.Context.(*client), c.Sess.Account(), mayForward)
	return true
}

// AcceptOwnLink turns a connection from this node itself into a link, which has all permissions. On the connection's loop.
func (d *Dispatcher) AcceptOwnLink(sc *server.Conn) {
	sc.SetUnauthenticated(false)
	d.startLink(sc.Context.(*client), forwarding.NodeAccount, (*acl.User).MayAll)
}

func (d *Dispatcher) startLink(c *client, login *acl.Account, mayForward func(*acl.User) bool) {
	node := forwarding.Node{ACL: d.acl, Table: d.table, Store: d.store, Offset: func() int64 { return d.endpoint.Offset() }}
	node.Report = d.copyReport
	node.Script = d.cachedScript
	c.forwarding.Store(forwarding.NewLink(node, c.conn, &c.sess, login, mayForward))
	c.auditLink(login)
	d.Stats.Links.Add(1)
	if d.linksClosing.Load() { // CloseLinks may not have seen the hook
		DeclineLink(c.conn)
	}
}

func (d *Dispatcher) cachedScript(digest []byte) (body string, cached bool) {
	if d.endpoint.Script == nil {
		return "", false
	}
	return d.endpoint.Script(digest)
}

// LinkOrigin returns the id of the entry node that has opened a link, or "" if it has not given one. On the link's loop.
func LinkOrigin(sc *server.Conn) string { return sc.Context.(*client).hook().Origin() }

// ClientName is the name of the client that a handler was called for. For a link it is that of the endpoint client.
func ClientName(c *command.Ctx) string {
	if f, ok := c.Conn.(face); ok {
		if name, ok := clientOf(f.c).hook().ClientName(); ok {
			return name
		}
	}
	return c.Sess.Name()
}

// DeclineLink declines the unanswered requests of a link, including a blocked one, and closes it. It ignores other connections.
// Any goroutine.
func DeclineLink(sc *server.Conn) {
	sc.Do(func() {
		c := sc.Context.(*client)
		c.w.d.closeLink(c)
	})
}

// CloseLinks declines the unanswered requests of all links, and waits until they have closed or ctx ends. Links
// that open later are declined too. The loops must be running.
func (d *Dispatcher) CloseLinks(ctx context.Context) {
	d.linksClosing.Store(true) // before the links are listed; see startLink
	var closed []<-chan struct{}
	d.each(func(c *client) {
		if c.hook().IsLink() {
			closed = append(closed, c.hook().Done())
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
	if c.conn.Closing() || !c.hook().IsLink() {
		return
	}
	if j := c.job; j != nil {
		if !j.repeatable() {
			calls.RetryLater(c.conn.Do, func() { d.closeLink(c) })
			return
		}
		j.cancel()
		_ = c.conn.Unsuspend() // a link is closed on doubt
	}
	if t := c.blocked.Ticket(); t != nil && !t.Withdraw() {
		calls.RetryLater(c.conn.Do, func() { d.closeLink(c) })
		return
	}
	c.cancelWait()
	c.hook().DeclineRest()
}
