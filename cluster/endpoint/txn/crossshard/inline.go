package crossshard

import (
	"bytes"
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/endpoint/txn/plan"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
)

// The steps of small writes run on the event loop that receives them, which saves two thread wakeups for each.
const maxInlineBytes, maxInlineCalls = 64 << 10, 512

// mayBeSlow reports whether r or a later step of its unit could occupy an event loop for long.
func (s *Service) mayBeSlow(r *txn.Request) bool {
	if l := r.Lock; l != nil {
		readsValues := len(l.Operands) > 0 || slices.ContainsFunc(l.Reads, func(c txn.Call) bool { return !plan.IsGuard(c) })
		if readsValues || len(l.Slots)+len(l.Checks)+len(l.Reads) > 2*maxInlineCalls {
			return true
		}
	}
	if len(r.Calls) > maxInlineCalls || txn.Size(r.Calls) > maxInlineBytes {
		return true
	}
	for i, c := range r.Calls {
		if i > 0 && bytes.Equal(c.Argv[0], r.Calls[i-1].Argv[0]) {
			continue
		}
		if cmd, refusal := s.disp.Table().Find(c.Argv); refusal != "" || cmd.Flags&command.RunsScript != 0 {
			return true
		}
	}
	return false
}

// stepInline runs a step on the event loop of c, or does nothing and returns false. It parks the client if the answer must wait.
func (s *Service) stepInline(c *command.Ctx, r *txn.Request, watches []watch) bool {
	t := s.term.Load()
	if t == nil || s.mayBeSlow(r) || !t.mu.TryLock() {
		return false
	}
	defer t.mu.Unlock()
	if t.ctx.Err() != nil || t.hasSlowLocked() { // a step may also grant the waiting holds of other units
		return false
	}
	return dispatch.WithoutScripts(c, func() {
		var ticket command.Ticket // guarded by t.mu
		t.handleLocked(r, watches, func(got txn.Response) {
			if reply := encode(&got, (*coder).response); ticket == nil {
				c.Out.Bulk(reply)
			} else {
				ticket.Finish(func(w *resp.Writer) { w.Bulk(reply) })
			}
		})
		t.flushLocked()
		if t.requests[r] != nil {
			ticket = c.Park(command.Park{})
		}
	})
}

// hasSlowLocked reports whether the participant may have a unit for which mayBeSlow is true.
func (t *term) hasSlowLocked() bool {
	if held, waiting := t.participant.Counts(); held+waiting == 0 {
		t.slow = false
	}
	return t.slow
}
