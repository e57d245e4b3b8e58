package server

// This file lets a handler look beyond the running request.

// NextInput returns the input that has been read behind the running request. REQUIRES: called inside Handler.Command.
func NextInput(c *Conn) []byte { return c.cur[min(c.curUsed, len(c.cur)):] }

// ReadAhead raises the limit of LimitInput to size bytes until UnlimitInput, as far as memory allows. On the loop.
func ReadAhead(c *Conn, size int) {
	if c.limited {
		c.UnlimitInput()
		c.limited, c.readAhead = true, size
	}
}

// mayReadAhead stays well below the limits at which a client is closed, because the next read may double the buffer.
func mayReadAhead(c *Conn) bool {
	s, size := c.srv, len(c.in)
	set := s.settings.Load()
	return size < min(c.readAhead, set.QueryBuffer/4) && !s.budget.Exceeded() &&
		(set.ClientMemory == 0 || s.ClientBytes()+int64(size) < set.ClientMemory/4)
}
