package gather

import (
	"context"
	"errors"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/internal/endpoint"
	"github.com/sextantdb/sextant/resp"
)

// waiter implements WAIT and WAITAOF, which reply with the lowest counts of the shards that the client has written to.
type waiter struct{ strict bool }

func (w waiter) wait(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	shards, err := c.Shards()
	if err != nil {
		return err
	}
	v, written := c.View(), map[bus.ShardID]bool{}
	for _, id := range c.Wrote() {
		if i, member := v.Find(id); member {
			written[v.Nodes[i].Shard] = true
		}
	}
	if slices.ContainsFunc(shards, func(s endpoint.Shard) bool { return written[s.ID] }) {
		shards = slices.DeleteFunc(shards, func(s endpoint.Shard) bool { return !written[s.ID] })
	}
	call := u.Call()
	call.Idempotent = true
	unconfirmed := endpoint.Reply(":0\r\n")
	if u.Commands[0].Cmd.Name == "WAITAOF" {
		unconfirmed = endpoint.Reply("*2\r\n:0\r\n:0\r\n")
	}
	replies, err := each(shards, func(s endpoint.Shard) (endpoint.Reply, error) {
		if w.strict || !written[s.ID] {
			return c.ToSlot(ctx, s.Slot, call)
		}
		// In async mode, a new primary cannot confirm the writes that went to its predecessor.
		if !slices.Contains(c.Wrote(), s.Primary) {
			return unconfirmed, nil
		}
		reply, err := c.ToNode(ctx, s.Primary, call)
		if ctx.Err() == nil && (err != nil || errors.Is(reply.Err(), resp.ErrUnblockedForce)) {
			return unconfirmed, nil
		}
		return reply, err
	})
	if err != nil {
		return err
	}
	c.ForgetFormerPrimaries()
	lowest := replies[0].Value()
	for _, reply := range replies[1:] {
		next := reply.Value()
		lowest.Int = min(lowest.Int, next.Int)
		for i := range min(len(lowest.Elems), len(next.Elems)) {
			lowest.Elems[i].Int = min(lowest.Elems[i].Int, next.Elems[i].Int)
		}
	}
	lowest.AppendTo(out)
	return nil
}
