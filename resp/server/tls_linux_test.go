//go:build !portable

package server

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// Who has TLS itself answer again and again and never reads that is closed. Go's client cannot ask so, and the answers are made up.
func TestAnswersOfTLSAreBounded(t *testing.T) {
	h := newToy()
	conns := make(chan *Conn, 1)
	h.onOpen = func(c *Conn) { conns <- c }
	s := secured(t, h, nil)
	client := dialTLS(t, s)
	c := <-conns
	for range 100 { // as much as the kernel takes, and more
		c.Do(func() {
			under := c.sock.(*tlsSocket).carrier
			under.unsent = append(under.unsent, make([]byte, mostCipher/2)...)
		})
		client.Write([]byte("\r\n"))
		done := make(chan struct{})
		c.Loop().Post(func() { close(done) })
		<-done
	}
	eventually(t, "closed", func() bool { return len(h.closed) > 0 })
	require.Equal(t, errUnheard, <-h.closed)
}

// The same for who has read only a part of what was encrypted, which cannot be handed over.
func TestDetachOrCloseTLS(t *testing.T) {
	h := newToy()
	failed := make(chan error, 1)
	h.onCmd = func(c *Conn, argv [][]byte) bool {
		c.sock.(*tlsSocket).ahead = true
		_, err := c.Detach()
		failed <- err
		return true
	}
	client := dialTLS(t, secured(t, h, nil))
	client.send("PSYNC\r\n")
	require.Error(t, <-failed)
	client.expectEnd()
}

// Whoever takes a connection over finds its socket beneath TLS, for options such as repl-disable-tcp-nodelay.
func TestDetachedTLSShowsItsSocket(t *testing.T) {
	h := newToy()
	got := make(chan *Detached, 1)
	h.onCmd = func(c *Conn, argv [][]byte) bool {
		d, err := c.Detach()
		require.NoError(t, err)
		got <- d
		return true
	}
	client := dialTLS(t, secured(t, h, nil))
	client.send("PSYNC\r\n")
	d := <-got
	defer d.Conn.Close()
	under := d.Conn.(*tls.Conn).NetConn().(interface{ NetConn() net.Conn }).NetConn()
	require.IsType(t, (*net.TCPConn)(nil), under)
}
