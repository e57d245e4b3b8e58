//go:build !linux || portable

package server

import (
	"crypto/tls"
	"net"
)

// carrier is what is beneath a tls.Conn.
type carrier struct{ net.Conn }

func (s *Server) adoptTLS(tc *tls.Conn, _ *carrier, addr string, how admission) {
	s.adoptStream(tc, addr, how)
}
