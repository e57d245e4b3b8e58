package search

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/forwarding"
)

// client identifies the caller of a query to the shards, which check it against their own users.
type client struct {
	User    []byte           `json:"user"`
	Login   forwarding.Login `json:"login"`
	Command string           `json:"command"`
}

func (c *call) client() *client {
	if c.user == nil {
		return nil
	}
	return &client{User: []byte(c.user.Name), Login: forwarding.LoginOf(c.user), Command: c.cmd.Name}
}

// checkClient returns the error that the question's client would get for its command on this node.
func (c *call) checkClient(q *question) error {
	if q.Client == nil {
		return nil
	}
	user, refusal := forwarding.RemoteUser(c.s.cluster.Users, string(q.Client.User), q.Client.Login)
	if refusal != "" {
		return refusal
	} else if user.MayAll() {
		return nil
	}
	u := &caller{user: user, argv: append([][]byte{[]byte(q.Client.Command)}, q.args...), in: c.in}
	if q.Op == opSeries {
		u.argv, u.in.DB = q.args, q.DB
	}
	u.cmd, refusal = c.s.cluster.Find(u.argv)
	if refusal != "" {
		return refusal
	}
	if !u.permits(nil, 0) {
		c.deny(u, acl.DeniedCommand, u.cmd.LowerName())
		return resp.ErrNoPermCommand(user.Name, u.cmd.LowerName())
	}
	q.caller = u
	if q.Op == opCursor || q.Op == opSeries { // the shards checked the keys of a cursor when it was opened, and answerSeries checks its own
		return nil
	}
	x, access := c.s.indexer.current.Load().byDigest[q.Digest], acl.Read
	if x == nil {
		return errRedefined
	} else if q.Op == opKeys { // the entry node deletes the listed keys
		access |= acl.Write
	}
	return c.checkPrefixes(u, x.def.Prefixes, access)
}
