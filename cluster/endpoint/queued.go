package endpoint

import (
	"context"
	"errors"

	"github.com/sextantdb/sextant/cluster/endpoint/liveness"
	"github.com/sextantdb/sextant/resp"
)

// This file serves a Handler that runs the commands of a transaction by itself.

// Scripts remembers the scripts that u sends, and returns those that its EVALSHA commands name, as far as this node knows them.
func (c *Client) Scripts(u *Unit) (bodies [][]byte) {
	var needed []*script
	for _, queued := range u.Commands {
		needed = c.loop.e.scripts.needed(needed, queued.Cmd, queued.Argv)
	}
	seen := map[*script]bool{}
	for _, s := range needed {
		if !seen[s] {
			seen[s], bodies = true, append(bodies, []byte(s.body))
		}
	}
	return bodies
}

// RunAlone runs a command without keys as if the client had sent it outside the transaction. A failure becomes an error reply.
func (c *Client) RunAlone(ctx context.Context, queued Command) Reply {
	c.note((*liveness.Waiter).Committed)
	var reply Reply
	var err error
	if h := c.loop.e.planOf(queued.Cmd, queued.Argv).handler; h != nil {
		out := resp.NewWriter(nil, c.proto)
		err = h(ctx, c, &Unit{Commands: []Command{queued}}, out)
		reply = out.Bytes()
	} else {
		reply, err = c.ToNode(ctx, c.View().Self, Call{Argv: queued.Argv, DB: &queued.DB, Dedicated: true})
	}
	if refusal, ok := errors.AsType[resp.Error](err); ok {
		return errorReply(refusal)
	} else if err != nil {
		return errorReply(resp.Errorf("ERR %v", err))
	}
	return reply
}
