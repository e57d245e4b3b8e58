package console

import (
	"crypto/tls"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/client/tlstest"
)

func TestHealthCheckMayStartWithAProxyHeader(t *testing.T) {
	authority := tlstest.New(t)
	for _, serverTLS := range []*tls.Config{nil, authority.Config("node")} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		addr := l.Addr().String()
		require.NoError(t, l.Close())
		c, err := Start(addr, Sources{Ready: says(""), TLS: serverTLS}, func(err error) { t.Error(err) })
		require.NoError(t, err)
		defer c.Close()
		silent, err := net.Dial("tcp", addr) // it must not delay the next connection
		require.NoError(t, err)
		defer silent.Close()

		conn, err := net.Dial("tcp", addr)
		require.NoError(t, err)
		defer conn.Close()
		_, err = io.WriteString(conn, "PROXY TCP4 192.0.2.7 10.0.0.1 4000 9121\r\n")
		require.NoError(t, err)
		if serverTLS != nil {
			conn = tls.Client(conn, authority.Config("node"))
		}
		_, err = io.WriteString(conn, "GET /readyz HTTP/1.0\r\n\r\n")
		require.NoError(t, err)
		reply, err := io.ReadAll(conn)
		require.NoError(t, err)
		require.Contains(t, string(reply), "200 OK")
	}
}
