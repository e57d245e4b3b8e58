package server

import (
	"errors"
	"syscall"
)

const (
	chunkBytes = 64 << 10  // unsent output of this size moves to the chunk queue
	maxWrite   = 256 << 10 // bytes per write call of a single buffer
	maxFlush   = 1 << 20   // bytes per connection and round, so that one large reply does not delay other clients
)

func (l *Loop) markDirty(c *Conn) {
	if !c.dirty && !c.gone {
		c.dirty = true
		l.dirty = append(l.dirty, c)
	}
}

func (l *Loop) flushDirty() {
	var waiting []*Conn
	if len(l.dirty) > 1 {
		l.poll.send(l.dirty)
	}
	for i := 0; i < len(l.dirty); i++ { // a handler may append to the list
		c := l.dirty[i]
		l.dirty[i] = nil
		if c.busy() { // see Interlude: its partial reply is sent when the command ends
			waiting = append(waiting, c)
			continue
		}
		c.dirty = false
		if !c.gone && c.closeWhy == nil {
			l.flush(c)
		}
		l.settle(c)
		l.observeBuffers(c)
		l.noteProgress()
		l.release(c)
	}
	l.dirty = append(l.dirty[:0], waiting...)
}

// flush applies the output limits and sends the output that is not held.
func (l *Loop) flush(c *Conn) {
	if c.duePushes() {
		c.takePushes()
	}
	c.queueFull()
	set := l.srv.settings.Load()
	if c.Pending() > 0 && (!l.checkOutput(c, set) || !c.wantsWrite && !l.send(c)) {
		return
	}
	l.reviewDrain(c)
	pending := c.Pending()
	if pending == 0 {
		l.releaseOutput(c)
		if c.afterReply != nil && !c.lingers {
			c.Close(c.afterReply)
		}
		if f := c.drained; f != nil {
			c.drained = nil
			f()
		}
	}
	if pending == 0 && c.outBytes.Load() == 0 {
		return
	}
	c.outBytes.Store(int64(pending))
	c.outChunks.Store(int64(len(c.queue)))
	c.outMem.Store(int64(c.queueCap + c.Out.Cap()))
	if c.unauth && pending > set.UnauthOutput {
		l.limitHit(c, ErrUnauthOutput, int64(pending), int64(set.UnauthOutput))
	}
}

// send writes until the socket is full. It returns false if the connection failed.
func (l *Loop) send(c *Conn) bool {
	end := c.sendable()
	for limit := min(end, c.sentTotal+maxFlush); c.sentTotal < limit; {
		n, again, ok := l.write(c, int(limit-c.sentTotal))
		if !ok {
			return false
		}
		l.consume(c, n)
		if again {
			break
		}
	}
	if c.sentTotal < end {
		return l.awaitWritable(c)
	}
	if c.wantsWrite {
		return l.watchWritable(c, false)
	}
	return true
}

// write makes one write call for up to limit bytes of c's output. again reports a full socket; a short write implies that
// and saves a call.
func (l *Loop) write(c *Conn, limit int) (n int, again, ok bool) {
	if len(c.queue) > 0 && c.plain() {
		n, size, err := l.poll.writeVector(c, limit)
		return l.recordWrite(c, n, size, err)
	}
	p := c.unsent(0)
	p = p[:min(len(p), limit, maxWrite)]
	n, err := c.sock.write(p)
	return l.recordWrite(c, n, len(p), err)
}

// unsent returns the unsent bytes of chunk i, or those of Out for i = len(c.queue).
func (c *Conn) unsent(i int) []byte {
	switch i {
	case len(c.queue):
		return c.Out.Bytes()[c.outSent:]
	case 0:
		return c.queue[0].b[c.queueOff:]
	}
	return c.queue[i].b
}

// consume removes n sent bytes from the start of c's output.
func (l *Loop) consume(c *Conn, n int) {
	for len(c.queue) > 0 {
		first := c.queue[0]
		sent := min(n, len(first.b)-c.queueOff)
		n -= sent
		c.queueBytes -= sent
		c.queueOff += sent
		if c.queueOff < len(first.b) {
			return
		}
		c.countChunk(first, -1)
		l.releaseChunk(first)
		c.queue[0] = chunk{}
		c.queue, c.queueOff = c.queue[1:], 0
		if len(c.queue) == 0 {
			c.queue = nil
		}
	}
	c.outSent += n
}

