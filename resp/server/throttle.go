package server

// Throttle is Pause that also stops reading from the socket, so that TCP slows the client down and its requests do not pile up
// here. A disconnect goes unnoticed until Unthrottle, unless a write fails. REQUIRES: the connection is not Throttled.
func (c *Conn) Throttle() {
	c.throttled = true
	c.Pause()
	c.watchReadable(false)
}

// Unthrottle undoes Throttle.
func (c *Conn) Unthrottle() {
	c.throttled = false
	c.Resume()
	c.resumeReading()
}

func (c *Conn) resumeReading() {
	if c.throttled || c.awaitsInput || c.halfClose || c.yield.muted {
		return
	}
	c.watchReadable(true)
	if _, buffers := c.sock.(inward); buffers {
		c.loop.wakeFor(c)
	}
}

// Throttled reports whether Throttle is in effect.
func (c *Conn) Throttled() bool { return c.throttled }

// LimitInput throttles a paused connection once much of its input is buffered. Until then a disconnect is noticed.
func (c *Conn) LimitInput() { c.limited = true }

// UnlimitInput undoes LimitInput, if that is in effect.
func (c *Conn) UnlimitInput() {
	c.limited, c.readAhead = false, 0
	if c.atLimit {
		c.atLimit = false
		c.Unthrottle()
	}
}

func (c *Conn) watchReadable(on bool) {
	if c.gone || c.detached {
		return
	}
	if err := c.sock.wantRead(on); err != nil {
		c.Close(err)
	}
}
