package gather

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/resp"
)

const errWritesInDoubt resp.Error = "INDOUBT A failover may have lost earlier writes of this connection. Check or repeat them."

// waiter implements WAIT and WAITAOF, which reply with the lowest counts of the shards that the client has written to.
type waiter struct {
	unconfirmed endpoint.Reply // the reply in which all counts are 0
}

func (w waiter) wait(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	writes := c.Writes()
	if writes.InDoubt { // the client has taken the previous count of 0 for a timeout
		return errWritesInDoubt
	}
	shards, err := c.Shards()
	if err != nil {
		return err
	}
	written, retired := byShard(writes.List, shards)
	if len(written) > 0 {
		shards = slices.DeleteFunc(shards, func(s endpoint.Shard) bool { return written[s.ID] == nil })
	}
	strict := !slices.ContainsFunc(writes.List, func(w endpoint.Write) bool { return !w.Strict })
	call := u.Call()
	call.Idempotent = true
	var mu sync.Mutex
	histories := map[bus.ShardID]history{} // of the primaries that have answered; guarded by mu
	replies, err := each(shards, func(s endpoint.Shard) (endpoint.Reply, error) {
		if strict || written[s.ID] == nil {
			return c.ToSlot(ctx, s.Slot, call)
		}
		reply, h, ok := waitOnShard(ctx, c, s.ID, call)
		if !ok {
			return w.unconfirmed, ctx.Err()
		}
		mu.Lock()
		defer mu.Unlock()
		histories[s.ID] = h
		return reply, nil
	})
	if err != nil {
		return err
	}
	if !strict {
		// The writes to a shard that has no slots any more can no longer be checked.
		next := endpoint.Writes{InDoubt: slices.ContainsFunc(retired, func(w endpoint.Write) bool { return w.ReplID == "" && !w.Strict })}
		for id, list := range written {
			h, answered := histories[id]
			if !answered {
				next.List = append(next.List, list...)
				continue
			}
			next.InDoubt = next.InDoubt || slices.ContainsFunc(list, h.mayLack)
			next.List = append(next.List, endpoint.Write{Shard: id, Node: h.node, Epoch: h.epoch, ReplID: h.replID, Offset: h.offset})
		}
		c.SetWrites(next)
		if next.InDoubt {
			replies = append(replies, w.unconfirmed)
		}
	}
	lowestCounts(replies).AppendTo(out)
	return nil
}

// waitOnShard runs the call on the primary of a shard, and follows the shard to a new primary. It reports false if none answers.
func waitOnShard(ctx context.Context, c *endpoint.Client, id bus.ShardID, call endpoint.Call) (endpoint.Reply, history, bool) {
	began, backoff := time.Now(), c.Backoff()
	var primary bus.NodeID
	for {
		shards, _ := c.Shards() // without full coverage, the WAIT is unconfirmed
		i := slices.IndexFunc(shards, func(s endpoint.Shard) bool { return s.ID == id })
		if i < 0 {
			return nil, history{}, false
		}
		if shards[i].Primary != primary {
			primary, backoff = shards[i].Primary, c.Backoff()
		}
		call.Elapsed = time.Since(began)
		if reply, err := c.ToNode(ctx, primary, call); err == nil {
			// The history is read last, so that it shows a failover during the wait.
			if h, ok := historyOf(ctx, c, primary); ok {
				return reply, h, true
			}
		}
		if c.ShardLost(shards[i].Slot) || backoff.Wait(ctx) != nil {
			return nil, history{}, false
		}
	}
}

// byShard groups writes by shard. retired has those to shards that own no slots.
func byShard(writes []endpoint.Write, shards []endpoint.Shard) (written map[bus.ShardID][]endpoint.Write, retired []endpoint.Write) {
	written = map[bus.ShardID][]endpoint.Write{}
	for _, w := range writes {
		if slices.ContainsFunc(shards, func(s endpoint.Shard) bool { return s.ID == w.Shard }) {
			written[w.Shard] = append(written[w.Shard], w)
		} else {
			retired = append(retired, w)
		}
	}
	return written, retired
}

func lowestCounts(replies []endpoint.Reply) resp.Value {
	lowest := replies[0].Value()
	for _, reply := range replies[1:] {
		next := reply.Value()
		lowest.Int = min(lowest.Int, next.Int)
		for i := range min(len(lowest.Elems), len(next.Elems)) {
			lowest.Elems[i].Int = min(lowest.Elems[i].Int, next.Elems[i].Int)
		}
	}
	return lowest
}

// history is a primary's reply to CLUSTER LOCALSTATE HISTORY.
type history struct {
	node                 bus.NodeID
	epoch, intactSince   uint64
	replID, formerReplID string
	offset, formerOffset int64 // the ends of both streams
}

// historyOf reports false unless the node answers as the primary of its shard.
func historyOf(ctx context.Context, c *endpoint.Client, id bus.NodeID) (history, bool) {
	reply, err := c.ToNode(ctx, id, endpoint.Call{Argv: words("CLUSTER", "LOCALSTATE", "HISTORY"), AsNode: true, Idempotent: true})
	if err != nil {
		return history{}, false
	}
	fields := reply.Value().Texts()
	if len(fields) != 6 {
		return history{}, false
	}
	h := history{node: id, replID: fields[1], formerReplID: fields[3]}
	var errs [4]error
	h.epoch, errs[0] = strconv.ParseUint(fields[0], 10, 64)
	h.offset, errs[1] = strconv.ParseInt(fields[2], 10, 64)
	h.formerOffset, errs[2] = strconv.ParseInt(fields[4], 10, 64)
	h.intactSince, errs[3] = strconv.ParseUint(fields[5], 10, 64)
	return h, errors.Join(errs[:]...) == nil
}

// mayLack reports whether the primary may not have a write. It has the writes of its own epoch, of the epochs that ended with a
// handover, and those that its replication stream includes. A restarted primary needs a new epoch.
func (h history) mayLack(w endpoint.Write) bool {
	switch {
	case w.Strict, w.Node == h.node && w.Epoch == h.epoch, h.intactSince <= w.Epoch && w.Epoch < h.epoch:
		return false
	case w.ReplID == h.replID:
		return w.Offset > h.offset
	case w.ReplID == h.formerReplID:
		return w.Offset > h.formerOffset
	}
	return true
}
