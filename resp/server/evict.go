package server

// What all clients together cost is counted while it has a bound (Settings.ClientMemory, maxmemory-clients), or
// somebody else asks for it. Each connection's share is counted when a round has written to it, and when much input waits; who is
// beyond the bound then closes the costliest connections, on whichever loop they live, until the
// rest is within it.

// baseBytes is what a connection costs beside its buffers.
const baseBytes = 1536

// largeInput is how much waiting input is counted before it is executed, and not after the round only.
const largeInput = 64 << 10

// largeCost is the handler's cost from which a change is counted at once. One round of many clients can add much of it.
const largeCost = 4 << 10

// Memory returns what the client costs (tot-mem). Any goroutine.
func (c *Conn) Memory() int64 { return c.memory(c.bufferBytes(c.pushedBytes())) }

func (c *Conn) memory(buffers int64) int64 {
	if c.tls {
		buffers += tlsBytes + c.tlsInput.Load()
	}
	return baseBytes + buffers + c.extra.Load()
}

// Memory of crypto/tls for one connection. Its input buffer grows with the records, up to about two, and never shrinks.
const (
	tlsBytes    = 10 << 10
	maxTLSInput = 38 << 10
)

func (c *Conn) noteTLSRead(n int) {
	if size := int64(min(n+n/8, maxTLSInput)); size > c.tlsInput.Load() {
		c.tlsInput.Store(size)
	}
}

// SetCost tells what the client costs the handler, and whether it may be closed for want of memory. On the loop.
func (c *Conn) SetCost(bytes int64, keep bool) {
	c.extra.Store(bytes)
	if bytes >= largeCost {
		c.loop.settle(c)
	}
	if c.keep.Swap(keep) && !keep {
		c.loop.srv.futile.Store(0)
		c.loop.srv.ranking.expire()
	}
}

// Doomed reports whether Close or CloseAsync was called: the connection ends with its loop's round. Any goroutine.
func (c *Conn) Doomed() bool { return c.asyncWhy.Load() != nil }

// ClientBytes is what all clients that are not replicas cost, as of their last rounds. It is kept while
// Settings.CountMemory or Settings.ClientMemory say so. Any goroutine.
func (s *Server) ClientBytes() int64 { return s.clientBytes.Load() }

// account counts c with n bytes. Any goroutine: the sum is always that of what is counted for the connections.
func (c *Conn) account(n int64) {
	if c.Class() == ClassReplica || c.Doomed() {
		n = 0
	}
	if c.counted.Load() != n {
		c.srv.clientBytes.Add(n - c.counted.Swap(n))
		c.srv.ranking.noteCost(n)
	}
}

// settle counts c after a round.
func (l *Loop) settle(c *Conn) {
	set := l.srv.settings.Load()
	c.settlePushes()
	switch {
	case !set.counts():
	case c.gone || c.closeWhy != nil:
		c.account(0)
		c.charge(0)
	default:
		n := c.Memory()
		if n <= baseBytes+idleBuffers && c.Pending() == 0 && c.Class() != ClassReplica {
			c.charge(n)
		} else {
			c.chargeNow()
		}
		if need := int64(c.parser.Need()); set.ClientMemory > 0 && need > set.ClientMemory && !c.keep.Load() {
			n = max(n, need) // what it has announced can never be taken: it need not be sent first
		}
		if c.yield.retrying { // the node keeps the request waiting, which must not disconnect its client
			n = c.memory(c.outMem.Load()) - c.extra.Load()
		}
		c.account(n)
	}
	c.settleNotices(c.Pending())
}

// weigh counts input that waits to be executed, and reports whether c was evicted for it.
func (l *Loop) weigh(c *Conn, unexecuted int) bool {
	s := l.srv
	if unexecuted < largeInput || !s.settings.Load().counts() {
		return false
	}
	c.account(c.memory(int64(unexecuted) + c.outMem.Load()))
	s.evictClients()
	if why := c.asyncWhy.Load(); why != nil {
		c.Close(*why)
		return true
	}
	return false
}

// evictClients closes connections until what all cost is within the bound: the costliest first, the oldest of equals.
func (s *Server) evictClients() {
	limit := s.settings.Load().ClientMemory
	if total := s.clientBytes.Load(); limit == 0 || total <= limit || total <= s.futile.Load() {
		return
	}
	s.evicting.Lock()
	defer s.evicting.Unlock()
	defer s.ranking.dropIfShort()
	for s.clientBytes.Load() > limit {
		v, ok := s.ranking.next(s.Conns)
		if !ok {
			break
		}
		s.Stats.Evicted.Inc()
		s.opts.Events(LimitHit{ID: v.c.id, Addr: v.c.addr, Class: v.c.Class(), Why: ErrEvicted, Bytes: v.bytes, Limit: limit})
		v.c.CloseAsync(ErrEvicted)
		v.c.account(0)
	}
	if total := s.clientBytes.Load(); total > limit {
		s.futile.Store(total) // nobody may go: look again when it has grown, or at the next tick
	}
}

// recount counts all connections anew, when the bound has changed.
func (s *Server) recount() {
	s.futile.Store(0)
	s.ranking.expire()
	for _, c := range s.Conns() {
		c.account(c.Memory())
	}
	s.evictClients()
}
