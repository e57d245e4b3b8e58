package server

import (
	"syscall"
	"time"
)

// FilesPerLoop is the most descriptors that an event loop opens: two epoll instances, an eventfd, two timers and an io_uring.
const FilesPerLoop = 6

// acceptPause is how long a listener rests after an error such as EMFILE. The pending connection keeps it readable, so
// retrying at once would spin.
const acceptPause = 50 * time.Millisecond

// inReserve reports whether a newly accepted descriptor is one of those kept free by Options.SpareFiles, and if so counts
// the client as rejected. The kernel hands out the lowest free number, so keeping clients off the highest numbers keeps
// those available, whatever else the process has opened.
func (s *Server) inReserve(fd int, addr string) bool {
	var limit syscall.Rlimit
	if s.opts.SpareFiles == nil || syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return false
	}
	if uint64(fd)+min(uint64(s.opts.SpareFiles()), limit.Cur/2) < limit.Cur {
		return false
	}
	s.countRejected(addr)
	return true
}

func (s *Server) countRejected(addr string) {
	s.Stats.Accepted.Inc()
	s.Stats.Rejected.Inc()
	s.opts.Events(ConnRejected{Addr: addr, Reason: s.settings.Load().MaxClientsText})
}

// rejection is the reply to a client for which there is no room.
func (s *Server) rejection() []byte {
	return []byte("-" + string(s.settings.Load().MaxClientsText) + "\r\n")
}
