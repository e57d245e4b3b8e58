//go:build !portable

package server

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const socketsMove = true

// descriptorSocket returns the part of c's socket that a poller watches, or nil for a stream.
func (c *Conn) descriptorSocket() *fdSocket {
	switch s := c.sock.(type) {
	case *fdSocket:
		return s
	case *tlsSocket:
		return &s.fdSocket
	}
	return nil
}

func (c *Conn) socketMovable() bool {
	if s, ok := c.sock.(*tlsSocket); ok {
		return len(s.carrier.unsent) == 0 // it may be the loop's buffer
	}
	return c.plain()
}

// attach starts polling the socket of a connection that has arrived.
func (p *poller) attach(c *Conn) error {
	s := c.descriptorSocket()
	s.poll = p
	return p.watch(s.num, c, nil)
}

// abandon stops polling the socket of a released connection. Its entry in the table stays until sweep. Any goroutine.
func (p *poller) abandon(c *Conn) {
	_ = p.ctl(unix.EPOLL_CTL_DEL, c.sock.fd(), 0, 0) // cannot fail for a registered descriptor
	p.abandoned.Store(true)
}

// sweep drops the table's references to connections that have moved.
func (p *poller) sweep() {
	if !p.abandoned.Swap(false) {
		return
	}
	for fd, w := range p.table {
		if w.conn != nil && w.conn.Loop() != p.loop {
			p.table[fd] = watched{gen: -1}
		}
	}
}

// stopTicks turns the tick timer off.
func (p *poller) stopTicks() { _ = unix.TimerfdSettime(p.tmfd, 0, &unix.ItimerSpec{}, nil) }

// processCPU returns the CPU time of all threads.
func processCPU() time.Duration {
	var ts unix.Timespec
	_, _, _ = unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_PROCESS_CPUTIME_ID, uintptr(unsafe.Pointer(&ts)), 0) // the clock exists
	return time.Duration(ts.Nano())
}
