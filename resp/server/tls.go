package server

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"runtime"
	"time"
)

// Bounds of TLS handshakes, each of which costs a processor about a millisecond.
const (
	handshakeTime = 10 * time.Second // for which a client may keep us waiting
	maxRefusals   = 16               // handshakes at a time that are made only to say that there is no room
)

// atOnceHandshakes is how many handshakes are computed at a time, so that the loops get their turn among thousands of them.
func atOnceHandshakes() int { return max(1, runtime.NumCPU()/2) }

// secure takes a connection to the TLS port through the handshake, on a goroutine of its own, and adopts it. It counts as a
// client from the beginning. peer comes from accept, because a socket that has been reset no longer names its peer.
func (s *Server) secure(nc net.Conn, peer, listener string, endpoint bool) {
	how, ok := s.admit(peer, descriptor(nc), endpoint)
	if !ok && (s.refusals.Add(1) > maxRefusals || s.inReserve(descriptor(nc))) {
		s.refusals.Add(-1)
		nc.Close()
		return
	}
	go func() {
		s.computing <- struct{}{}
		defer func() { <-s.computing }()
		g := &greeted{Conn: nc, computing: s.computing, left: handshakeTime}
		c := &carrier{Conn: g}
		tc := tls.Server(c, s.opts.TLS)
		addr, err := peer, error(nil)
		if endpoint {
			addr, err = s.readHeader(g, peer, how.trusted)
		}
		if err == nil {
			err = tc.Handshake()
		}
		if peerLeft(err) && !g.heard {
			err = errNoHandshake
		}
		if !ok {
			if err == nil {
				_, _ = tc.Write(s.rejection())
			}
			tc.Close()
			s.refusals.Add(-1)
			return
		}
		if err != nil {
			if !isHealthCheck(err, how.trusted) {
				s.opts.Events(HandshakeFailed{Listener: listener, Addr: addr, Err: err})
			}
			nc.Close()
			s.unadmit(how)
			return
		}
		nc.SetDeadline(time.Time{})
		c.Conn = nc
		s.adoptTLS(tc, c, addr, how)
	}()
}

// NetConn is what tls.Conn has under the same name: the socket, for who sets its options.
func (c *carrier) NetConn() net.Conn { return c.Conn }

// greeted is a connection in its handshake. While it waits for the client others compute, and only that waiting is bounded.
type greeted struct {
	net.Conn
	computing chan struct{}
	left      time.Duration
	unread    []byte // the start of the handshake, which readHeader has received
	heard     bool   // the peer has sent something
}

func (g *greeted) Read(p []byte) (int, error) {
	if len(g.unread) == 0 {
		n, err := g.wait(g.Conn.Read, p)
		g.heard = g.heard || n > 0
		return n, err
	}
	n := copy(p, g.unread)
	g.unread = g.unread[n:]
	return n, nil
}

func (g *greeted) Write(p []byte) (int, error) { return g.wait(g.Conn.Write, p) }

func (g *greeted) wait(act func([]byte) (int, error), p []byte) (int, error) {
	<-g.computing
	began := time.Now()
	g.Conn.SetDeadline(began.Add(g.left))
	n, err := act(p)
	g.left -= time.Since(began)
	g.computing <- struct{}{}
	return n, err
}

// PeerCertificate returns the client's verified certificate, or nil.
func (c *Conn) PeerCertificate() *x509.Certificate { return c.cert }

func (c *Conn) setTLS(tc *tls.Conn) {
	c.tls = true
	if chains := tc.ConnectionState().VerifiedChains; len(chains) > 0 {
		c.cert = chains[0][0]
	}
}
