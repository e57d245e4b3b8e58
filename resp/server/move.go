package server

// This file moves connections between loops.
//
// Between requests, a connection without state on its loop is released: the loop does not touch it again before claim has succeeded.
// Any goroutine may move a released connection, so it can also leave a loop that is running a long command.

// tenure says whether a connection's loop may use the fields that it owns.
type tenure uint8

const (
	claimed  tenure = iota // it may
	released               // it polls the socket, and must claim the connection first
	arriving               // like released, but it does not poll the socket yet
)

// claim reports whether c belongs to l, and then keeps it there until release. A loop calls it before it acts on an event or on mail.
// It may drop both if claim fails, because the new loop looks at the socket, the pushes and asyncWhy when c arrives.
func (l *Loop) claim(c *Conn) bool {
	if l.srv.balancer == nil {
		return true
	}
	c.mu.Lock()
	was, here := c.mu.tenure, c.Loop() == l
	if here {
		c.mu.tenure = claimed
	}
	c.mu.Unlock()
	if here && was == arriving {
		c.loop, c.Out.Chunk, c.readIn, c.requeuedIn = l, l.chunkFunc, 0, 0
		c.share.countedIn, c.share.plannedIn = l.share.interval, l.share.interval
		l.srv.handler.Moved(c)
		if err := l.poll.attach(c); err != nil {
			c.Close(err)
		}
	}
	return here
}

// release lets c move if it has no state on the loop. The caller must not use c afterwards, so an interlude releases nothing.
func (l *Loop) release(c *Conn) {
	b := l.srv.balancer
	if b == nil || l.stopping || l.inInterlude {
		return
	}
	if c.share.uncounted {
		c.share.uncounted = false
		b.count(l, c)
	}
	if !c.atRest() || !b.srv.handler.Movable(c) {
		return
	}
	var to *Loop
	if c.share.served {
		c.share.served, to = false, b.destination(l, c)
	}
	c.mu.Lock()
	c.mu.tenure = released
	c.mu.Unlock()
	if to != nil {
		b.move(c, l, to)
	}
}

// atRest reports whether no list, timer or buffer of the loop refers to c, and its socket is polled for input only.
func (c *Conn) atRest() bool {
	return !c.dirty && !c.ready && !c.holding && !c.busy() && !c.Closing() && c.paused == 0 && c.Out.Cap() == 0 && c.Pending() == 0 &&
		!c.wantsWrite && !c.owed && !c.halfClose && c.waits == 0 && !c.awaitsInput && !c.draining &&
		!c.shared && !c.admission.overflow && c.opened() && c.socketMovable()
}

// move passes c to another loop, if it is released on from and no function is posted for it. Any goroutine.
func (b *balancer) move(c *Conn, from, to *Loop) {
	b.moving.RLock()
	defer b.moving.RUnlock()
	c.mu.Lock()
	ok := !b.stopped && c.Loop() == from && c.mu.tenure != claimed && c.posted.Load() == 0
	if ok {
		if c.mu.tenure == released {
			from.poll.abandon(c)
		}
		from.all.remove(c)
		to.all.add(c)
		c.mu.tenure = arriving
		c.home.Store(to)
	}
	c.mu.Unlock()
	if ok {
		b.srv.Stats.Moved.Inc()
		to.wakeFor(c)
	}
}

// Each calls f for every connection of the loop. f must not open connections. On the loop only.
func (l *Loop) Each(f func(*Conn)) {
	for _, c := range l.all.snapshot() {
		if l.claim(c) {
			f(c)
		}
	}
}
