package endpoint

import (
	"context"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// addBuiltins adds the handlers that this package provides. Later calls of Handle replace them.
func (e *Endpoint) addBuiltins() {
	e.Handle(Strategy{dist.PrimariesInTurn, dist.Same}, onPrimaries(func(_, next Reply) Reply { return next }))
	e.Handle(Strategy{dist.PrimariesInTurn, dist.Min}, onPrimaries(func(oldest, next Reply) Reply {
		if next.Value().Int < oldest.Value().Int {
			return next
		}
		return oldest
	}))
}

// onPrimaries returns a Handler that runs a command on each primary in turn, and stops at the first error.
func onPrimaries(merge func(merged, next Reply) Reply) Handler {
	return func(ctx context.Context, c *Client, u *Unit, out *resp.Writer) error {
		shards, err := c.Shards()
		if err != nil {
			return err
		}
		call := u.Call()
		call.Dedicated, call.Idempotent = true, true
		var merged Reply
		for _, shard := range shards {
			reply, err := c.ToSlot(ctx, shard.Slot, call)
			if err == nil {
				err = reply.Err()
			}
			if err != nil {
				return err
			}
			if merged == nil {
				merged = reply
			}
			merged = merge(merged, reply)
		}
		out.Raw(merged)
		return nil
	}
}
