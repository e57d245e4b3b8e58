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
	c.watchReadable(true)
	if _, buffers := c.sock.(inward); buffers {
		c.loop.wakeFor(c)
	}
}

// Throttled reports whether Throttle is in effect.
func (c *Conn) Throttled() bool { return c.throttled }

func (c *Conn) watchReadable(on bool) {
	if c.gone || c.detached {
		return
	}
	if err := c.sock.wantRead(on); err != nil {
		c.Close(err)
	}
}
