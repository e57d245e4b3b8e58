//go:build !portable

package server

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// tlsSocket speaks TLS over a descriptor on the loop itself: requests cost no change of goroutines, and an idle connection has
// none. crypto/tls is made for connections that block, but goes on where it was after an error that calls itself temporary.
type tlsSocket struct {
	fdSocket
	tc      *tls.Conn // over carrier
	carrier *carrier

	// more says that tc may hold input of which the descriptor will not tell.
	more bool
	// ahead says that the first byte of the next write was encrypted with those before it. While the descriptor takes no more,
	// write owns to one byte less than it has taken: so the loop comes back for the rest, without a notion of what is inside.
	ahead bool
}

// carrier is what is beneath a tls.Conn: a socket of package net during the handshake, then a descriptor of a loop's, where
// nothing blocks, and for who detaches the connection a socket of package net again.
type carrier struct {
	net.Conn // nil while a loop has it
	sock     *fdSocket
	unsent   []byte // encrypted and not taken by the descriptor
	lent     bool   // unsent is the loop's buffer, until flush
	drained  bool   // a read of the current tlsSocket.read was short, so another one would find nothing
	names    [2]net.Addr
}

// notNow is errAgain for crypto/tls.
type notNow struct{}

func (notNow) Error() string   { return errAgain.Error() }
func (notNow) Timeout() bool   { return true }
func (notNow) Temporary() bool { return true }

func (c *carrier) Read(p []byte) (int, error) {
	if c.Conn != nil {
		return c.Conn.Read(p)
	}
	if c.drained {
		return 0, notNow{}
	}
	n, err := c.sock.read(p)
	c.drained = n < len(p)
	if err == errAgain {
		err = notNow{}
	}
	return n, err
}

// Write only keeps what a loop's connection is to send: flush sends it.
func (c *carrier) Write(p []byte) (int, error) {
	if c.Conn == nil {
		if c.unsent == nil {
			c.unsent, c.sock.poll.cipher, c.lent = c.sock.poll.cipher[:0], nil, true
		}
		c.unsent = append(c.unsent, p...)
		return len(p), nil
	}
	if len(c.unsent) > 0 {
		if _, err := c.Conn.Write(c.unsent); err != nil {
			return 0, err
		}
		c.unsent = nil
	}
	return c.Conn.Write(p)
}

// flush sends what is encrypted. errAgain: not all of it.
func (c *carrier) flush() (err error) {
	rest := c.unsent
	for n := 0; len(rest) > 0 && err == nil; rest = rest[n:] {
		n, err = c.sock.write(rest)
	}
	switch {
	case c.lent:
		c.sock.poll.cipher, c.lent = c.unsent[:0], false
		rest = append([]byte(nil), rest...)
	case len(rest) == 0:
		rest = nil
	}
	c.unsent = rest
	return err
}

const (
	// encryptMost is how much is encrypted before it is sent. What a slow reader does not take of it no limit counts.
	encryptMost = 64 << 10
	// mostCipher is more than any write leaves unsent. What goes beyond are answers of TLS itself: a client may ask for new keys again
	// and again.
	mostCipher = 2 * encryptMost
)

var errUnheard = errors.New("the client requests TLS key updates without reading the responses")

func (c *carrier) Close() error {
	if c.Conn != nil {
		return c.Conn.Close()
	}
	_ = c.flush() // what the descriptor takes now, among it the word that this is the end
	return os.NewSyscallError("close", unix.Close(c.sock.num))
}

func (c *carrier) LocalAddr() net.Addr  { return c.names[0] }
func (c *carrier) RemoteAddr() net.Addr { return c.names[1] }

func (c *carrier) SetDeadline(t time.Time) error {
	return c.deadline(func() error { return c.Conn.SetDeadline(t) })
}

func (c *carrier) SetReadDeadline(t time.Time) error {
	return c.deadline(func() error { return c.Conn.SetReadDeadline(t) })
}

func (c *carrier) SetWriteDeadline(t time.Time) error {
	return c.deadline(func() error { return c.Conn.SetWriteDeadline(t) })
}

// deadline sets one where something can block.
func (c *carrier) deadline(set func() error) error {
	if c.Conn == nil {
		return nil
	}
	return set()
}

// adoptTLS serves a connection that was admitted and whose handshake is done.
func (s *Server) adoptTLS(tc *tls.Conn, under *carrier, addr string, how admission) {
	raw := under.Conn
	under.names = [2]net.Addr{raw.LocalAddr(), raw.RemoteAddr()}
	local := peerName(raw.LocalAddr(), raw.LocalAddr())
	fd, err := ownDescriptor(raw)
	raw.Close()
	if err != nil {
		s.unadmit(how)
		s.opts.Events(AcceptFailed{Listener: local, Err: err})
		return
	}
	l := s.nextLoop()
	sock := &tlsSocket{fdSocket: fdSocket{num: fd, poll: l.poll}, tc: tc, carrier: under, more: true}
	under.Conn, under.sock = nil, &sock.fdSocket
	c := s.newConn(l, sock, addr, local, false)
	c.setTLS(tc)
	c.setAdmission(how)
	if !l.postOpen(func() {
		l.adoptFD(c)
		l.wakeFor(c) // the first request may have come with the end of the handshake
	}) {
		s.unadmit(how)
		unix.Close(fd)
	}
}

func (s *tlsSocket) state() (readable, writable bool) { return s.more, false }

func (s *tlsSocket) read(p []byte) (n int, err error) {
	s.more, s.carrier.drained = false, false
	for n < len(p) && err == nil {
		var m int
		m, err = s.tc.Read(p[n:]) // a record at most
		n += m
	}
	if len(s.carrier.unsent) > 0 && !s.ahead {
		_ = s.carrier.flush() // TLS itself had something to say; what does not go now goes with the next reply
	}
	s.more = err == nil || !temporary(err) // an error that lasts comes again
	if len(s.carrier.unsent) > mostCipher {
		return 0, errUnheard
	}
	switch {
	case n > 0:
		return n, nil
	case temporary(err):
		return 0, errAgain
	}
	return 0, err
}

func temporary(err error) bool { return errors.Is(err, notNow{}) }

func (s *tlsSocket) write(p []byte) (n int, err error) {
	if err := s.carrier.flush(); err != nil {
		return 0, err
	}
	if s.ahead {
		s.ahead = false
		return 1, nil
	}
	for n < len(p) {
		part := p[n:min(len(p), n+encryptMost)]
		if _, err := s.tc.Write(part); err != nil {
			return 0, err
		}
		n += len(part)
		err := s.carrier.flush()
		if err == errAgain {
			s.ahead = true
			if n--; n > 0 {
				err = nil
			}
			return n, err
		}
		if err != nil {
			return 0, err
		}
	}
	return n, nil
}

// close sends what it can, and the word that this is the end.
func (s *tlsSocket) close() { s.tc.Close() }

func (s *tlsSocket) detach() (net.Conn, []byte, []byte, error) {
	if s.ahead {
		s.close()
		return nil, nil, nil, errors.New("the client has unread output")
	}
	nc, _, _, err := s.fdSocket.detach()
	if err != nil {
		return nil, nil, nil, err
	}
	s.carrier.Conn = nc
	return s.tc, nil, nil, nil
}
