package server

import (
	"bytes"
	"errors"
	"io"
	"net/netip"
	"slices"
	"syscall"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/internal/proxyheader"
)

// This file accepts the PROXY protocol on the endpoint's ports.
//
// The handler decides on protected mode and logs a client in when the connection opens, so it must know the address by then. A connection
// from a trusted proxy is therefore opened only when its header, or its first request, has arrived. The wait for the first byte has no
// limit of its own: a pooled connection may stay silent, and a load balancer may send the header only with the client's first data.

// headerTimeMs is how long a header may take from its first byte.
const headerTimeMs = 10_000

var errUntrustedHeader = errors.New("PROXY header from a source that is not in cluster-endpoint-trusted-proxies")

// headerState says what a PROXY header at the start of a connection's unexecuted input would mean.
type headerState uint8

const (
	headerIgnored  headerState = iota // it is parsed as requests
	headerRefused                     // it is a protocol error
	headerAccepted                    // it names the client, and the handler does not know the connection yet
)

// proxied is the part of a Conn that handles the header. Owned by the connection's loop.
type proxied struct {
	header       headerState
	headerEndsMs int64 // in Loop.monoMs; 0 until a part of a header has arrived
}

// trusts reports whether a peer may send a header.
func (s *Server) trusts(peer string) bool {
	if len(s.opts.TrustedProxies) == 0 {
		return false
	}
	addr := ipOf(peer)
	return slices.ContainsFunc(s.opts.TrustedProxies, func(network netip.Prefix) bool { return network.Contains(addr) })
}

// ipOf returns the zero value unless addr has the form "ip:port".
func ipOf(addr string) netip.Addr {
	parsed, _ := netip.ParseAddrPort(addr)
	return parsed.Addr().WithZone("")
}

// clientAddr returns the address of a client whose proxy is at peer and has named source.
//
// Whether a client is local follows from this address, also on the nodes that its requests are forwarded to. The result is therefore a
// loopback address only if peer is one. A client on the loopback interface of a remote proxy gets the address of that proxy.
func clientAddr(peer string, source netip.AddrPort) string {
	ip := source.Addr()
	if !ip.IsValid() || ip.IsUnspecified() || ip.IsLoopback() && !ipOf(peer).IsLoopback() {
		return peer
	}
	return source.String()
}

// opened reports whether the handler knows c.
func (c *Conn) opened() bool { return c.header != headerAccepted }

// firstTurn is turn for a connection whose input may start with a header.
func (l *Loop) firstTurn(c *Conn, buf []byte, known []Next) (used int) {
	if c.header == headerAccepted {
		source, size, err := proxyheader.Parse(buf)
		if err == proxyheader.ErrIncomplete {
			onlyEmptyLines := len(bytes.TrimSpace(buf)) == 0 // version 2 starts with them, but so may a client without a header
			if c.headerEndsMs == 0 && !onlyEmptyLines {
				c.headerEndsMs = l.monoMs() + headerTimeMs
			}
			return 0
		}
		if err != nil {
			l.headerFailed(c, err)
			return len(buf)
		}
		c.addr, c.unauth = clientAddr(c.addr, source), false
		c.proxied = proxied{header: headerRefused} // a second header comes from the client
		l.acquireOutput(c)
		l.open(c)
		used = size
		if c.paused > 0 || c.Closing() {
			return used
		}
	}
	switch found, decided := proxyheader.Detect(buf[used:]); {
	case !decided:
		return used
	case found:
		l.headerFailed(c, errUntrustedHeader)
		return len(buf)
	}
	c.header = headerIgnored
	return used + l.turn(c, buf[used:], known)
}

// checkHeaderTime ends a connection whose header takes too long.
func (l *Loop) checkHeaderTime(c *Conn) {
	if c.headerEndsMs != 0 && l.monoMs() > c.headerEndsMs && !c.Closing() {
		l.headerFailed(c, proxyheader.ErrIncomplete)
	}
}

// headerFailed reports a protocol error. The event omits the input, because a password may follow the header.
func (l *Loop) headerFailed(c *Conn, err error) {
	l.acquireOutput(c)
	l.protocolFailed(c, resp.Error("ERR Protocol error: "+err.Error()), nil)
}

// errNoHandshake says that a peer has left without starting a TLS handshake, as a health check does.
var errNoHandshake = errors.New("closed before the TLS handshake")

// readHeader consumes the header that may precede a TLS handshake, and returns the client's address. It returns when the handshake's
// first bytes have arrived.
func (s *Server) readHeader(g *greeted, peer string, trusted bool) (addr string, err error) {
	addr = peer
	in := make([]byte, 0, proxyheader.MaxSize)
	for {
		n, err := g.Read(in[len(in):cap(in)])
		if peerLeft(err) {
			return addr, errNoHandshake
		}
		if err != nil {
			return addr, err
		}
		in = in[:len(in)+n]
		if trusted {
			source, size, err := proxyheader.Parse(in)
			if err == proxyheader.ErrIncomplete {
				continue
			}
			if err != nil {
				s.Stats.BadProtocol.Inc()
				return addr, err
			}
			addr, in, trusted = clientAddr(peer, source), slices.Delete(in, 0, size), false
		}
		switch found, decided := proxyheader.Detect(in); {
		case found:
			s.Stats.BadProtocol.Inc()
			return addr, errUntrustedHeader
		case decided:
			g.unread = in
			return addr, nil
		}
	}
}

func peerLeft(err error) bool { return err == io.EOF || peerReset(err) }

func peerReset(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// isHealthCheck reports whether a TLS handshake has failed in the way of a load balancer's health check. HAProxy resets the connection
// as soon as its own side of the handshake is complete.
func isHealthCheck(err error, trusted bool) bool {
	return err == errNoHandshake || trusted && peerReset(err)
}
