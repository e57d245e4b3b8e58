package server

import "slices"

// maxHolds is the number of held replies at which a connection is paused.
const maxHolds = 1 << 16

// hold keeps back the output from start on until off is released, and the WriteLog has reached written. One of the two is 0.
type hold struct {
	off, written, start int64

	// Only with off.
	end  int64 // of the reply that depends on off; start if the command has not replied yet, or never does
	read bool  // the command has had no effect
}

// HoldUntil keeps back the reply of the running command, and everything behind it, until Server.Release has been called with an
// offset of at least off. Replies of earlier commands are not kept back. read says that the command has had no effect; see HoldPolicy.
// REQUIRES: called after the reply is written, inside Command or a function given to Do. A command that replies later must call it again.
func (c *Conn) HoldUntil(off int64, read bool) {
	if c.Released(off) {
		return
	}
	h := hold{off: off, start: c.mark, end: c.position(), read: read}
	if n := len(c.holds); n > 0 && c.holds[n-1].end > h.start { // the same reply is held again
		last := &c.holds[n-1]
		last.off, last.end, last.read = max(last.off, off), h.end, last.read && read
		return
	}
	c.addHold(len(c.holds), h)
}

// addHold inserts h at index i of the holds.
func (c *Conn) addHold(i int, h hold) {
	c.holds = slices.Insert(c.holds, i, h)
	if len(c.holds) >= maxHolds && !c.heldBack {
		c.heldBack = true
		c.Pause()
	}
	c.loop.trackHolds(c)
}

// Released reports whether a reply that depends on off may be sent.
func (c *Conn) Released(off int64) bool { return off <= c.srv.released.Load() }

// Deferral keeps held replies outside a connection's output, so that later replies can overtake them. Its methods are called between the
// connection's commands, possibly in place of the loop (see SendReplies). They must not block.
type Deferral interface {
	// AwaitLog makes the replies to writes that were deferred since its last call wait until the WriteLog has written total bytes. It
	// reports whether there are any. It is also called while a command runs.
	AwaitLog(total int64) (found bool)
	// Release writes the replies that the released offset and the written total allow, and reports whether others remain.
	Release(released, written int64) (remaining bool)
	// Fail writes all replies as the policy says, and returns the number of replies to writes that it has failed.
	Fail(policy HoldPolicy, released int64) (writes int64)
}

// Defer says that d has taken the reply of the running command. d is called until it has no reply left.
// REQUIRES: called inside Command.
func (c *Conn) Defer(d Deferral) {
	c.loop.unwritten.forget(c)
	c.deferral = d
	c.loop.trackHolds(c)
}

// BeginReply excludes the output so far from the reply of the running command, for HoldUntil and BoundSharedReplies.
func (c *Conn) BeginReply() { c.mark = c.position() }

// EndReply applies the output limit to the reply of the running command now. The command's further output has no limit.
func (c *Conn) EndReply() { c.endReply() }

func (c *Conn) hasHolds() bool { return !c.gone && (len(c.holds) > 0 || c.deferral != nil) }

func (l *Loop) trackHolds(c *Conn) {
	if !c.holding {
		c.holding = true
		l.holding = append(l.holding, c)
		l.hasHolds.Store(true)
	}
}

// releaseHolds marks connections dirty whose first held reply may be sent, and applies the HoldPolicy. It runs before any write, and repeats if a
// Release raced with setting hasHolds.
func (l *Loop) releaseHolds() {
	written := l.reviewLog()
	for len(l.holding) > 0 {
		released, policy := l.srv.released.Load(), HoldPolicy(l.srv.holdPolicy.Load())
		kept := l.holding[:0]
		for _, c := range l.holding {
			l.releaseUntil(c, released, written)
			if policy != AwaitRelease && !c.busy() {
				c.failHolds(policy, released)
			}
			if !c.hasHolds() {
				c.holding = false
				continue
			}
			kept = append(kept, c)
		}
		clear(l.holding[len(kept):])
		l.holding = kept
		l.hasHolds.Store(len(kept) > 0)
		if l.srv.released.Load() == released {
			return
		}
	}
}

func (l *Loop) releaseUntil(c *Conn, released, written int64) {
	if c.deferral != nil && !c.gone && !c.busy() && !c.deferral.Release(released, written) {
		c.deferral = nil
	}
	n := 0
	for n < len(c.holds) && c.holds[n].off <= released && c.holds[n].written <= written {
		n++
	}
	if !c.gone && n > 0 {
		c.keepHolds(slices.Delete(c.holds, 0, n))
	}
}

// keepHolds ends all holds but the given ones.
func (c *Conn) keepHolds(holds []hold) {
	c.holds = holds
	c.loop.markDirty(c)
	if c.heldBack && len(c.holds) < maxHolds/2 {
		c.endHoldBack()
	}
}

// endHoldBack resumes a connection that was paused at maxHolds.
func (c *Conn) endHoldBack() {
	c.heldBack = false
	c.Resume()
	c.rereadEnd()
}

// sendable returns the stream position up to which output may be sent.
func (c *Conn) sendable() int64 {
	if len(c.holds) > 0 {
		return c.holds[0].start
	}
	return c.position()
}
