package server

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/client/tlstest"
)

const (
	proxyV1       = "PROXY TCP4 192.0.2.7 10.0.0.1 4660 6380\r\n"
	proxyV2Prefix = "\r\n\r\n\x00\r\nQUIT\n"
	proxyV2       = proxyV2Prefix + "\x21\x11\x00\x11\xc0\x00\x02\x07\x0a\x00\x00\x01\x12\x34\x18\xec\x05\x00\x02id"
	proxyLocal    = proxyV2Prefix + "\x20\x00\x00\x00"
	proxiedAddr   = "192.0.2.7:4660"
)

// proxyBench is a server with one endpoint port. Its command WHO returns the address that the handler saw when the connection opened.
type proxyBench struct {
	*Server
	t        *testing.T
	handler  *toy
	failures chan Event
	skew     atomic.Int64 // nanoseconds that the server's clock is ahead
}

// foreseeingToy fails if it is shown a request of a connection that it has not opened.
type foreseeingToy struct {
	*toy
	t *testing.T
}

func (h foreseeingToy) Foresee(_ *Loop, next []Next) {
	for _, request := range next {
		if request.Conn.Context == nil {
			h.t.Error("Foresee precedes Opened")
		}
	}
}

func newProxyBench(t *testing.T, secure bool, trusted string, change func(*Options)) *proxyBench {
	b := &proxyBench{t: t, handler: newToy(), failures: make(chan Event, 64)}
	b.handler.onOpen = func(c *Conn) { c.Context = c.Addr() }
	b.handler.onCmd = func(c *Conn, argv [][]byte) bool {
		if string(argv[0]) != "WHO" {
			return false
		}
		c.Out.Simple(fmt.Sprint(c.Context, " ", c.LocalAddr(), " ", c.Loopback()))
		return true
	}
	b.Server = serve(t, foreseeingToy{b.handler, t}, func(o *Options) {
		o.Port, o.EndpointPort = 0, -1
		if secure {
			o.EndpointPort, o.EndpointTLSPort, o.TLS = 0, -1, tlstest.New(t).Config("server")
		}
		if trusted != "" {
			o.TrustedProxies = []netip.Prefix{netip.MustParsePrefix(trusted)}
		}
		o.Clock = func() (nowMs, mono int64) {
			nowMs, mono = systemClock()
			return nowMs, mono + b.skew.Load()
		}
		o.Events = func(e Event) {
			switch e.(type) {
			case ProtocolFailed, HandshakeFailed, AcceptFailed:
				b.failures <- e
			}
		}
		if change != nil {
			change(o)
		}
	})
	return b
}

// prefixedConn sends a header in the same packet as its first write.
type prefixedConn struct {
	net.Conn
	header string
}

func (c *prefixedConn) Write(p []byte) (int, error) {
	_, err := c.Conn.Write(append([]byte(c.header), p...))
	c.header = ""
	return len(p), err
}

// speak continues a connection in the port's protocol, and puts header before its first bytes.
func (b *proxyBench) speak(raw *client, header string) *client {
	var nc net.Conn = &prefixedConn{raw.Conn, header}
	if b.opts.TLS != nil {
		nc = tls.Client(nc, b.opts.TLS)
	}
	return wrap(b.t, nc)
}

// expectAddr checks the client's address, which is that of its socket if addr is empty.
func (b *proxyBench) expectAddr(c *client, addr string) {
	b.t.Helper()
	local := addr == ""
	if local {
		addr = c.LocalAddr().String()
	}
	c.send(request("WHO") + request("PING"))
	c.expect(fmt.Sprint("+", addr, " ", c.RemoteAddr(), " ", local, "\r\n+PONG\r\n"))
}

// expectRefusal checks that the server ends a connection with a protocol error, and runs none of its requests.
func (b *proxyBench) expectRefusal(c *client, reason string) {
	b.t.Helper()
	if b.opts.TLS == nil {
		c.expect("-ERR Protocol error: " + reason + "\r\n")
	}
	c.expectEnd()
	require.Contains(b.t, fmt.Sprint(<-b.failures), reason)
	eventually(b.t, "counted", func() bool { return b.Stats.BadProtocol.Load() == 1 })
}

