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

// refuseClient returns the error that the question's client would get for its command on this node, or "".
func (c *call) refuseClient(q *question) resp.Error {
	if q.Client == nil {
		return ""
	}
	user, refusal := forwarding.RemoteUser(c.s.cluster.Users, string(q.Client.User), q.Client.Login)
	if refusal != "" || user.MayAll() {
		return refusal
	}
	argv := append([][]byte{[]byte(q.Client.Command)}, q.args...)
	in := c.in
	if q.Op == opSeries { // answerSeries checks the keys
		argv, in.DB, c.user = q.args, q.DB, user
	}
	cmd, refusal := c.s.cluster.Find(argv)
	if refusal != "" {
		return refusal
	} else if !cmd.MayUsePrefixes(in, user, argv, nil, 0) {
		return resp.ErrNoPermCommand(user.Name, cmd.LowerName())
	} else if q.Op == opCursor || q.Op == opSeries { // the shards checked the keys of a cursor when it was opened
		return ""
	}
	x, access := c.s.indexer.current.Load().byDigest[q.Digest], acl.Read
	if x == nil {
		return errRedefined
	} else if q.Op == opKeys { // the entry node deletes the listed keys
		access |= acl.Write
	}
	if !cmd.MayUsePrefixes(c.in, user, argv, x.def.Prefixes, access) {
		return resp.ErrNoPermKey
	}
	return ""
}
