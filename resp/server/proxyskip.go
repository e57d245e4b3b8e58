package server

import (
	"errors"
	"net"

	"github.com/sextantdb/sextant/resp/internal/proxyheader"
)

// SkipProxyHeaders returns a listener whose connections discard a PROXY header at their start, from any peer. They never use its
// address. Each connection reads the header in its first Read, under the caller's deadline, so a silent peer does not delay Accept.
func SkipProxyHeaders(l net.Listener) net.Listener { return skippingListener{l} }

type skippingListener struct{ net.Listener }

func (l skippingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &skippingConn{Conn: conn}, nil
}

// skippingConn is read by one goroutine at a time. It omits io.WriterTo, which would bypass Read.
type skippingConn struct {
	net.Conn
	unread []byte // received, but not yet returned
	passed bool   // the header, if any, is gone
}

func (c *skippingConn) Read(p []byte) (int, error) {
	for !c.passed {
		if err := c.readHeader(); err != nil {
			return 0, err
		}
	}
	if len(c.unread) == 0 {
		c.unread = nil
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// readHeader reads once. It keeps an incomplete header, so that a Read after a timeout continues it.
func (c *skippingConn) readHeader() error {
	if c.unread == nil {
		c.unread = make([]byte, 0, proxyheader.MaxSize)
	}
	n, err := c.Conn.Read(c.unread[len(c.unread):cap(c.unread)])
	c.unread = c.unread[:len(c.unread)+n]
	// An invalid header has the size 0. It stays, and the caller refuses it like any other bad input.
	if _, size, parseErr := proxyheader.Parse(c.unread); parseErr != proxyheader.ErrIncomplete {
		c.unread = c.unread[size:]
		c.passed = true
		return nil
	}
	return err
}

// CloseWrite lets net/http deliver its last reply to a client that is still sending.
func (c *skippingConn) CloseWrite() error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.CloseWrite()
	}
	return errors.ErrUnsupported
}
