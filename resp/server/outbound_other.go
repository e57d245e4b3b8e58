//go:build !linux || portable

package server

import (
	"context"
	"crypto/tls"
	"net"
)

// socketOf wraps a connection that this server has opened.
func (l *Loop) socketOf(ctx context.Context, nc net.Conn, conf *tls.Config) (socket, error) {
	if conf == nil {
		return newStreamSocket(nc), nil
	}
	tc := tls.Client(nc, conf)
	if err := tc.HandshakeContext(ctx); err != nil {
		nc.Close()
		return nil, err
	}
	return newStreamSocket(tc), nil
}

// register starts serving a connection whose socket came from socketOf.
func (l *Loop) register(c *Conn) {
	l.adopt(c)
	c.sock.(*streamSocket).start(func() { l.wakeFor(c) })
}
