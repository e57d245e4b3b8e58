package crossshard

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/endpoint/txn/plan"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/stat"
)

// This file runs the batches of group commit. The goroutine of a batch's first member coordinates it. If the batch is
// refused, or blocked for too long, it ends without effect. Each member then runs alone in Service.run, which handles
// retries and clients that have disconnected.

// batchRequest is a request in the batcher. Each channel has room for its one value.
type batchRequest struct {
	*Request
	ctx    context.Context
	lead   chan *txn.Batch[*batchRequest]
	result chan txn.Result
}

type member = txn.Member[*batchRequest]

func departed(m member) bool {
	r := m.Request
	return r.ctx.Err() != nil || r.Client.Abandoned(r.ctx)
}

// batching is the state of group commit on an entry node.
type batching struct {
	mu      sync.Mutex // guards batcher; no other lock is taken under it
	batcher txn.Batcher[*batchRequest]

	writeTime                  atomic.Int64 // the moving average of a small write's successful attempt; a lost update is harmless
	committed, requests, split stat.Counter
}

func (b *batching) add(m member) *txn.Batch[*batchRequest] {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.batcher.Add(m)
}

func (b *batching) release(batch *txn.Batch[*batchRequest], status txn.Status) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, next := range b.batcher.Release(batch, status) {
		next.Members[0].Request.lead <- next
	}
}

func (b *batching) waiting() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return int64(b.batcher.Waiting())
}

func (b *batching) noteWriteTime(d time.Duration) {
	b.writeTime.Store((7*b.writeTime.Load() + int64(d)) / 8)
}

// blockedAfter returns the time after which a batch counts as blocked. A shard reports a long hold only after up to a second.
func (b *batching) blockedAfter(t txn.Timeouts) time.Duration {
	return min(max(4*time.Duration(b.writeTime.Load()), t.Retry()), t.Hold)
}

// shardsOf returns txn.Class.Shards, or "" unless u spans shards and all its slots have owners.
func shardsOf(v *topology.View, u *txn.Unit) string {
	var shards []string
	for _, op := range u.Ops {
		owner := ownerOf(v, op.Slot)
		if owner == nil {
			return ""
		}
		if !slices.Contains(shards, string(owner.Shard[:])) {
			shards = append(shards, string(owner.Shard[:]))
		}
	}
	if len(shards) < 2 {
		return ""
	}
	slices.Sort(shards)
	return strings.Join(shards, "")
}

// runBatched is run, but lets r share a transaction if it has to wait for a slot.
func (s *Service) runBatched(ctx context.Context, r *Request, p *plan.Plan) txn.Result {
	u, shards := &p.Unit, ""
	elements, ok := p.Batchable(&r.Request)
	if ok {
		shards = shardsOf(s.node.View(), u)
	}
	if shards == "" {
		return s.run(ctx, r, u)
	}
	r.batchable, r.arrival = true, s.admission.arrive()
	self := &batchRequest{Request: r, ctx: ctx, lead: make(chan *txn.Batch[*batchRequest], 1), result: make(chan txn.Result, 1)}
	class := txn.Class{Shards: shards, KeyGroups: r.Groups, User: u.User, Login: u.Login, DB: u.Ops[0].DB, Proto: u.Proto}
	if batch := s.batching.add(member{Request: self, Class: class, Unit: u, Elements: elements}); batch != nil {
		self.lead <- batch
	}
	var res txn.Result
	select { // not on ctx, because the batch uses r.Client until it has ended
	case res = <-self.result:
	case batch := <-self.lead:
		blocked := time.AfterFunc(s.batching.blockedAfter(s.timeouts()), func() { s.batching.release(batch, 0) })
		defer blocked.Stop()
		if len(batch.Members) == 1 {
			defer s.batching.release(batch, 0)
			return s.run(ctx, r, u)
		}
		s.commitBatch(batch)
		res = <-self.result
	}
	if res.Status == txn.Retry {
		return s.run(ctx, r, u)
	}
	return res
}

// commitBatch sends a result to each member.
func (s *Service) commitBatch(batch *txn.Batch[*batchRequest]) {
	present := make([]member, 0, len(batch.Members))
	for _, m := range batch.Members {
		if departed(m) {
			m.Request.result <- txn.Result{Status: txn.Retry}
		} else {
			present = append(present, m)
		}
	}
	merged := txn.Result{Status: txn.Retry}
	if len(present) > 0 {
		merged = s.attemptBatch(present)
	}
	if merged.Status == txn.OK {
		s.batching.committed.Inc()
		s.batching.requests.Add(int64(len(present)))
	} else if merged.Status != txn.Lost {
		s.batching.split.Inc()
	}
	s.batching.release(batch, merged.Status)
	for i, res := range txn.Distribute(present, merged) {
		present[i].Request.result <- res
	}
}

func (s *Service) attemptBatch(members []member) txn.Result {
	v, u, timeouts, first := s.node.View(), txn.Merge(members), s.timeouts(), members[0].Request
	r := &Request{Client: batchClient{first.Client, members}, batchable: true, maxHoldWait: s.batching.blockedAfter(timeouts)}
	r.Groups = first.Groups
	for _, m := range members {
		r.Commands = append(r.Commands, m.Request.Commands...)
	}
	ticket := newTicket(v, u)
	ticket.Arrival = members[len(members)-1].Request.arrival
	defer s.admission.leave(ticket)
	// The batch queues behind single requests that arrived earlier. One of them may be a write on which a member's
	// client has timed out, and it should not overwrite that client's newer write.
	uncontended, stalled := s.admission.enterUnlessStalled(s.lifetime, ticket, r.maxHoldWait)
	if stalled || s.lifetime.Err() != nil {
		return txn.Result{Status: txn.Retry}
	}
	if uncontended {
		withdrawAt := s.now() + r.maxHoldWait // an attempt that cannot hold at once waits in turn
		if res := s.attempt(s.lifetime, r, u, txn.AtOnce, timeouts); res.Status != txn.Busy || s.now() >= withdrawAt {
			return res
		}
		s.retries.Inc()
	}
	return s.attempt(s.lifetime, r, u, txn.InTurn, timeouts)
}

// batchClient extends the methods of Client that an attempt calls to all members. No member publishes a message.
type batchClient struct {
	Client
	members []member
}

func (c batchClient) NoteWrite(node bus.NodeID) {
	for _, m := range c.members {
		m.Request.Client.NoteWrite(node)
	}
}

func (c batchClient) Abandoned(context.Context) bool { return slices.ContainsFunc(c.members, departed) }
