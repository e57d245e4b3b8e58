package session

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/peers"
)

// timedSocket applies a timeout to each system call. The timeout of client.Client applies to each reply, even a buffered one, which
// costs more than reading the replies of a long pipeline.
type timedSocket struct {
	net.Conn
	timeout atomic.Int64 // in nanoseconds; 0 leaves the deadlines to the client
	silent  atomic.Bool  // it was closed because the host is dead
}

func (s *timedSocket) Read(p []byte) (int, error) {
	if d := s.timeout.Load(); d > 0 {
		_ = s.SetReadDeadline(time.Now().Add(time.Duration(d))) // the read fails too
	}
	return s.explain(s.Conn.Read(p))
}

func (s *timedSocket) Write(p []byte) (int, error) {
	if d := s.timeout.Load(); d > 0 {
		_ = s.SetWriteDeadline(time.Now().Add(time.Duration(d))) // the write fails too
	}
	return s.explain(s.Conn.Write(p))
}

func (s *timedSocket) explain(n int, err error) (int, error) {
	if err != nil && s.silent.Load() {
		err = peers.ErrHostSilent
	}
	return n, err
}