func withAndWithoutTLS(t *testing.T, test func(t *testing.T, secure bool)) {
	t.Run("plain", func(t *testing.T) { test(t, false) })
	t.Run("TLS", func(t *testing.T) { test(t, true) })
}

func TestProxyHeaderNamesTheClient(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, secure bool) {
		b := newProxyBench(t, secure, "127.0.0.0/8", func(o *Options) { o.Loops = 2 })
		for header, addr := range map[string]string{proxyV1: proxiedAddr, proxyV2: proxiedAddr, proxyLocal: "", "PROXY UNKNOWN\r\n": "", "": ""} {
			b.expectAddr(b.speak(dial(t, b.Server), header), addr)

			raw := dial(t, b.Server)
			for i := range len(header) {
				reads := b.Stats.Reads.Load()
				raw.send(header[i : i+1])
				if !secure { // the reads before a handshake are not counted
					eventually(t, "read", func() bool { return b.Stats.Reads.Load() > reads })
				}
			}
			b.expectAddr(b.speak(raw, ""), addr)
		}
		require.Empty(t, b.failures)
	})
}

func TestProxyHeaderBeforeALargeRequest(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, secure bool) {
		b := newProxyBench(t, secure, "127.0.0.0/8", nil)
		c, value := b.speak(dial(t, b.Server), proxyV2), strings.Repeat("v", 2<<20)
		c.send(request("ECHO", value))
		c.expect(fmt.Sprintf("$%d\r\n%s\r\n", len(value), value))
	})
}

func TestRequestsBehindAProxyHeaderObeyOpened(t *testing.T) {
	b := newProxyBench(t, false, "127.0.0.0/8", nil)
	paused := make(chan *Conn, 1)
	b.Loops()[0].Post(func() {
		b.handler.onOpen = func(c *Conn) {
			c.Context = c.Addr()
			if c.Loopback() {
				c.Pause()
				paused <- c
			} else {
				c.Out.Error("DENIED")
				c.CloseAfterReply()
			}
		}
	})
	denied := dial(t, b.Server)
	denied.send(proxyV1 + "PING\r\n")
	denied.expect("-DENIED\r\n")
	denied.expectEnd()

	waiting := dial(t, b.Server)
	waiting.send(proxyLocal + "PING\r\n")
	c := <-paused
	waiting.expectQuiet()
	c.Do(c.Resume)
	waiting.expect("+PONG\r\n")
}

func TestBadProxyHeaderIsAProtocolError(t *testing.T) {
	untrusted := errUntrustedHeader.Error()
	tests := []struct{ name, trusted, header, reason string }{
		{"no list", "", proxyV1, untrusted},
		{"other network", "10.0.0.0/8", proxyV2, untrusted},
		{"second header", "127.0.0.0/8", proxyV2 + proxyV1, untrusted},
		{"damaged", "127.0.0.0/8", "PROXY TCP4 nowhere\r\n", "invalid PROXY header"},
		{"oversized", "127.0.0.0/8", proxyV2Prefix + "\x21\x11\xff\xff", "too big PROXY header"},
	}
	withAndWithoutTLS(t, func(t *testing.T, secure bool) {
		for _, test := range tests {
			t.Run(test.name, func(t *testing.T) {
				b := newProxyBench(t, secure, test.trusted, nil)
				c := dial(t, b.Server)
				c.send(test.header + "PING\r\n")
				b.expectRefusal(c, test.reason)
			})
		}
	})
}

func TestClientPortTakesNoProxyHeader(t *testing.T) {
	b := newProxyBench(t, false, "127.0.0.0/8", func(o *Options) { o.Port, o.EndpointPort = -1, 0 })
	c := dial(t, b.Server)
	c.send(proxyV1)
	line, err := c.r.ReadString('\n')
	require.NoError(t, err)
	require.Contains(t, line, "unknown command")
	b.expectAddr(c, "")
}

