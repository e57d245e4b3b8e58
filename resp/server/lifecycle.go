package server

import "slices"

// adopt registers c with the loop and the handler.
func (l *Loop) adopt(c *Conn) {
	l.all.add(c)
	c.Out.Chunk = l.chunkFunc
	c.Out.Borrow = true
	if !c.plain() {
		c.Out.BorrowFrom = chunkBytes // these sockets send the framing and the value separately
	}
	l.acquireOutput(c)
	c.share = connShare{} // its first request may tie it to this loop
	if c.receiver != nil {
		c.receiver.Attached(c)
	} else if c.opened() {
		l.open(c)
	}
	l.markDirty(c)
	if l.stopping {
		c.Close(ErrStopped)
	}
}

// open makes a client known to the handler and to other goroutines.
func (l *Loop) open(c *Conn) {
	l.srv.mu.Lock()
	l.srv.mu.conns[c.id] = c
	l.srv.mu.Unlock()
	l.srv.opts.Events(ConnAccepted{ID: c.id, Addr: c.addr})
	l.srv.handler.Opened(c)
	l.watchOverflow(c)
}

func (l *Loop) scheduleClose(c *Conn) { l.toClose = append(l.toClose, c) }

// closeScheduled closes the connections passed to scheduleClose.
func (l *Loop) closeScheduled() {
	for i := 0; i < len(l.toClose); i++ { // Closed may close other connections
		c := l.toClose[i]
		l.toClose[i] = nil
		l.closeConn(c, c.closeWhy)
		l.noteProgress()
	}
	l.toClose = l.toClose[:0]
}

// closeConn unregisters c and notifies the handler. It closes the descriptor last, because another loop may reuse the number
// immediately.
func (l *Loop) closeConn(c *Conn, why error) {
	if c.gone {
		return
	}
	c.gone = true
	c.account(0)
	c.charge(0)
	if c.waits > 0 {
		l.srv.budget.Forget(&c.charges)
	}
	if !c.detached {
		c.sock.forget()
	}
	l.all.remove(c)
	s := l.srv
	s.mu.Lock()
	delete(s.mu.conns, c.id)
	s.mu.Unlock()
	c.mu.Lock()
	c.dropPushesLocked()
	c.mu.Unlock()
	c.settleNotices(0)
	if c.receiver != nil {
		c.receiver.Closed(why)
	} else {
		s.countClosed(why)
		if c.opened() {
			s.handler.Closed(c, why)
		}
	}
	c.queueFull()
	for _, next := range c.queue {
		l.releaseChunk(next)
	}
	c.Out.Swap(nil)
	c.in, c.cur, c.queue, c.holds = nil, nil, nil, nil
	if !c.detached {
		c.sock.close()
	}
	if c.receiver != nil {
		return
	}
	s.release(c.admission)
	s.Stats.Connected.Add(-1)
	if c.opened() {
		s.opts.Events(ConnClosed{ID: c.id, Addr: c.addr, Why: why})
	}
}

func (s *Server) countClosed(why error) {
	switch why {
	case ErrOutputLimit:
		s.Stats.OutputLimit.Inc()
	case ErrQueryLimit:
		s.Stats.QueryLimit.Inc()
	case ErrUnauthOutput, ErrUnauthTimeout:
		s.Stats.UnauthLimit.Inc()
	case ErrIdle:
		s.Stats.IdleClosed.Inc()
	case errLeftNearMaxClients:
		s.Stats.DepartedClosed.Inc()
	case ErrProtocol:
		s.Stats.BadProtocol.Inc()
	}
}

func (l *Loop) detach(c *Conn) (*Detached, error) {
	if c.gone || c.detached || c.closeWhy != nil {
		return nil, ErrClosedByServer
	}
	if len(c.holds) > 0 {
		return nil, ErrHeld // the new owner would send them
	}
	if c.hasPush.Load() {
		c.takePushes()
	}
	d := &Detached{}
	if c.inTurn {
		d.Unread = slices.Clone(c.cur[c.curUsed:])
	} else {
		d.Unread = slices.Clone(c.in)
	}
	c.queueFull()
	for i, next := range c.queue {
		if i == 0 {
			next.b = next.b[c.queueOff:]
		}
		d.Unsent = append(d.Unsent, next.b...)
	}
	d.Unsent = append(d.Unsent, c.Out.Bytes()[c.outSent:]...)
	c.sock.forget()
	nc, unread, unsent, err := c.sock.detach()
	c.detached = true
	if err != nil {
		c.Close(err)
		return nil, err
	}
	d.Conn = nc
	d.Unread = append(d.Unread, unread...)
	d.Unsent = append(unsent, d.Unsent...) // bytes buffered in the socket come first
	c.Close(ErrDetached)
	return d, nil
}
