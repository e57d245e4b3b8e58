package server

import (
	"net"
	"syscall"
	"time"
)

// FilesPerLoop is the most descriptors that an event loop opens: two epoll instances, an eventfd, two timers and an io_uring.
const FilesPerLoop = 6

// acceptPause is how long a listener rests after an error such as EMFILE. The pending connection keeps it readable, so
// retrying at once would spin.
const acceptPause = 50 * time.Millisecond

// inReserve reports whether a new descriptor is one of those kept free by Options.SpareFiles. The kernel hands out the lowest free
// number, so keeping clients off the highest numbers keeps those available, whatever else the process has opened.
func (s *Server) inReserve(fd int) bool {
	var limit syscall.Rlimit
	if s.opts.SpareFiles == nil || syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return false
	}
	return uint64(fd)+min(uint64(s.opts.SpareFiles()), limit.Cur/2) >= limit.Cur
}

// descriptor returns the number of a socket, or 0 if it has none.
func descriptor(nc net.Conn) (fd int) {
	if socket, ok := nc.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(n uintptr) { fd = int(n) })
		}
	}
	return fd
}
