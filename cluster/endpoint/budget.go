package endpoint

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/forwarding"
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
	a.bytes += int64(len(piece))
	if !a.discarded && a.bytes+k.scanner.skip >= max(largeReply, a.admitted+1) {
		k.judge(a.bytes + k.scanner.skip)
		if a.discarded {
			k.partial = partialReply{}
			k.socket.SetCost(0, true)
		}
	}
	last := *a
	if complete {
		*a = (arrival{})
		if last.discarded {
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
	if !k.ready || a.push || k.sent.len() == 0 {
		return
	}
	switch r := k.sent.at(0); {
	case r.call == nil || r.call.admit == nil:
		a.discarded = r.postpone(size)
	case r.call.admit(size):
		a.admitted = size
	default:
		a.discarded = true
	}
}

// overflows reports whether a whole reply to r must be discarded. The client's earlier replies may add up to a large one.
func (r *request) overflows(size int) bool {
	return r.call == nil && !r.conn.closed && r.postpone(int64(size))
}

// delays reports whether r must not be sent yet. The replies to the reads before a write cannot be discarded, because the repeated reads
// would see the write. During a shortage, a client with large replies therefore sends a write only after they have arrived.
func (c *conn) delays(r *request) bool {
	return !r.read && len(c.inFlight) > 0 && c.replyMax > largeReply && c.socket.LacksMemory()
}

// client returns the client of a request, or nil for that of a NodeClient.
func (r *request) client() *conn {
	if r.call != nil {
		return r.call.conn
	}
	return r.conn
}

// lacksMemory reports whether the client must not get a reply of size bytes now.
func (c *conn) lacksMemory(size int64) bool {
	return c.closed || c.turn.waiting || c.turn.reserved == 0 && c.socket.LacksMemoryFor(size)
}

// postpone reports whether a reply of size bytes must be discarded, and then arranges that r runs again.
func (r *request) postpone(size int64) bool {
	switch {
	case r.call != nil:
		return r.call.task != nil && r.call.task.postpone(r.call.task.bytes+size)
	case r.part != nil && !r.part.scatter.run[0].read, r.part == nil && !r.read:
		return false
	}
	c, own := r.conn, size
	size += int64(c.socket.Pending())
	if r.part != nil && !r.part.scatter.second {
		size += r.part.scatter.bytes
	}
	if size < largeReply || !c.lacksMemory(size) {
		return false
	}
	for i := range c.queue.len() {
		if other := c.queue.at(i); other.link != nil && !other.read {
			return false // the repeated read would see this later write
		}
	}
	c.turn.waiting, c.turn.wanted = true, max(c.turn.wanted, own)
	return true
}

// discarded handles the outcome of a request while the client waits for its turn. The later reads are repeated too, so that they
// do not return older data than the first.
func (c *conn) discarded(r *request) {
	c.failed(r, forwarding.LinkSkipped)
	if len(c.inFlight) == 0 {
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
	size := max(c.turn.wanted, largeReply)
	c.socket.AwaitMemoryFor(size, func() {
		if c.closed {
			return
		}
		c.turn = memoryTurn{reserved: size}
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
func (t *task) postpone(size int64) bool {
	c := t.client.conn
	switch {
	case !c.repeatable(t.unit):
		return false
	case c.task != t: // it has been cancelled
		return true
	case !c.lacksMemory(size):
		return false
	}
	c.turn.waiting, c.turn.wanted = true, max(c.turn.wanted, size)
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
	if !c.turn.waiting && (len(reply) < largeReply || !t.postpone(int64(len(reply)))) {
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

// keepReplyOf protects the reply to u from the budget if u may write.
func (c *conn) keepReplyOf(u *Unit) {
	if slices.ContainsFunc(u.Commands, func(x Command) bool { return x.Cmd.Flags&(command.Write|command.MayReplicate) != 0 }) {
		c.socket.KeepReply()
	}
}
