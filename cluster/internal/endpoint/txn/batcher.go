package txn

import "github.com/sextantdb/sextant/store/slot"

// The bounds of a Batch. A request that would take more than 1/minBatchMembers of one runs alone.
const (
	maxBatchMembers = 128
	maxBatchOps     = 2048
	maxBatchBytes   = 256 << 10
	minBatchMembers = 8
)

// refusalBackoff is the number of requests that skip a slot's queue after a refusal, which is likely to recur.
const refusalBackoff = 32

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
	Unit    *Unit
	Guards  []Guard
}

// Batch is a list of requests, in order of arrival, that share a slot and run as one transaction.
type Batch[R any] struct {
	Members []Member[R]

	class    Class
	shared   slot.Slot         // for which the members have waited
	users    map[slot.Slot]int // the number of members that use each slot
	slots    []slot.Slot       // the keys of users, in a deterministic order
	released bool
}

// Batcher chooses the batches of an entry node's group commit. A request starts at once, unless writerDepth requests of its class are
// running on one of its slots. Those that wait for the same slot form the next batch. It is not safe for concurrent use.
type Batcher[R any] struct {
	classes map[Class]map[slot.Slot]slotQueue[R] // only slots with running requests
	backoff [slot.Count]uint8                    // see refusalBackoff
	waiting int
}

type slotQueue[R any] struct {
	running int
	waiting []Member[R]
	// ahead is running as of the start of the wait, less the requests that have ended since. Batches from the queues of other slots
	// do not raise it, so they cannot starve this queue.
	ahead int
}

// Batchable reports whether u is small enough for a Batcher.
func Batchable(u *Unit) bool {
	return len(u.Ops) <= maxBatchOps/minBatchMembers && u.size() <= maxBatchBytes/minBatchMembers
}

// Waiting returns the number of requests that are not in a batch yet.
func (b *Batcher[R]) Waiting() int { return b.waiting }

// Add returns a batch of only m, or nil if m must wait for a Release. REQUIRES: Batchable(m.Unit).
func (b *Batcher[R]) Add(class Class, m Member[R]) *Batch[R] {
	if b.classes == nil {
		b.classes = map[Class]map[slot.Slot]slotQueue[R]{}
	}
	queues := b.classes[class]
	if queues == nil {
		queues = make(map[slot.Slot]slotQueue[R], len(m.Unit.Ops))
		b.classes[class] = queues
	}
	var busiest slotQueue[R]
	var at slot.Slot
	for _, op := range m.Unit.Ops {
		if q := queues[op.Slot]; q.running+len(q.waiting) > busiest.running+len(busiest.waiting) {
			busiest, at = q, op.Slot
		}
	}
	if len(busiest.waiting) == 0 {
		if busiest.running < writerDepth {
			return b.start(class, at, []Member[R]{m})
		}
		if b.backoff[at] > 0 {
			b.backoff[at]--
			return b.start(class, at, []Member[R]{m})
		}
		busiest.ahead = busiest.running
	}
	busiest.waiting = append(busiest.waiting, m)
	queues[at] = busiest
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
	queues := b.classes[batch.class]
	for _, s := range batch.slots {
		q := queues[s]
		q.running -= batch.users[s]
		q.ahead -= batch.users[s]
		var members []Member[R]
		if q.ahead < writerDepth {
			members, q.waiting = cutBatch(q.waiting)
			q.ahead = q.running + len(members)
		}
		queues[s] = q
		if len(members) > 0 {
			b.waiting -= len(members)
			next = append(next, b.start(batch.class, s, members))
		} else if q.running == 0 {
			delete(queues, s)
		}
	}
	if len(queues) == 0 {
		delete(b.classes, batch.class)
	}
	return next
}

// cutBatch splits off the longest prefix within the bounds of a batch.
func cutBatch[R any](waiting []Member[R]) (members, rest []Member[R]) {
	ops, bytes := 0, int64(0)
	for i, m := range waiting {
		ops, bytes = ops+len(m.Unit.Ops), bytes+m.Unit.size()
		if i == maxBatchMembers || ops > maxBatchOps || bytes > maxBatchBytes {
			return waiting[:i:i], waiting[i:]
		}
	}
	return waiting, nil
}

func (b *Batcher[R]) start(class Class, shared slot.Slot, members []Member[R]) *Batch[R] {
	batch := &Batch[R]{Members: members, class: class, shared: shared, users: make(map[slot.Slot]int, len(members[0].Unit.Ops))}
	for _, m := range members {
		var seen slot.Set
		for _, op := range m.Unit.Ops {
			if batch.users[op.Slot] == 0 {
				batch.slots = append(batch.slots, op.Slot)
			}
			if !seen.Has(op.Slot) {
				seen.Add(op.Slot)
				batch.users[op.Slot]++
			}
		}
	}
	queues := b.classes[class]
	for _, s := range batch.slots {
		q := queues[s]
		q.running += batch.users[s]
		queues[s] = q
	}
	return batch
}
