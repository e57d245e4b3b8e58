//go:build integration

package node

import (
	"net"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// Protected mode turns everyone away who comes from another host while there is no password. A
// connection to an address of our own that is no loopback address comes from that address too.
func TestProtectedMode(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	ip := proc.IsolatedAddress
	s := build(t, t.TempDir(), proc.FreePort(t), "bind", "127.0.0.1 "+ip)
	require.NoError(t, s.Start())
	addr := net.JoinHostPort(ip, strconv.Itoa(s.port))
	local := s.dial()
	require.Equal(t, "PONG", local.do("PING"))
	stranger := dialTo(t, "tcp", addr)
	require.Contains(t, stranger.read(), "-DENIED Redis is running in protected mode")
	stranger.closed()
	require.Equal(t, "OK", local.do("CONFIG", "SET", "requirepass", "pw"))
	require.Equal(t, "OK", dialTo(t, "tcp", addr).do("AUTH", "pw"))
	require.Equal(t, "OK", local.do("CONFIG", "SET", "requirepass", "", "protected-mode", "no"))
	require.Equal(t, "PONG", dialTo(t, "tcp", addr).do("PING"))
	require.Equal(t, "OK", local.do("CONFIG", "SET", "protected-mode", "yes"))
	require.Contains(t, dialTo(t, "tcp", addr).read(), "-DENIED")
}

func TestListeningSomewhereElse(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	s := serve(t, "bind", "*")
	c := s.dial()
	require.Equal(t, "OK", c.do("CONFIG", "SET", "bind", "127.0.0.1"), "which * has taken")
	require.Equal(t, "PONG", s.dial().do("PING"))
	require.Equal(t, "-ERR CONFIG SET failed (possibly related to argument 'bind') - Failed to bind to specified addresses.", c.do("CONFIG", "SET", "bind", "127.0.0.1 192.0.2.1"))
	require.Equal(t, "PONG", s.dial().do("PING"), "as before")
	taken := serve(t)
	require.Equal(t, "-ERR CONFIG SET failed (possibly related to argument 'port') - Unable to listen on this port. Check server logs.",
		c.do("CONFIG", "SET", "port", strconv.Itoa(taken.port)))
	require.Equal(t, "PONG", s.dial().do("PING"))
	s.awaitLog("Failed listening on port")
}