// recordWrite accounts for an attempt to write size bytes.
func (l *Loop) recordWrite(c *Conn, n, size int, err error) (taken int, again, ok bool) {
	switch {
	case err == errAgain:
		return 0, true, true
	case err != nil:
		// The input that arrived before a reset is still readable, and the read after it closes the connection.
		reset := errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
		unread := c.muchIn && !c.shared && c.receiver == nil && !c.throttled && !c.halfClose && c.afterReply == nil // and a read will follow
		if reset && (c.hasRequests() || unread) {
			c.reset = true
			c.sentTotal += int64(size) // discards the replies
			return size, false, true
		}
		if !reset || c.receiver == nil {
			c.Close(err)
		}
		return 0, false, false
	}
	l.netOut += int64(n)
	l.writes++
	if now := l.monoMs(); c.lastMs.Load() != now {
		c.lastMs.Store(now)
	}
	c.sentTotal += int64(n)
	return n, n < size, true
}

// awaitWritable waits for the client to read. Large unsent output moves to the queue, so that it is not copied when Out
// grows.
func (l *Loop) awaitWritable(c *Conn) bool {
	if rest := c.Out.Bytes()[c.outSent:]; len(rest) >= chunkBytes {
		c.toQueue()
	} else if c.outSent > 0 {
		buf := c.Out.Bytes()
		copy(buf, rest)
		c.Out.Truncate(len(rest))
		c.outSent = 0
	}
	return c.wantsWrite || l.watchWritable(c, true)
}

func (l *Loop) watchWritable(c *Conn, on bool) bool {
	if err := c.sock.wantWrite(on); err != nil {
		c.Close(err)
		return false
	}
	c.wantsWrite = on
	return true
}

// writable resumes sending after awaitWritable.
func (l *Loop) writable(c *Conn) {
	if c.gone || c.closeWhy != nil {
		return
	}
	if l.watchWritable(c, false) {
		l.markDirty(c)
	}
}

// duePushes reports whether pushes can be appended now. They must follow the output of pending Do functions.
func (c *Conn) duePushes() bool { return c.hasPush.Load() && c.posted.Load() == 0 }

// takePushes appends the pending pushes to the output.
func (c *Conn) takePushes() {
	c.loop.acquireOutput(c)
	c.mu.Lock()
	end := c.pushEndLocked()
	c.countUnsentPushes(c.mu.bytes)
	if len(c.mu.chunks) > 0 {
		c.takeChunksLocked(end)
		c.mu.chunks = nil
	}
	limit := c.Out.Max
	c.Out.Max = 0 // pushes were checked against the limit when they were queued
	c.Out.Raw(c.mu.pushed)
	c.Out.Max = limit
	if cap(c.mu.pushed) <= keptInput {
		c.mu.pushed = c.mu.pushed[:0]
	} else {
		c.loop.srv.pushPool.put(c.mu.pushed)
		c.mu.pushed = nil
	}
	if kept := int64(cap(c.mu.pushed)); kept != c.pushCap.Load() {
		c.pushCap.Store(kept)
	}
	c.mu.taken, c.mu.bytes = end, 0
	c.hasPush.Store(false)
	c.mu.Unlock()
}

// takePushesBefore appends the pending pushes to the output, up to a position that sealPushesLocked has returned.
func (c *Conn) takePushesBefore(end int64) {
	c.loop.acquireOutput(c)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.taken >= end || c.mu.dropped {
		return
	}
	c.countUnsentPushes(int(end - c.mu.taken))
	c.takeChunksLocked(end)
	c.hasPush.Store(c.mu.bytes > 0)
}

// countUnsentPushes is called before size bytes of pushes are appended to the output.
func (c *Conn) countUnsentPushes(size int) {
	if c.Pending()+size > idleBuffers {
		c.unsentPushes.Add(int64(size))
	}
}

// takeChunksLocked moves the chunks of pushes that begin before the position end to the output. REQUIRES: mu.
func (c *Conn) takeChunksLocked(end int64) {
	c.toQueue()
	c.loop.acquireOutput(c)
	for len(c.mu.chunks) > 0 && c.mu.taken < end {
		next := c.mu.chunks[0]
		c.mu.chunks[0] = chunk{}
		c.mu.chunks = c.mu.chunks[1:]
		c.mu.taken += int64(len(next.b))
		c.mu.bytes -= len(next.b)
		if next.kind == chunkMessages {
			c.mu.inBlocks -= len(next.b)
		}
		if joinLast(c.queue, next) {
			c.queueBytes += len(next.b)
			c.countChunk(next, 1)
		} else {
			c.enqueue(next)
		}
	}
}
