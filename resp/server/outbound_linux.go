//go:build !portable

package server

import (
	"context"
	"crypto/tls"
	"net"
)

// socketOf takes over the descriptor of a connection that this server has opened.
func (l *Loop) socketOf(ctx context.Context, nc net.Conn, conf *tls.Config) (socket, error) {
	defer nc.Close()
	under := &carrier{Conn: nc, names: [2]net.Addr{nc.LocalAddr(), nc.RemoteAddr()}}
	var tc *tls.Conn
	if conf != nil {
		tc = tls.Client(under, conf)
		if err := tc.HandshakeContext(ctx); err != nil {
			return nil, err
		}
	}
	fd, err := ownDescriptor(nc)
	if err != nil {
		return nil, err
	}
	if tc == nil {
		return &fdSocket{num: fd, poll: l.poll}, nil
	}
	sock := &tlsSocket{fdSocket: fdSocket{num: fd, poll: l.poll}, tc: tc, carrier: under}
	under.Conn, under.sock = nil, &sock.fdSocket
	return sock, nil
}

// register starts serving a connection whose socket came from socketOf.
func (l *Loop) register(c *Conn) { l.adoptFD(c) }
