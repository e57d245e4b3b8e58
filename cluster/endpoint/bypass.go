package endpoint

import (
	"context"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/forwarding"
)

// This file serves a handler that reaches the owners of keys without the client's session, as a cross-shard transaction does.

// NoteWrite makes a later WAIT of the client cover a node.
func (c *Client) NoteWrite(id bus.NodeID) {
	c.loop.events.Post(func() {
		if p := c.loop.byID[id]; p != nil {
			c.conn.noteWrite(p.node)
		}
	})
}

// Untracked says that no owner tracks what u has read. A client that would cache those keys gets their invalidation right after
// the reply. The handler must call it on its own goroutine.
func (c *Client) Untracked(u *Unit) {
	if !c.tracking || c.context.Flags&forwarding.LinkUntracked != 0 {
		return
	}
	for _, cmd := range u.Commands {
		if cmd.Cmd.Flags&command.ReadOnly != 0 {
			refs, _ := cmd.Cmd.KeysOf(cmd.Argv, nil, false)
			for _, r := range refs {
				c.untracked = append(c.untracked, cmd.Argv[r.Index])
			}
		}
	}
}

// Owe makes a graceful stop wait for the reply of a blocking command, which is about to take an element, or ends that. It fails once
// the stop has begun.
func (c *Client) Owe(ctx context.Context, on bool) error {
	done := make(chan error, 1)
	c.loop.events.Post(func() {
		switch {
		case c.loop.drain.begun:
			done <- errStopping
		case c.conn.task == c.task && !c.conn.closed:
			c.conn.setOwed(on)
			done <- nil
		}
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
