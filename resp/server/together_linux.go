//go:build !portable

package server

import (
	"github.com/sextantdb/sextant/resp/uring"
	"golang.org/x/sys/unix"
)

// together receives from several connections, or sends to several, with one system call. Whatever is out of the ordinary (much
// input or output, a rest that is kept, a client that reads slowly) is left to the usual way, which comes right behind and
// finds less to do. Owned by the loop.
type together struct {
	ring   *uring.Ring
	conns  []*Conn            // whom the ring will serve
	events []*unix.EpollEvent // by which they told that there is something to receive
	slots  []byte             // what they sent; needed until the group is executed
}

const (
	togetherMost = 64                 // connections served by one call; a power of two
	slotEvery    = batchReadSize + 64 // so that the beginnings of slots do not compete for the same lines of the cache
)

// newTogether returns nil where there is no io_uring.
func newTogether() *together {
	ring, err := uring.New(togetherMost)
	if err != nil {
		return nil
	}
	return &together{ring: ring, slots: make([]byte, togetherMost*slotEvery)}
}

// receive reads from connections that the last wait has shown to be readable, and leaves the rest of its events to serve.
func (p *poller) receive() {
	t, l := p.together, p.loop
	for i := 0; i < p.n && t.ring.Room() > 0; i++ {
		ev := &p.events[i]
		if ev.Events != unix.EPOLLIN || int(ev.Fd) >= len(p.table) {
			continue
		}
		w := &p.table[ev.Fd]
		if w.gen != ev.Pad || w.conn == nil || !l.claim(w.conn) || !w.conn.readsPlainly() {
			continue
		}
		t.ring.Recv(int(ev.Fd), t.slot(len(t.conns)))
		t.conns, t.events = append(t.conns, w.conn), append(t.events, ev)
	}
	for i, res := range t.ring.Do() {
		if res == -int32(unix.EAGAIN) {
			continue // the usual way comes next: perhaps the ring serves no more
		}
		l.together++
		t.events[i].Events = 0
		c := t.conns[i]
		if n, err := readResult(res); l.recordRead(c, n, err) {
			l.group = append(l.group, pendingRead{c: c, buf: t.slot(i)[:n:n]})
		}
	}
	t.forget()
}

// readsPlainly reports whether what comes from c can be executed from wherever it lies.
func (c *Conn) readsPlainly() bool {
	return !c.muchIn && len(c.in) == 0 && c.paused == 0 && !c.halfClose && !c.ready && !c.busy() && !c.Closing() && c.plain()
}

// plain reports whether what goes through c's descriptor is what the client says and is told.
func (c *Conn) plain() bool {
	_, ok := c.sock.(*fdSocket)
	return ok
}

// send sends to those of dirty who get what fits the socket's buffer, most likely, and no limit counts.
func (p *poller) send(dirty []*Conn) {
	t, l := p.together, p.loop
	if t == nil {
		return
	}
	for at := 0; at < len(dirty); {
		for ; at < len(dirty) && t.ring.Room() > 0; at++ {
			if c := dirty[at]; c.sendsPlainly() {
				t.ring.Send(c.sock.fd(), c.Out.Bytes())
				t.conns = append(t.conns, c)
			}
		}
		for i, res := range t.ring.Do() {
			if res == -int32(unix.EAGAIN) {
				continue
			}
			l.together++
			c := t.conns[i]
			n, err := writeResult(res)
			n, _, _ = l.recordWrite(c, n, n, err)
			c.outSent += n
		}
		t.forget()
	}
}

// sendsPlainly reports whether all that c is to get is in Out, and may go without a look at limits.
func (c *Conn) sendsPlainly() bool {
	pending := c.Out.Len()
	return pending > 0 && pending <= exemptOutput && c.outSent == 0 && c.softSinceMs == 0 && len(c.queue) == 0 && len(c.holds) == 0 &&
		!c.wantsWrite && !c.busy() && !c.gone && c.closeWhy == nil && !c.duePushes() && c.plain()
}

func (t *together) slot(i int) []byte { return t.slots[i*slotEvery:][:batchReadSize:batchReadSize] }

// forget ends the service of conns.
func (t *together) forget() {
	clear(t.conns)
	t.conns, t.events = t.conns[:0], t.events[:0]
}
