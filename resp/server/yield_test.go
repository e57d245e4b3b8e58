package server

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// yieldingToy returns a handler whose WAIT command yields until release is set. yields counts the attempts.
func yieldingToy() (h *toy, yields *atomic.Int64, release *atomic.Bool) {
	h, yields, release = newToy(), new(atomic.Int64), new(atomic.Bool)
	h.onCmd = func(c *Conn, argv [][]byte) bool {
		switch {
		case string(argv[0]) != "WAIT":
			return false
		case release.Load():
			c.Out.OK()
		default:
			yields.Add(1)
			c.Yield()
		}
		return true
	}
	return h, yields, release
}

func TestYieldedRequestIsNotIdle(t *testing.T) {
	var now atomic.Int64
	h, yields, release := yieldingToy()
	s := serve(t, h, func(o *Options) {
		o.Clock = func() (int64, int64) { return -now.Load(), now.Load() * 1e6 } // the wall clock goes back
		o.Loops, o.Settings.IdleTimeout, o.Settings.Hz = 1, 1, 200
	})
	c := dial(t, s)
	c.send("WAIT\r\n")
	eventually(t, "the request yields", func() bool { return yields.Load() > 0 })
	now.Add(3000)
	ticks := h.ticks.Load()
	eventually(t, "timeouts were checked", func() bool { return h.ticks.Load() > ticks+2 })
	release.Store(true)
	c.expect("+OK\r\n")
}

func TestYieldedRequestIsNoStalledUpload(t *testing.T) {
	h, yields, release := yieldingToy()
	s := serve(t, h, func(o *Options) { o.Loops = 1 })
	c := dial(t, s)
	c.send(request("WAIT", strings.Repeat("x", 4<<20)))
	eventually(t, "the request yields", func() bool { return yields.Load() > 0 })
	conn, timed := s.Conns()[0], make(chan bool)
	s.loops[0].Post(func() {
		s.loops[0].checkStall(conn)
		timed <- conn.progressMs != 0
	})
	require.False(t, <-timed)
	release.Store(true)
	c.expect("+OK\r\n")
}

// The poller reports a waiting connection in every round while more of its input is in the kernel.
func TestYieldedConnectionIsQueuedOnce(t *testing.T) {
	everySocket(t, func(t *testing.T, serve func(Handler, func(*Options)) *Server, dial func(*Server) *client) {
		h, yields, release := yieldingToy()
		s := serve(h, func(o *Options) { o.Loops = 1 })
		c, l := dial(s), s.loops[0]
		c.send("PING\r\n")
		c.expect("+PONG\r\n")
		sent := make(chan error, 1)
		atOnce(s, func() {
			c.send("WAIT\r\n" + strings.Repeat("\r\n", readSize/2))
			go func() {
				_, err := c.Write([]byte(strings.Repeat("\r\n", readSize) + "PING\r\n"))
				sent <- err
			}()
		})
		eventually(t, "the request yields repeatedly", func() bool { return yields.Load() > 200 })
		l.mailbox.Lock()
		queued := len(l.mailbox.conns)
		l.mailbox.Unlock()
		release.Store(true)
		c.expect("+OK\r\n+PONG\r\n")
		require.NoError(t, <-sent)
		require.Less(t, queued, 10)
	})
}

func TestYieldedRequestsAreSmallAndEvictNoClient(t *testing.T) {
	const size = 30_000
	h, _, release := yieldingToy()
	s := serve(t, h, func(o *Options) { o.Loops, o.Settings.ClientMemory = 1, 4*size })
	var clients []*client
	for range 10 {
		c := dial(t, s)
		c.send("PING\r\n")
		c.expect("+PONG\r\n")
		clients = append(clients, c)
	}
	atOnce(s, func() {
		for _, c := range clients {
			c.send("WAIT " + strings.Repeat("x", size) + "\r\n")
		}
	})
	for _, c := range s.Conns() {
		eventually(t, "the request waits", func() bool { return c.inCap.Load() >= size || c.Doomed() })
		require.Less(t, c.inCap.Load(), int64(2*size))
	}
	release.Store(true)
	for _, c := range clients {
		c.expect("+OK\r\n")
	}
}
