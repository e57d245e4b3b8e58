package endpoint

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// This file repeats a reader's MGET or EXISTS after a shard has not answered its part. Unlike the endpoint, it takes no holds.

// retriesOnCopies prepares another scatter if other copies or a shorter run may succeed, and reports whether it did.
func (s *scatter) retriesOnCopies() bool {
	c, e := s.conn, s.conn.loop.e
	c.loop.refresh()
	rerouted := true
	for _, p := range s.parts {
		if p.failed && (p.reason == "" || !c.reroute(p.peer, p.reason)) {
			rerouted = false
		}
	}
	if e.refusing.Load() || !rerouted && len(s.run) == 1 {
		return false
	}
	for _, r := range s.run {
		r.tries++
	}
	if !rerouted { // the batch was too long, or one request needs another path
		c.reader.maxRun = len(s.run) / 2
		return true
	}
	delay, ok := c.retry.next(time.Now(), e.deps.Settings().RetryFor, true)
	if !ok {
		e.Stats.TimedOut.Inc()
		reason := s.parts[slices.IndexFunc(s.parts, func(p *part) bool { return p.failed })].reason
		for _, r := range s.run {
			c.answer(r, result{reply: errorReply(finalError(reason))})
		}
		return true
	}
	e.Stats.Retried.Inc()
	c.retrying = true
	c.advanceAfter(delay)
	return true
}

// keysAtOnce bounds the calls that readByKey has in transit.
const keysAtOnce = 64

// readByKey is the Handler of a split read that no scatter could serve, as during a slot move. It reads each key from its owner.
func (e *Endpoint) readByKey(ctx context.Context, c *Client, u *Unit, out *resp.Writer) error {
	argv, groups, limit := u.Commands[0].Argv, e.deps.Groups(), e.deps.Settings().MaxBytes
	keys := argv[1:]
	replies := make([]Reply, len(keys))
	calls, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var next, size atomic.Int64
	var workers sync.WaitGroup
	for range min(len(keys), keysAtOnce) {
		workers.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(keys)) && size.Load() <= limit; i = next.Add(1) - 1 {
				reply, err := c.ToSlot(calls, groups.Of(keys[i]), Call{Argv: [][]byte{argv[0], keys[i]}})
				if err == nil {
					err = reply.Err()
				}
				if err != nil {
					fail(err)
					return
				}
				replies[i] = reply
				size.Add(int64(len(reply)))
			}
		})
	}
	workers.Wait()
	if err := context.Cause(calls); err != nil {
		return err
	}
	if size.Load() > limit {
		clear(replies)
		return e.crossSlot(ctx, c, u, out) // it applies the limit as on the endpoint
	}
	if u.Commands[0].Cmd.Dist.Split == dist.SumByKey {
		var sum int64
		for _, reply := range replies {
			sum += integer(reply)
		}
		out.Int(sum)
		return nil
	}
	out.Array(len(replies))
	for _, reply := range replies {
		out.Raw(reply[len("*1\r\n"):])
	}
	return nil
}
