package server

import "net"

// Held returns the number of holds that are not released yet.
func (c *Conn) Held() int { return len(c.holds) }

// SetNoIdleTimeout exempts the connection from Settings.IdleTimeout.
func (c *Conn) SetNoIdleTimeout(on bool) { c.noIdle = on }

// Adopt serves a connection that somebody else accepted, for example at another kind of listener. The server owns nc from then on.
// Any goroutine.
func (s *Server) Adopt(nc net.Conn) error { return s.admitStream(nc, 0, false) }
