package server

import (
	"bytes"

	"github.com/sextantdb/sextant/resp"
)

// Doubt gives every command whose reply is held back err for a reply and sends that: what HoldUntil waited for will not
// come. It returns how many there were, when all loops have done so or stop is closed. Not for use on a loop.
func (s *Server) Doubt(err resp.Error, stop <-chan struct{}) (replies int64) {
	done := make(chan int64, len(s.loops))
	for _, l := range s.loops {
		if !l.post(func() { done <- l.doubt(err) }) {
			done <- 0
		}
	}
	for range s.loops {
		select {
		case n := <-done:
			replies += n
		case <-stop:
			return replies
		}
	}
	return replies
}

func (l *Loop) doubt(err resp.Error) (replies int64) {
	written := l.reviewLog()
	for _, c := range l.holding {
		c.holding = false
		if c.noRecant {
			l.releaseUntil(c, l.srv.released.Load(), written)
		}
		switch {
		case c.gone || len(c.holds) == 0:
		case c.noRecant:
			replies += int64(len(c.holds))
			c.Close(nil)
		case c.busy(): // its reply is being written further up the stack
			c.Close(nil)
		default:
			replies += c.recant(err)
		}
	}
	clear(l.holding)
	l.holding = l.holding[:0]
	l.hasHolds.Store(false)
	return replies
}

// recant replaces each reply from the first held one on by err. Pushes among them stay.
func (c *Conn) recant(err resp.Error) (replies int64) {
	held := bytes.NewBuffer(c.cutOutput(c.holds[0].start))
	c.holds, c.doubt = nil, err
	if c.heldBack {
		c.endHoldBack()
	}
	c.loop.acquireOutput(c)
	in := resp.NewReader(held, resp.ReadLimits{})
	for {
		v, bad := in.ReadValue()
		if bad != nil {
			break // io.EOF: we wrote it ourselves
		}
		if v.Kind == resp.KindPush {
			v.AppendTo(&c.Out)
			continue
		}
		c.Out.Error(err)
		replies++
	}
	c.loop.markDirty(c)
	return replies
}

// cutOutput takes the unsent output from a stream position on away and returns it.
func (c *Conn) cutOutput(from int64) (rest []byte) {
	c.toQueue()
	// The chunks that are cut off are not released, so none may be borrowed.
	c.loop.endLoans(c)
	at := c.sentTotal - int64(c.queueOff) // where the next chunk begins
	for i := range c.queue {
		b := c.queue[i].b
		keep := min(max(from-at, 0), int64(len(b)))
		at += int64(len(b))
		rest = append(rest, b[keep:]...)
		c.queueBytes -= len(b) - int(keep)
		c.queue[i].b = b[:keep]
	}
	for n := len(c.queue); n > 0 && len(c.queue[n-1].b) == 0; n-- {
		c.queueCap -= cap(c.queue[n-1].b)
		c.queue[n-1] = chunk{}
		c.queue = c.queue[:n-1]
	}
	if len(c.queue) == 1 && len(c.queue[0].b) == c.queueOff { // all that is left of it was sent
		c.queue, c.queueCap, c.queueOff = nil, 0, 0
	}
	return rest
}
