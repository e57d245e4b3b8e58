package server

import (
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSkippingConnDiscardsOnlyAValidFirstHeader(t *testing.T) {
	const v1, v2 = "PROXY TCP4 192.0.2.7 10.0.0.1 4000 9121\r\n", "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x03abc"
	for _, c := range []struct{ header, rest string }{
		{"", "GET /"}, {"", "POST /"}, {"", "\x16\x03\x01"}, {"", "PROXY nonsense\r\nGET /"},
		{v1, "GET /"}, {v2, "\x16\x03\x01"}, {v1, v2}, {v2, ""},
	} {
		input := c.header + c.rest
		for split := range len(input) {
			synctest.Test(t, func(t *testing.T) {
				peer, own := net.Pipe()
				go func() {
					defer peer.Close()
					_, _ = io.WriteString(peer, input[:split])
					time.Sleep(2 * time.Second)
					_, _ = io.WriteString(peer, input[split:])
				}()
				conn := &skippingConn{Conn: own}
				require.NoError(t, conn.SetReadDeadline(time.Now().Add(time.Second)))
				early, err := io.ReadAll(conn)
				require.ErrorIs(t, err, os.ErrDeadlineExceeded, "the caller's deadline covers the header")
				require.NoError(t, conn.SetReadDeadline(time.Time{}))
				late, err := io.ReadAll(conn)
				require.NoError(t, err)
				require.Equal(t, c.rest, string(early)+string(late), "%q, split at %d", input, split)
			})
		}
	}
}
