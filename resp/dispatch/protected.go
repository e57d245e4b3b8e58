package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp/command"
)

// Protected mode must not split a cluster whose default user loses its password. A remote connection to the ordinary port therefore
// gets one chance to log in as a member.

// memberLoginTimeout is how long such a connection stays open without a login.
const memberLoginTimeout = 5 * time.Second

// deny applies protected mode to a new connection.
func (c *client) deny(e *Endpoint) {
	c.denied = true
	c.conn.SetUnauthenticated(true)
	if e.memberUser(c) == "" {
		c.closeIfDenied()
	} else {
		time.AfterFunc(memberLoginTimeout, func() { c.conn.Do(c.closeIfDenied) })
	}
}

// memberUser returns the name with which a member may log in on c's port, or "". e may be nil.
func (e *Endpoint) memberUser(c *client) string {
	if e == nil || e.MemberUser == nil || c.conn.Endpoint() {
		return ""
	}
	return e.MemberUser()
}

func (c *client) closeIfDenied() {
	if c.sess.Account() == nil && !c.hook().IsLink() {
		if c.audit != nil && !c.conn.Closing() {
			c.d.auditor.Login(c.audited(nil, nil), "no-password", "protected-mode")
		}
		c.out.Error(c.d.protectedReply)
		c.conn.CloseAfterReply()
	}
}

// serveDenied runs a member's AUTH, and refuses any other request.
func (w *worker) serveDenied(c *client, argv [][]byte) {
	switch user := w.d.endpoint.memberUser(c); {
	case len(argv) == 1 && command.Is(argv[0], "PING"): // a replica sends it before AUTH
		c.out.Error(c.d.protectedReply)
		return
	case len(argv) == 3 && command.Is(argv[0], "AUTH") && user != "" && string(argv[1]) == user:
		if w.serve(c, argv) != answered {
			return
		}
	}
	c.closeIfDenied()
}
