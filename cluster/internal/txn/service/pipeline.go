package service

import (
	"context"
	"slices"

	"github.com/sextantdb/sextant/cluster/internal/txn"
	"github.com/sextantdb/sextant/store/slot"
)

// maxPipelineReads bounds the replies to the reads of a pipeline that holds its slots.
const maxPipelineReads = 4 << 20

// Reserve claims slots for ServePipeline. It returns nil if another request of this node uses one of them.
func (s *Service) Reserve(slots []slot.Slot) (release func()) {
	t := &txn.Ticket{Lock: txn.Lock{Slots: slots, Exclusive: true}} // it queues for no slot
	if s.admission.enter(s.life, t, 0, nil) {
		return func() { s.admission.leave(t) }
	}
	s.admission.leave(t)
	return nil
}

// ServePipeline makes one attempt to run commands in two rounds. slots has the slot of each. A command without a reply has not run.
// REQUIRES: no read follows a write to its slot.
func (s *Service) ServePipeline(ctx context.Context, r *Request, slots []slot.Slot) ([][]byte, error) {
	if !s.running.enter() {
		return nil, nil
	}
	defer s.running.wg.Done()
	if r.Groups = s.store.Groups(); (r.Groups != nil || s.store.GroupsEpoch() > 0) && !r.HasSlots(slots) {
		return nil, nil
	}
	u := r.Pipeline(slots)
	u.MaxReadBytes = maxPipelineReads
	res := s.attempt(ctx, r, u, txn.Pipelined, s.timeouts())
	if res.Status == txn.Lost {
		s.inDoubt.Inc()
		return nil, ErrInDoubt
	}
	if slices.ContainsFunc(res.Replies, func(reply []byte) bool { return reply == nil }) {
		s.interrupted.Inc()
	} else if res.Status == txn.OK {
		s.pipelines.Inc()
	}
	return res.Replies, nil
}
