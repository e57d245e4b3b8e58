package server

// The input of waiting requests counts toward maxmemory, and one slow command can make every client wait. A loop is crowded if that
// input is about to evict keys. It then reads only batchReadSize from each client, and leaves the rest in the sockets.
const minCrowdBytes = 8 * readSize

func (l *Loop) crowded() bool {
	n := l.yields.bytes
	return n > minCrowdBytes && n*int64(len(l.srv.loops)) > l.srv.budget.Free()
}

// deferRead stops reading c until the loop is no longer crowded.
func (l *Loop) deferRead(c *Conn) {
	c.awaitsInput, c.waits = true, c.waits+1
	c.watchReadable(false)
	l.yields.unread = append(l.yields.unread, c)
}

// readDeferred undoes deferRead in order of arrival, so that no client starves.
func (l *Loop) readDeferred() {
	for y := &l.yields; len(y.unread) > 0 && !l.crowded(); {
		c := y.unread[0]
		y.unread[0], y.unread = nil, y.unread[1:]
		c.awaitsInput, c.waits, c.progressMs = false, c.waits-1, 0
		c.lastMs.Store(l.monoMs())
		c.resumeReading()
		l.readable(c)
		l.executeGroup()
	}
}
