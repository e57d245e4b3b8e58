package server

import "slices"

// maxHolds is the number of held replies at which a connection is paused.
const maxHolds = 1 << 16

// addHold inserts h at index i of the holds.
func (c *Conn) addHold(i int, h hold) {
	c.holds = slices.Insert(c.holds, i, h)
	if len(c.holds) >= maxHolds && !c.heldBack {
		c.heldBack = true
		c.Pause()
	}
	if l := c.loop; !c.holding {
		c.holding = true
		l.holding = append(l.holding, c)
		l.hasHolds.Store(true)
	}
}

// releaseHolds marks connections dirty whose first held reply may be sent. It runs before any write, and repeats if a
// Release raced with setting hasHolds.
func (l *Loop) releaseHolds() {
	written := l.reviewLog()
	for len(l.holding) > 0 {
		released := l.srv.released.Load()
		kept := l.holding[:0]
		for _, c := range l.holding {
			l.releaseUntil(c, released, written)
			if c.gone || len(c.holds) == 0 {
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
	n := 0
	for n < len(c.holds) && c.holds[n].off <= released && c.holds[n].written <= written {
		n++
	}
	if c.gone || n == 0 {
		return
	}
	l.markDirty(c)
	c.holds = slices.Delete(c.holds, 0, n)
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
