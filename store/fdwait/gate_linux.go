package fdwait

import (
	"errors"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Gate lets a goroutine park for a descriptor that Go's poller does not know. The poller would wake a thread for each of its events,
// even if no goroutine waits. It knows the Gate's own epoll descriptor instead, which passes on only the events that Show has selected.
// All fields are immutable.
type Gate struct {
	watched int
	file    *os.File // owns fd
	fd      int
	raw     syscall.RawConn
	pending func(uintptr) bool // made once, so that Await allocates nothing
}

// NewGate returns a Gate for the descriptor watched. It shows no events at first.
func NewGate(watched int) (*Gate, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	// os.NewFile gives only a non-blocking descriptor to the poller.
	err = errors.Join(unix.SetNonblock(fd, true), unix.EpollCtl(fd, unix.EPOLL_CTL_ADD, watched, &unix.EpollEvent{}))
	g := &Gate{watched: watched, file: os.NewFile(uintptr(fd), "gate"), fd: fd}
	if err == nil {
		g.raw, err = g.file.SyscallConn()
	}
	if err != nil {
		g.Close()
		return nil, err
	}
	var event unix.EpollEvent
	g.pending = func(fd uintptr) bool {
		n, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&event)), 1, 0, 0, 0) //nolint:gosec // a raw call does not wake the runtime's monitor thread
		return errno != 0 || n > 0
	}
	return g, nil
}

// Show selects the epoll events that end a wait. A hangup or an error always does. REQUIRES: both descriptors are open.
func (g *Gate) Show(events uint32) {
	event := unix.EpollEvent{Events: events}
	_, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_CTL, uintptr(g.fd), unix.EPOLL_CTL_MOD, uintptr(g.watched), uintptr(unsafe.Pointer(&event)), 0, 0) //nolint:gosec // see NewGate
	if errno != 0 {
		panic("fdwait: epoll_ctl: " + errno.Error())
	}
}

// Until calls done, and again after each event, until it returns true. It fails after Close, and at the deadline.
func (g *Gate) Until(done func(uintptr) bool) error { return g.raw.Read(done) }

// Await waits until an event is pending. It fails like Until.
func (g *Gate) Await() error { return g.Until(g.pending) }

// SetDeadline sets the time at which waits fail. Any goroutine.
func (g *Gate) SetDeadline(t time.Time) error { return g.file.SetReadDeadline(t) }

// Close ends a running wait. Any goroutine.
func (g *Gate) Close() { _ = g.file.Close() }
