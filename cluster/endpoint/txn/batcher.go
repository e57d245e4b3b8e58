package txn

import (
	"slices"

	"github.com/sextantdb/sextant/store/slot"
)

// The bounds of a Batch. A request that would take more than 1/minBatchMembers of one runs alone.
const (
	maxBatchMembers = 128
	maxBatchOps     = 2048
	maxBatchBytes   = 256 << 10
	minBatchMembers = 8
)

// refusalBackoff is the number of requests that skip a slot's queue after a refusal, which is likely to recur.
const refusalBackoff = 128

// largeBatch is the number of members from which a running batch keeps the next batch for its slot from starting. The
// next batch collects more requests meanwhile, which gains more throughput than queueing it on the shard.
const largeBatch = 8

// Class is what the members of a Batch have in common.
type Class struct {
	Shards    string // identifies the set of shards
	KeyGroups *slot.Groups
	User      string
	Login     uint8
	DB, Proto int
}

// Member is a request that may share a transaction. Its Unit only writes, and has no plan, watch or script.
type Member[R any] struct {
	Request R
	Class   Class
	Unit    *Unit
	Elements
}

// Batch is a list of requests, in order of arrival, that share a slot and run as one transaction.
type Batch[R any] struct {
	Members []Member[R]

	shared   slot.Slot   // for which the members have waited
	slots    []slot.Slot // distinct
	released bool
}

// weight returns the number of transactions that the batch counts as on s.
func (b *Batch[R]) weight(s slot.Slot) int {
	if s == b.shared && len(b.Members) >= largeBatch {
		return writerDepth
	}
	return 1
}

// Batcher chooses the batches of an entry node's group commit. A request starts at once, unless writerDepth transactions are running on one
// of its slots. Those of one class that wait for the same slot form a batch. It is not safe for concurrent use.
type Batcher[R any] struct {
	queues  map[slot.Slot]slotQueue[R] // only slots with running requests
	backoff [slot.Count]uint8          // see refusalBackoff
	waiting int
}

type slotQueue[R any] struct {
	running int // the sum of Batch.weight
	waiting []Member[R]
	// ahead is the weight of the running batches that the waiting requests wait for. It starts as a copy of running,
	// and falls when a batch ends. Batches that start from other slots' queues do not raise it, so they cannot starve
	// this queue.
	ahead int
}

// Batchable reports whether u is small enough for a Batcher.
func Batchable(u *Unit) bool {
	return len(u.Ops) <= maxBatchOps/minBatchMembers && u.size() <= maxBatchBytes/minBatchMembers
}

// Waiting returns the number of requests that are not in a batch yet.
func (b *Batcher[R]) Waiting() int { return b.waiting }

// Add returns a batch of only m, or nil if m must wait for a Release. REQUIRES: Batchable(m.Unit).
func (b *Batcher[R]) Add(m Member[R]) *Batch[R] {
	if b.queues == nil {
		b.queues = map[slot.Slot]slotQueue[R]{}
	}
	var busiest slotQueue[R]
	var at slot.Slot
	for _, op := range m.Unit.Ops {
		if q := b.queues[op.Slot]; q.running+len(q.waiting) > busiest.running+len(busiest.waiting) {
			busiest, at = q, op.Slot
		}
	}
	if len(busiest.waiting) == 0 {
		if busiest.running < writerDepth {
			return b.start(at, []Member[R]{m})
		}
		if b.backoff[at] > 0 {
			b.backoff[at]--
			return b.start(at, []Member[R]{m})
		}
		busiest.ahead = busiest.running
	}
	busiest.waiting = append(busiest.waiting, m)
	b.queues[at] = busiest
	b.waiting++
	return nil
}

// Release stops counting a batch, because it has ended or is blocked, and returns the batches that start now. It may be repeated.
// status is that of the members' common attempt, or 0.
func (b *Batcher[R]) Release(batch *Batch[R], status Status) (next []*Batch[R]) {
	if status == Failed || status == Changed {
		b.backoff[batch.shared] = refusalBackoff
	}
	if batch.released {
		return nil
	}
	batch.released = true
	for _, s := range batch.slots {
		q := b.queues[s]
		q.running -= batch.weight(s)
		q.ahead -= batch.weight(s)
		b.queues[s] = q
		for q.ahead < writerDepth && len(q.waiting) > 0 {
			members, rest := cutBatch(q.waiting)
			b.waiting -= len(members)
			next = append(next, b.start(s, members))
			q = b.queues[s]
			q.waiting, q.ahead = rest, q.running
			b.queues[s] = q
		}
		if q.running == 0 {
			delete(b.queues, s)
		}
	}
	return next
}

// cutBatch takes the oldest request and those of its class, up to the bounds of a batch. rest reuses the memory of waiting.
func cutBatch[R any](waiting []Member[R]) (members, rest []Member[R]) {
	class, ops, bytes := waiting[0].Class, 0, int64(0)
	rest = slices.DeleteFunc(waiting, func(m Member[R]) bool {
		if len(members) == maxBatchMembers || m.Class != class {
			return false
		}
		ops, bytes = ops+len(m.Unit.Ops), bytes+m.Unit.size()
		if ops > maxBatchOps || bytes > maxBatchBytes {
			return false
		}
		members = append(members, m)
		return true
	})
	return members, rest
}

func (b *Batcher[R]) start(shared slot.Slot, members []Member[R]) *Batch[R] {
	batch := &Batch[R]{Members: members, shared: shared, slots: make([]slot.Slot, 0, len(members[0].Unit.Ops))}
	var seen slot.Set
	for _, m := range members {
		for _, op := range m.Unit.Ops {
			if !seen.Has(op.Slot) {
				seen.Add(op.Slot)
				batch.slots = append(batch.slots, op.Slot)
				q := b.queues[op.Slot]
				q.running += batch.weight(op.Slot)
				b.queues[op.Slot] = q
			}
		}
	}
	return batch
}