func TestOnlyAStartedProxyHeaderTimesOut(t *testing.T) {
	b := newProxyBench(t, false, "127.0.0.0/8", nil)
	silent, blank, slow, complete := dial(t, b.Server), dial(t, b.Server), dial(t, b.Server), dial(t, b.Server)
	blank.send("\r\n")
	slow.send(proxyV1[:20])
	complete.send(proxyV1[:20])
	eventually(t, "read", func() bool { return b.Stats.NetInput.Load() == 42 })
	complete.send(proxyV1[20:])
	eventually(t, "opened", func() bool { return b.handler.live.Load() == 1 })
	b.skew.Store(int64((headerTimeMs + 1) * time.Millisecond))
	b.expectRefusal(slow, "incomplete PROXY header")
	b.expectAddr(b.speak(silent, proxyV2), proxiedAddr)
	b.expectAddr(blank, "")
	b.expectAddr(complete, proxiedAddr)
}

func TestHealthCheckIsNoError(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, secure bool) {
		b := newProxyBench(t, secure, "127.0.0.0/8", nil)
		check := func() {
			for _, header := range []string{"", proxyV1, proxyLocal} {
				for _, linger := range []int{-1, 0} { // close and reset
					c := dial(t, b.Server)
					c.send(header)
					require.NoError(t, c.Conn.(*net.TCPConn).SetLinger(linger))
					require.NoError(t, c.Close())
				}
			}
		}
		check()
		atOnce(b.Server, check) // they end before the server accepts them
		b.expectAddr(b.speak(dial(t, b.Server), ""), "")
		eventually(t, "closed", func() bool { return b.Stats.Connected.Load() == 1 })
		require.Empty(t, b.failures)
		require.Zero(t, b.Stats.BadProtocol.Load())
		require.EqualValues(t, 1, b.handler.live.Load(), "the handler saw as many closes as opens")
	})
}

func TestSilentVisitOfTheTLSClientPortIsNoError(t *testing.T) {
	b := newProxyBench(t, true, "", func(o *Options) { o.TLSPort, o.EndpointTLSPort = -1, 0 })
	require.NoError(t, dial(t, b.Server).Close())
	eventually(t, "closed", func() bool { return b.Stats.Accepted.Load() == 1 && b.open.Load() == 0 })
	require.Empty(t, b.failures)
}

func TestHealthCheckMayResetAHandshake(t *testing.T) {
	b := newProxyBench(t, true, "127.0.0.0/8", nil)
	c := dial(t, b.Server)
	c.send(proxyLocal + "\x16\x03")
	eventually(t, "accepted", func() bool { return b.Stats.Connected.Load() == 1 })
	require.NoError(t, c.Conn.(*net.TCPConn).SetLinger(0))
	require.NoError(t, c.Close())
	eventually(t, "closed", func() bool { return b.Stats.Connected.Load() == 0 })
	require.Empty(t, b.failures)
}

func TestProxyHeaderCannotMakeAClientLocal(t *testing.T) {
	for _, test := range []struct{ peer, source, want string }{
		{"10.0.0.9:1", "192.0.2.7:2", "192.0.2.7:2"},
		{"10.0.0.9:1", "127.0.0.1:2", "10.0.0.9:1"},
		{"10.0.0.9:1", "127.8.8.8:2", "10.0.0.9:1"},
		{"[fe80::9%eth0]:1", "[::1]:2", "[fe80::9%eth0]:1"},
		{"10.0.0.9:1", "0.0.0.0:0", "10.0.0.9:1"},
		{"127.0.0.1:1", "192.0.2.7:2", "192.0.2.7:2"},
		{"[::1]:1", "127.0.0.1:2", "127.0.0.1:2"},
	} {
		require.Equal(t, test.want, clientAddr(test.peer, netip.MustParseAddrPort(test.source)), "%+v", test)
	}
}
