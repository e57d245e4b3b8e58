//go:build !portable

package server

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// combinedServer returns a server whose three loops are combined, and a client of each.
func combinedServer(t *testing.T) (*Server, []*client) {
	before := runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 3) // see Options.Brisk
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
	s := serve(t, newToy(), func(o *Options) { o.Loops, o.Settings.Hz = 3, 100 })
	clients := []*client{dial(t, s), dial(t, s), dial(t, s)}
	for _, c := range clients {
		c.send("PING\r\n")
		c.expect("+PONG\r\n")
	}
	combine(t, s)
	return s, clients
}

func combine(t *testing.T, s *Server) {
	eventually(t, "the loops combine", func() bool {
		s.combining.mu.Lock()
		s.combining.mu.since -= combineAfter
		s.combining.mu.notBefore = 0
		s.combining.mu.Unlock()
		s.Probe()
		return s.CombinedLoops() == 3
	})
}

func TestCombinedLoopsServeAndSeparateUnderLoad(t *testing.T) {
	s, clients := combinedServer(t)
	for range 3 {
		for _, c := range append(clients, dial(t, s)) {
			c.send(strings.Repeat("PING\r\n", 3*turnCommands)) // the later turns have no event
			c.expect(strings.Repeat("+PONG\r\n", 3*turnCommands))
		}
		l, combiner := s.loops[1], s.combining.current.Load()
		var work func()
		work = func() {
			if time.Sleep(time.Millisecond); combiner != nil && s.combining.current.Load() == combiner {
				l.Post(work)
			}
		}
		l.Post(work)
		eventually(t, "the loops separate without a probe", func() bool { return s.CombinedLoops() == 0 })
		combine(t, s)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	s.Stop(ctx)
	require.NoError(t, ctx.Err())
	clients[0].expectEnd()
}

func TestBlockedLoopDoesNotBlockThoseCombinedWithIt(t *testing.T) {
	s, clients := combinedServer(t)
	atOnce(s, func() {
		for _, c := range clients {
			c.send("PING\r\n")
		}
		clients[1].expect("+PONG\r\n")
		clients[2].expect("+PONG\r\n")
		clients[0].expectQuiet()
	})
	clients[0].expect("+PONG\r\n")
}

func TestLongRoundsPostponeCombining(t *testing.T) {
	s := &Server{loops: make([]*Loop, 2), opts: Options{Brisk: true}}
	g := &s.combining
	for _, seconds := range []time.Duration{2, 4, 8, 16, 32, 64, 120, 120} {
		c := &combiner{srv: s, began: uptime(), ended: make(chan struct{})}
		require.False(t, c.endIfStuck(), "no round is running")
		c.roundBegan.Store(int64(uptime() - separateAfter))
		require.True(t, c.endIfStuck())
		require.Equal(t, seconds*time.Second, g.mu.backoff)
	}
	g.mu.since -= combineAfter
	g.review(s)
	require.Nil(t, g.current.Load())
	g.backOff(maxCombineBackoff)
	require.Equal(t, minCombineBackoff, g.mu.backoff)
}
