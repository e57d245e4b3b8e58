package endpoint

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/session"
)

// This file applies the budget of working memory to forwarded replies. A shared link cannot wait for one client, so the entry node
// discards a large reply as it arrives. It sends the read again in the client's turn, with memory reserved for the reply.

// largeReply is the size from which a reply may have to wait for the budget, as on the ordinary port.
const largeReply = 64 << 10

// discardedReply is the outcome of a read that runs again.
var discardedReply = result{reason: errLinkLost, lost: true}

// memoryTurn is a client's wait for working memory. Owned by the loop.
type memoryTurn struct {
	waiting  bool  // the client sends nothing until its turn
	wanted   int64 // the expected size of its next reply
	reserved int64 // counted in conn.bytes from its turn until the next reply
}

// arrival is the reply that a link is receiving. Owned by the loop.
type arrival struct {
	bytes     int64
	push      bool
	judged    bool // it is large, and discarded is final
	discarded bool
	admitted  int64 // the bytes that Call.Admit has counted
}

// discards is called with each piece of a reply, and reports whether it has consumed the piece.
func (k *link) discards(piece []byte, complete bool) bool {
	a := &k.arrival
	if a.bytes == 0 {
		if len(piece) == 0 || complete && len(piece) < largeReply {
			return false
		}
		a.push = piece[0] == byte(resp.KindPush)
	}
	if a.bytes += int64(len(piece)); !a.judged && a.bytes+k.scanner.skip >= max(largeReply, a.admitted+1) {
		if k.judge(a.bytes + k.scanner.skip); a.discarded {
			k.partial = partialReply{}
			k.socket.SetCost(0, true)
		}
	}
	last := *a
	if complete {
		if *a = (arrival{}); last.discarded {
			if c := k.sent.at(0).client(); c != nil && c.turn.waiting {
				c.turn.wanted = max(c.turn.wanted, last.bytes)
			}
			k.complete(discardedReply)
		}
	}
	return last.discarded
}

// judge decides whether to discard the arriving reply, which has at least the given size.
func (k *link) judge(size int64) {
	a := &k.arrival
	if a.judged = true; !k.ready || a.push || k.sent.len() == 0 {
		return
	}
	switch r := k.sent.at(0); {
	case r.call == nil || r.call.admit == nil:
		a.discarded = r.postpone()
	case r.call.admit(size):
		a.judged, a.admitted = false, size
	default:
		a.discarded = true
	}
}

// overflows reports whether a small reply to r must be discarded, because the client's earlier replies add up to a large one.
func (r *request) overflows() bool {
	if r.call != nil || r.conn.closed {
		return false
	}
	kept := int64(r.conn.socket.Pending())
	if r.part != nil && !r.part.scatter.second {
		kept += r.part.scatter.bytes
	}
	return kept >= largeReply && r.postpone()
}

// delays reports whether r must not be sent yet. The reply to a write cannot be discarded, and neither can those to the reads before
// it. A client with large replies therefore sends a write only in its turn.
func (c *conn) delays(r *request) bool {
	if r.read || c.replyMax <= largeReply || !c.lacksMemory() {
		return false
	}
	if len(c.inFlight) == 0 {
		c.turn.waiting, c.turn.wanted = true, int64(c.replyMax)
		c.awaitTurn(c.advance)
	}
	return true
}

// client returns the client of a request, or nil for that of a NodeClient.
func (r *request) client() *conn {
	if r.call != nil {
		return r.call.conn
	}
	return r.conn
}

// lacksMemory reports whether the client must not get a large reply now.
func (c *conn) lacksMemory() bool {
	return c.closed || c.turn.waiting || c.turn.reserved == 0 && c.socket.LacksMemory()
}

// postpone reports whether the large reply to r must be discarded, and then arranges that r runs again.
func (r *request) postpone() bool {
	switch {
	case r.call != nil:
		return r.call.task != nil && r.call.task.postpone()
	case r.part != nil && !r.part.scatter.run[0].read, r.part == nil && !r.read, !r.conn.lacksMemory():
		return false
	}
	c := r.conn
	for i := range c.queue.len() {
		if other := c.queue.at(i); other.link != nil && !other.read {
			return false // the repeated read would see this later write
		}
	}
	c.turn.waiting = true
	return true
}

// discarded handles the outcome of a request while the client waits for its turn. The later reads are repeated too, so that they
// do not return older data than the first.
func (c *conn) discarded(r *request) {
	if c.failed(r, dispatch.LinkSkipped); len(c.inFlight) == 0 {
		c.awaitTurn(c.advance)
	}
}

// awaitTurn lets a run of reads form again after one of its replies was discarded.
func (s *scatter) awaitTurn() {
	for _, r := range s.run {
		r.tries++
	}
	s.conn.turn.wanted += s.bytes
	s.conn.awaitTurn(s.conn.advance)
}

func (c *conn) awaitTurn(resume func()) {
	c.socket.AwaitMemory(func() {
		if c.closed {
			return
		}
		c.turn = memoryTurn{reserved: max(c.turn.wanted, largeReply)}
		c.account(c.turn.reserved)
		c.loop.refresh()
		resume()
	})
}

func (c *conn) endTurn() {
	if n := c.turn.reserved; n > 0 {
		c.turn.reserved = 0
		c.account(-n)
	}
}

// repeatable reports whether a handler for u can be cancelled and started again. Search has its own share of the budget.
func (c *conn) repeatable(u *Unit) bool {
	return len(u.Watches) == 0 && !c.sess.Any(session.Tracking) && !slices.ContainsFunc(u.Commands, func(x Command) bool {
		return x.Cmd.Flags&(command.ReadOnly|command.Blocking) != command.ReadOnly || x.Cmd.Group == command.Search
	})
}

// postpone is request.postpone for a handler, which it cancels.
func (t *task) postpone() bool {
	c := t.client.conn
	switch {
	case !c.repeatable(t.unit):
		return false
	case c.task != t: // it has been cancelled
		return true
	case !c.lacksMemory():
		return false
	}
	c.turn.waiting = true
	t.cancel()
	return true
}

// received counts a large reply that a handler keeps until it returns.
func (t *task) received(res result) {
	c := t.client.conn
	if n := int64(res.size()); n >= largeReply && c.task == t && !c.turn.waiting && c.repeatable(t.unit) {
		t.bytes += n
		c.account(n)
	}
}

// restarts reports whether the result of a handler is discarded. It then runs again in the client's turn.
func (c *conn) restarts(t *task, reply []byte, again func()) bool {
	if !c.turn.waiting && (len(reply) < largeReply || !t.postpone()) {
		c.endTurn()
		return false
	}
	c.turn.wanted = max(c.turn.wanted, int64(len(reply)))
	c.account(-t.bytes)
	t.bytes = 0
	c.awaitTurn(func() {
		again()
		c.task.request = t.request
	})
	return true
}
