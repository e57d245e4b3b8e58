package server

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// With Pause, the input would be read and exceed the query buffer limit.
func TestThrottledInputStaysInTheSocket(t *testing.T) {
	everySocket(t, func(t *testing.T, serve func(Handler, func(*Options)) *Server, dial func(*Server) *client) {
		throttled := make(chan *Conn, 1)
		h := newToy()
		h.onCmd = func(c *Conn, argv [][]byte) bool {
			if string(argv[0]) != "THROTTLE" {
				return false
			}
			c.Throttle()
			c.Out.OK()
			throttled <- c
			return true
		}
		s := serve(h, func(o *Options) { o.Loops, o.Settings.QueryBuffer, o.Settings.Hz = 1, 1<<20, 200 })
		c := dial(s)
		c.send("THROTTLE\r\n")
		c.expect("+OK\r\n")
		sent := make(chan error, 1)
		go func() {
			_, err := c.Write([]byte(strings.Repeat("\r\n", 2<<20) + "PING\r\n"))
			sent <- err
		}()
		ticks := h.ticks.Load()
		eventually(t, "the loop has run for a while", func() bool { return h.ticks.Load() > ticks+20 })
		conn := <-throttled
		require.Zero(t, conn.inBytes.Load())
		conn.Do(conn.Unthrottle)
		c.expect("+PONG\r\n")
		require.NoError(t, <-sent)
	})
}
