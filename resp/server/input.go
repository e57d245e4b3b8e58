package server

const (
	batchReadSize = 4 << 10  // size of one read in an io_uring batch; a connection that fills it is read separately next time
	readSize      = 64 << 10 // bytes read from a connection per turn
	maxCarry      = 16 << 10 // an incomplete request up to this size is copied in front of the next read
	maxMoved      = 1 << 20  // unexecuted input up to this size is moved to the start of its buffer
)

// pendingRead is input in the loop's read buffer that has not been executed. Its first carried bytes are also in Conn.in.
type pendingRead struct {
	c       *Conn
	buf     []byte
	carried int
	known   int // leading requests of buf that are already parsed
}

// readable reads from c at most once per round, so that requests are answered before a following EOF is seen. executeGroup
// runs the requests.
func (l *Loop) readable(c *Conn) {
	c.muteIfRetrying()
	if c.gone || c.closeWhy != nil || c.ready || c.throttled || c.awaitsInput || c.halfClose || c.readIn == l.rounds || c.busy() {
		return // buffered input runs first, and the poller reports the socket again; for busy, see Interlude
	}
	if c.limited && len(c.in) >= largeInput && !mayReadAhead(c) {
		c.atLimit = true
		c.Throttle()
		return
	}
	if l.rused > readSize {
		l.executeGroup()
	}
	crowded := l.crowded() && !c.shared && c.Class() != ClassReplica && c.afterReply == nil
	if crowded && len(c.in) > 0 {
		l.deferRead(c)
		return
	}
	c.readIn = l.rounds
	room := l.rbuf[l.rused : l.rused+readSize : l.rused+readSize]
	if c.afterReply != nil {
		// The connection is closing: discard input, but keep reading to detect EOF.
		n, err := c.sock.read(room)
		l.recordRead(c, n, err)
		return
	}
	carried := len(c.in)
	if carried <= maxCarry && c.parser.Need() <= readSize {
		if crowded || c.largeIn && carried == 0 { // after a large request, the next one's start is probably copied to its own buffer too
			room = room[:batchReadSize]
		}
		c.largeIn = false
		copy(room, c.in)
		n, err := c.sock.read(room[carried:])
		if l.recordRead(c, n, err) {
			l.rused += carried + n
			l.group = append(l.group, pendingRead{c: c, buf: room[: carried+n : carried+n], carried: carried})
		}
		return
	}
	if !l.reserveInput(c) {
		return
	}
	n, err := c.sock.read(c.in[carried:cap(c.in)])
	if l.recordRead(c, n, err) {
		need := c.parser.Need()
		c.in, c.largeIn = c.in[:carried+n], need > readSize && need <= 4*readSize // see copyInput: a larger one would grow in more steps
		_, l.Mono = l.srv.opts.Clock()
		l.processInput(c, c.in, 0, nil)
	}
}

// recordRead accounts for a read and reports whether it returned data.
func (l *Loop) recordRead(c *Conn, n int, err error) bool {
	if err != nil {
		if err != errAgain {
			c.endInput(err)
		}
		return false
	}
	c.muchIn = n >= batchReadSize
	if c.tls {
		c.noteTLSRead(n)
	}
	l.netIn += int64(n)
	l.reads++
	c.lastMs.Store(l.monoMs())
	return true
}

// serveStream handles a buffering socket as a poll event handles a descriptor. Remaining input waits for the next round.
func (l *Loop) serveStream(c *Conn, s inward) {
	readable, writable := s.state()
	if writable {
		l.writable(c)
	}
	if !readable {
		return
	}
	l.readable(c)
	l.executeGroup()
	l.requeueIfReadable(c, s)
}

// requeueIfReadable schedules c again if its socket has buffered input. It does so once per round: each mailbox entry
// schedules its own successor, so duplicates would accumulate while c is not read.
func (l *Loop) requeueIfReadable(c *Conn, s inward) {
	if readable, _ := s.state(); readable && c.closeWhy == nil && !c.gone && !c.throttled && !c.awaitsInput && !c.halfClose && !c.yield.muted &&
		c.requeuedIn != l.rounds {
		c.requeuedIn = l.rounds
		l.wakeFor(c)
	}
}

// processInput executes requests from buf and keeps the remainder in c.in. buf starts at the first unexecuted request. It is
// either c.in or the loop's buffer, whose first carried bytes duplicate c.in. known holds the requests already parsed.
func (l *Loop) processInput(c *Conn, buf []byte, carried int, known []Next) {
	used := 0
	if !l.checkInput(c, len(buf)) && !l.weigh(c, len(buf)) && c.paused == 0 { // check first: a large request can arrive in few reads
		if c.mustDrain(len(buf)) {
			c.draining = true
		} else {
			used = l.turn(c, buf, known)
			if used > 0 && c.uploading {
				c.uploading, c.progressMs = false, 0
			}
		}
	}
	own := len(c.in) > 0 && len(buf) > 0 && &c.in[0] == &buf[0]
	switch {
	case c.gone || c.detached:
		c.in = nil
	case c.inputKept && len(buf)-used <= maxMoved:
		c.in = append([]byte(nil), buf[used:]...)
	case used < len(buf) && !c.inputKept && (own && used > len(buf)/2 || !own && len(buf)-used > maxCarry) && l.srv.budget.Exceeded():
		rest := append([]byte(nil), buf[used:]...) // spare capacity must come from reserveInput
		l.recycle(c.in)
		c.in = rest
	case own && len(buf)-used > maxMoved:
		c.in = buf[used:] // moving a long backlog after every turn would take quadratic time
	case own:
		n := len(buf)
		if used > 0 {
			n = copy(c.in, buf[used:])
		}
		c.in = c.in[:n]
	case len(buf)-used > maxCarry && c.yield.retrying: // no read follows before it has run
		l.recycle(c.in)
		c.in, c.uploading = append([]byte(nil), buf[used:]...), false
	case len(buf)-used > maxCarry: // the next read appends to it
		l.recycle(c.in)
		c.in, c.uploading = l.copyInput(buf[used:], c.parser.Need()), c.parser.Need() > largeInput
	case used > 0:
		c.in = append(c.in[:0], buf[used:]...)
	default:
		c.in = append(c.in, buf[carried:]...)
	}
	if len(c.in) == 0 && cap(c.in) > keptInput {
		l.recycle(c.in)
		c.in = nil
	}
	c.cur, c.inputKept = nil, false
	if kept := int64(len(c.in) - c.parser.Taken()); c.inBytes.Load() != kept || c.inCap.Load() != int64(cap(c.in)) {
		c.inBytes.Store(kept)
		c.inCap.Store(int64(cap(c.in)))
	}
	c.chargeIfLarge()
	l.markDirty(c)
}
