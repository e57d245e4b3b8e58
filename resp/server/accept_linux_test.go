//go:build !portable

package server

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestAcceptedSocketsHaveOptionsAndAddresses(t *testing.T) {
	s := serve(t, newToy(), nil)
	for _, keepAlive := range []int{300, 60, 0, 90} {
		set := s.Settings()
		set.TCPKeepAlive = keepAlive
		require.NoError(t, s.Apply(set))
		for range 3 { // the first is tuned, the others inherit
			c := dial(t, s)
			c.send("PING\r\n")
			c.expect("+PONG\r\n")
			conns := s.Conns()
			conn := conns[len(conns)-1]
			option := func(level, name int) int {
				value, err := unix.GetsockoptInt(conn.FD(), level, name)
				require.NoError(t, err)
				return value
			}
			require.Equal(t, 1, option(unix.IPPROTO_TCP, unix.TCP_NODELAY))
			require.Equal(t, min(keepAlive, 1), option(unix.SOL_SOCKET, unix.SO_KEEPALIVE))
			if keepAlive > 0 {
				require.Equal(t, keepAlive, option(unix.IPPROTO_TCP, unix.TCP_KEEPIDLE))
				require.Equal(t, keepAlive/3, option(unix.IPPROTO_TCP, unix.TCP_KEEPINTVL))
			}
			require.Equal(t, c.LocalAddr().String(), conn.Addr())
			require.Equal(t, c.RemoteAddr().String(), conn.LocalAddr())
			require.Equal(t, conn.LocalAddr(), localAddr(conn.FD()).String())
		}
	}
}
