package server

import (
	"bytes"
	"io"
	"slices"

	"github.com/sextantdb/sextant/resp"
)

// HoldPolicy says what becomes of a held reply whose offset has not been released.
type HoldPolicy uint32

const (
	// AwaitRelease keeps the reply until Server.Release.
	AwaitRelease HoldPolicy = iota
	// FailHeld replaces the reply by an error.
	FailHeld
	// FailHeldWrites replaces the reply to a write by an error, and sends the reply to a read as it is.
	FailHeldWrites
)

// Error returns the error that replaces a held reply under a policy other than AwaitRelease, or "" if the reply is sent as it is.
func (p HoldPolicy) Error(read bool) resp.Error {
	switch {
	case !read:
		return resp.ErrInDoubt
	case p == FailHeld:
		return resp.ErrReadInDoubt
	}
	return ""
}

// SetHoldPolicy applies p to the replies that are held now or later. It does not block. Any goroutine.
func (s *Server) SetHoldPolicy(p HoldPolicy) {
	if HoldPolicy(s.holdPolicy.Swap(uint32(p))) == p {
		return
	}
	for _, l := range s.loops {
		l.post(func() {}) // each round applies the policy
	}
}

// Doubt applies FailHeld once, to the replies that are held now. It returns the number of replies to writes among them, when all loops
// have done so or stop is closed. Not for use on a loop.
func (s *Server) Doubt(stop <-chan struct{}) (writes int64) {
	done := make(chan int64, len(s.loops))
	for _, l := range s.loops {
		if !l.post(func() { done <- l.doubt() }) {
			done <- 0
		}
	}
	for range s.loops {
		select {
		case n := <-done:
			writes += n
		case <-stop:
			return writes
		}
	}
	return writes
}

func (l *Loop) doubt() (writes int64) {
	released := l.srv.released.Load()
	for _, c := range l.holding {
		if c.busy() && (c.awaitsRelease(released) || c.deferral != nil) { // its output cannot change while a command runs further up the stack
			c.Close(nil)
		} else {
			writes += c.failHolds(FailHeld, released)
		}
	}
	return writes
}

func (c *Conn) awaitsRelease(released int64) bool {
	return slices.ContainsFunc(c.holds, func(h hold) bool { return h.off > released })
}

// failHolds ends the holds that wait for Release as p says, and returns the number of replies to writes that it has failed.
// REQUIRES: c is not busy if it has such holds.
func (c *Conn) failHolds(p HoldPolicy, released int64) (writes int64) {
	if c.gone || c.closeWhy != nil {
		return 0
	}
	errorOf := func(h hold) resp.Error {
		if h.off <= released {
			return ""
		}
		return p.Error(h.read)
	}
	switch {
	case !c.awaitsRelease(released):
	case c.noRecant:
		writes = c.closeInDoubt(errorOf)
	default:
		writes = c.replaceHeld(errorOf)
	}
	if c.deferral != nil {
		writes += c.deferral.Fail(p, released)
		c.deferral = nil
	}
	c.loop.srv.Stats.InDoubt.Add(writes)
	return writes
}

// closeInDoubt is replaceHeld after CloseOnDoubt.
func (c *Conn) closeInDoubt(errorOf func(hold) resp.Error) (writes int64) {
	for _, h := range c.holds {
		if errorOf(h) != "" {
			c.Close(nil)
			if !h.read {
				writes++
			}
		}
	}
	if c.closeWhy == nil {
		c.keepHolds(slices.DeleteFunc(c.holds, func(h hold) bool { return h.written == 0 }))
	}
	return writes
}

// replaceHeld replaces the held replies for which errorOf returns an error, and returns the number of replies to writes among them. The
// other output stays as it is. Only the holds that wait for the WriteLog remain.
func (c *Conn) replaceHeld(errorOf func(hold) resp.Error) (writes int64) {
	at, end := c.holds[0].start, c.position()
	c.loop.unwritten.moveBack(c, at)
	output := bytes.NewBuffer(c.cutOutput(at))
	var reply bytes.Reader
	values := resp.NewReader(&reply, resp.ReadLimits{})
	c.loop.acquireOutput(c)
	var kept []hold
	for _, h := range c.holds {
		if h.start > at {
			c.Out.Raw(output.Next(int(h.start - at)))
			at = h.start
		}
		if h.written != 0 {
			kept = append(kept, hold{written: h.written, start: c.position()})
		}
		err := errorOf(h)
		if err == "" {
			continue
		}
		if h.start == end && c.suspended {
			c.doubt = err
		}
		reply.Reset(output.Next(int(h.end - at)))
		if c.replaceReply(values, err) && !h.read {
			writes++
		}
		at = h.end
	}
	c.Out.Raw(output.Bytes())
	c.keepHolds(kept)
	return writes
}

// replaceReply writes the output of one command with err in place of its reply, and reports whether it had one. Pushes stay.
func (c *Conn) replaceReply(output *resp.Reader, err resp.Error) (replaced bool) {
	for {
		switch v, bad := output.ReadValue(); {
		case bad == io.EOF:
			return replaced
		case bad != nil: // the reply exceeds the limits of the reader
			c.Close(nil)
			return true
		case v.Kind == resp.KindPush:
			v.AppendTo(&c.Out)
		default:
			c.Out.Error(err)
			replaced = true
		}
	}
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
