package crossshard

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// admission holds an entry node's txn.Queue, which limits the concurrent attempts on each slot, and the result of the
// last Hold sent to each primary. mu guards all fields.
type admission struct {
	mu     sync.Mutex
	queue  txn.Queue
	epochs map[string]uint64 // see txn.Network.Epoch
	failed map[string]bool   // the nodes whose last Hold was lost or not served
}

func newTicket(v *topology.View, u *txn.Unit) *txn.Ticket {
	t := &txn.Ticket{Lock: txn.Lock{Slots: make([]slot.Slot, 0, min(len(u.Ops), slot.Count))}}
	var seen slot.Set
	var first *topology.Node
	for _, op := range u.Ops {
		t.Lock.Exclusive = t.Lock.Exclusive || op.Write
		owner := ownerOf(v, op.Slot)
		if owner == nil || seen.Has(op.Slot) {
			continue
		}
		seen.Add(op.Slot)
		t.Lock.Slots = append(t.Lock.Slots, op.Slot)
		if first == nil || bytes.Compare(owner.Shard[:], first.Shard[:]) < 0 {
			first, t.First = owner, t.First[:0]
		}
		if owner == first {
			t.First = append(t.First, op.Slot)
		}
	}
	return t
}

func (a *admission) arrive() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.queue.Arrive()
}

// enter waits until t is admitted, ctx ends, or overdue reports true, which it checks at an interval. leave must follow.
func (a *admission) enter(ctx context.Context, t *txn.Ticket, interval time.Duration, overdue func() bool) (uncontended bool) {
	admitted := make(chan bool, 1)
	t.Admit = func(uncontended bool) { admitted <- uncontended }
	a.mu.Lock()
	a.queue.Enter(t)
	a.mu.Unlock()
	for len(admitted) == 0 {
		select {
		case uncontended = <-admitted:
			return uncontended
		case <-ctx.Done():
			return false
		case <-time.After(interval):
			if overdue() {
				return false
			}
		}
	}
	return <-admitted
}

// enterUnlessStalled is enter, but gives up if t has not advanced between two checks.
func (a *admission) enterUnlessStalled(ctx context.Context, t *txn.Ticket, interval time.Duration) (uncontended, stalled bool) {
	previous := 0
	uncontended = a.enter(ctx, t, interval, func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		ahead := a.queue.Ahead(t)
		stalled, previous = ahead > 0 && ahead == previous, ahead
		return stalled
	})
	return uncontended, stalled
}

func (a *admission) leave(t *txn.Ticket) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if t != nil {
		a.queue.Leave(t)
	}
}

func (a *admission) blocked(t *txn.Ticket, s slot.Slot) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.queue.Blocked(t, s)
}

func (a *admission) waiting() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return int64(a.queue.Waiting())
}

func (a *admission) epoch(node string) uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.epochs[node]
}

// noteHold records a node's answer to a Hold.
func (a *admission) noteHold(node string, got txn.Response) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.failed, node)
	switch got.Status {
	case txn.OK:
		if a.epochs == nil || len(a.epochs) > slot.Count { // most are of former primaries
			a.epochs = map[string]uint64{}
		}
		a.epochs[node] = got.Epoch
	case txn.Retry, txn.Lost:
		delete(a.epochs, node)
		if a.failed == nil || len(a.failed) > slot.Count {
			a.failed = map[string]bool{}
		}
		a.failed[node] = true
	}
}

// doubtful returns the other primaries that u needs and that may be unreachable.
func (a *admission) doubtful(v *topology.View, u *txn.Unit) (nodes []bus.NodeID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.Myself || n.SlotCount == 0 || n.Health == topology.Online && !a.failed[string(n.ID[:])] {
			continue
		}
		if slices.ContainsFunc(u.Watched, n.Owns) || slices.ContainsFunc(u.Ops, func(op txn.Op) bool { return n.Owns(op.Slot) }) {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}
