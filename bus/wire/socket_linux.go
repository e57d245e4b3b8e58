package wire

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/store/fdwait"
)

// Socket is a TCP connection that Go's poller does not know. Its input therefore wakes only the thread that waits for it: the reader's
// own, or that of an event loop. Deadlines apply while a call is parked. One goroutine at a time reads, and one at a time writes.
type Socket struct {
	// Immutable.
	local, remote net.Addr
	in, out       *fdwait.Gate

	open   sync.RWMutex // held for reading while fd or a gate's descriptor is used
	fd     int          // in blocking mode, with a receive timeout of fdwait.ThreadWait; immutable
	closed atomic.Bool
	muted  atomic.Bool // see Mute

	mayKeepThread atomic.Bool
	pacer         fdwait.Pacer // owned by the reader
}

// Own takes a TCP connection out of Go's poller, and returns its replacement as both results. If it cannot, as with TLS, it returns conn
// and nil.
func Own(conn net.Conn) (net.Conn, *Socket) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn, nil
	}
	s, err := newSocket(tcp)
	if err != nil {
		return conn, nil
	}
	_ = tcp.Close()
	_ = unix.SetNonblock(s.fd, false) // cannot fail for an open descriptor
	return s, s
}

func newSocket(tcp *net.TCPConn) (*Socket, error) {
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil, err
	}
	s := &Socket{local: tcp.LocalAddr(), remote: tcp.RemoteAddr()}
	closedErr := raw.Control(func(fd uintptr) { s.fd, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	if err = errors.Join(closedErr, err); err != nil {
		return nil, err
	}
	err = unix.SetsockoptTimeval(s.fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, new(unix.NsecToTimeval(int64(fdwait.ThreadWait))))
	if err == nil {
		s.in, err = fdwait.NewGate(s.fd)
	}
	if err == nil {
		if s.out, err = fdwait.NewGate(s.fd); err != nil {
			s.in.Close()
		}
	}
	if err != nil {
		_ = unix.Close(s.fd)
		return nil, err
	}
	s.in.Show(unix.EPOLLIN)
	return s, nil
}

// Control calls f with the descriptor, unless the Socket is closed. Any goroutine.
func (s *Socket) Control(f func(fd uintptr)) error {
	s.open.RLock()
	defer s.open.RUnlock()
	if s.closed.Load() {
		return net.ErrClosed
	}
	f(uintptr(s.fd))
	return nil
}

// transfer makes one system call. It returns 0 and no error if the call would have to wait.
func (s *Socket) transfer(call uintptr, p []byte, flags uintptr) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	var errno syscall.Errno
	_ = s.Control(func(fd uintptr) { n, errno = rawCallOnce(call, fd, p, flags) })
	switch {
	case n > 0:
		return n, nil
	case s.closed.Load():
		return 0, net.ErrClosed
	case errno == unix.EAGAIN, errno == unix.EINTR:
		return 0, nil
	case errno == 0:
		return 0, io.EOF
	case call == unix.SYS_RECVFROM:
		return 0, os.NewSyscallError("read", errno)
	}
	return 0, os.NewSyscallError("write", errno)
}

// TryRead reads the bytes that have arrived, which may be none.
func (s *Socket) TryRead(p []byte) (int, error) {
	return s.transfer(unix.SYS_RECVFROM, p, unix.MSG_DONTWAIT)
}

// TryWrite writes what the socket takes now: less than len(p) when it is full.
func (s *Socket) TryWrite(p []byte) (int, error) {
	return s.transfer(unix.SYS_SENDTO, p, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
}

// AwaitInput parks until TryRead has a result. It may run beside TryRead.
func (s *Socket) AwaitInput() error { return s.waitError(s.in.Await()) }

func (s *Socket) waitError(err error) error {
	if err != nil && s.closed.Load() {
		return net.ErrClosed
	}
	return err
}

// Mute keeps input from ending AwaitInput, while another thread waits for the descriptor. One goroutine at a time.
func (s *Socket) Mute(on bool) {
	if s.muted.Swap(on) == on {
		return
	}
	events := uint32(unix.EPOLLIN)
	if on {
		events = 0
	}
	s.show(s.in, events)
}

func (s *Socket) show(gate *fdwait.Gate, events uint32) {
	_ = s.Control(func(uintptr) { gate.Show(events) }) // the next wait reports a closed Socket
}

// MayKeepThread sets fdwait.Pacer.Allowed for the following reads.
func (s *Socket) MayKeepThread(on bool) { s.mayKeepThread.Store(on) }

// KeptThread reports whether the last Read has waited with its thread.
func (s *Socket) KeptThread() bool { return s.muted.Load() }

// Read implements net.Conn.
func (s *Socket) Read(p []byte) (n int, err error) {
	s.pacer.Allowed = s.mayKeepThread.Load()
	for n == 0 && err == nil && len(p) > 0 {
		s.pacer.Wait(func() {
			s.Mute(true)
			n, err = s.transfer(unix.SYS_RECVFROM, p, 0)
		}, func() {
			s.Mute(false)
			if err = s.AwaitInput(); err == nil {
				n, err = s.TryRead(p)
			}
		})
	}
	return n, err
}

// Write implements net.Conn.
func (s *Socket) Write(p []byte) (written int, err error) {
	for {
		n, err := s.TryWrite(p[written:])
		written += n
		if err != nil || written == len(p) {
			return written, err
		}
		s.show(s.out, unix.EPOLLOUT)
		err = s.waitError(s.out.Await())
		s.show(s.out, 0)
		if err != nil {
			return written, err
		}
	}
}

// Close implements net.Conn.
func (s *Socket) Close() error {
	if s.closed.Swap(true) {
		return net.ErrClosed
	}
	_ = unix.Shutdown(s.fd, unix.SHUT_RD) // ends a read that waits with its thread, and sends nothing
	s.open.Lock()
	defer s.open.Unlock()
	s.in.Close()
	s.out.Close()
	return unix.Close(s.fd)
}

// LocalAddr implements net.Conn.
func (s *Socket) LocalAddr() net.Addr { return s.local }

// RemoteAddr implements net.Conn.
func (s *Socket) RemoteAddr() net.Addr { return s.remote }

// SetDeadline implements net.Conn.
func (s *Socket) SetDeadline(t time.Time) error {
	return errors.Join(s.SetReadDeadline(t), s.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (s *Socket) SetReadDeadline(t time.Time) error { return s.waitError(s.in.SetDeadline(t)) }

// SetWriteDeadline implements net.Conn.
func (s *Socket) SetWriteDeadline(t time.Time) error { return s.waitError(s.out.SetDeadline(t)) }
