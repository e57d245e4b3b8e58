package server

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A call that was set aside runs again in a function given to Do. What it has written of its reply is not sent before the
// rest, though others are served in between.
func TestInterludeSendsNothingHalf(t *testing.T) {
	h := newToy()
	const first, half, rest = "+first\r\n", "*2\r\n:1\r\n", ":2\r\n"
	pending := make(chan int, 1)
	h.onCmd = func(c *Conn, argv [][]byte) bool {
		c.Do(func() { c.Out.Raw([]byte(first)) }) // the loop has something to send of the connection when the next one runs
		c.Do(func() {
			c.Out.Raw([]byte(half))
			c.Loop().Interlude()
			pending <- c.Pending()
			c.Out.Raw([]byte(rest))
		})
		return true
	}
	s := serve(t, h, nil)
	c := dial(t, s)
	_, err := c.Write([]byte("GO\r\n"))
	require.NoError(t, err)
	require.Equal(t, len(first+half), <-pending)
	got := make([]byte, len(first+half+rest))
	_, err = io.ReadFull(c, got)
	require.NoError(t, err)
	require.Equal(t, first+half+rest, string(got))
}

// What a socket itself holds of a client's input, the poll does not tell of: it is looked at once the client's command is done.
func TestInterludeForgetsNoInput(t *testing.T) {
	everySocket(t, func(t *testing.T, serve func(Handler, func(*Options)) *Server, dial func(*Server) *client) {
		h := newToy()
		h.onCmd = func(c *Conn, argv [][]byte) bool {
			if string(argv[0]) != "SLOW" {
				return false
			}
			for range 3 {
				c.Loop().Interlude()
			}
			c.Out.OK()
			return true
		}
		s := serve(h, nil)
		c := dial(s)
		c.send("PING\r\n")
		c.expect("+PONG\r\n")
		atOnce(s, func() { c.send("SLOW\r\n" + strings.Repeat("\r\n", readSize/2) + "PING\r\n") })
		c.expect("+OK\r\n+PONG\r\n")
	})
}

// SCRIPT KILL usually arrives on a new connection.
func TestInterludeServesNewConnections(t *testing.T) {
	h := newToy()
	started := make(chan struct{})
	h.onCmd = func(c *Conn, argv [][]byte) bool {
		if string(argv[0]) != "SLOW" {
			return false
		}
		close(started)
		for t.Context().Err() == nil {
			c.Loop().Interlude()
		}
		return true
	}
	s := serve(t, h, func(o *Options) { o.Loops = 1 })
	dial(t, s).send("SLOW\r\n")
	<-started
	c := dial(t, s)
	c.send("PING\r\n")
	c.expect("+PONG\r\n")
}
