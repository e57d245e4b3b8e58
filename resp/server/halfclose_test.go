package server

import (
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// halfClosed sends requests whose replies are held until Server.Release, and returns when the loop has read the end of the input.
// The request "share" makes the connection shared, and "block" pauses it without a reply.
func halfClosed(t *testing.T, requests string, maxClients int) (*Server, *Conn, *client) {
	h, first := newToy(), make(chan *Conn, 1)
	var offset int64
	h.onCmd = func(c *Conn, argv [][]byte) bool {
		offset++
		if offset == 1 {
			first <- c
		}
		switch string(argv[0]) {
		case "block":
			c.Pause()
			return true
		case "share":
			c.SetShared()
		}
		c.Out.OK()
		c.HoldUntil(offset, false)
		return true
	}
	s := serve(t, h, nil)
	settings := s.Settings()
	settings.MaxClients = maxClients
	require.NoError(t, s.Apply(settings))
	peer := dial(t, s)
	peer.send(requests)
	c := <-first
	require.NoError(t, peer.Conn.(*net.TCPConn).CloseWrite())
	for ended := false; !ended; { // the loop has no signal for the end of the input
		seen := make(chan bool)
		c.Loop().Post(func() { seen <- c.InputEnded() || c.Closing() })
		ended = <-seen
	}
	return s, c, peer
}

func TestHeldRepliesAreSentAfterTheInputHasEnded(t *testing.T) {
	for name, c := range map[string]struct {
		requests string
		replies  int
	}{
		"one request":              {"set\r\n", 1},
		"a shared connection":      {"share\r\n", 1},
		"an incomplete request":    {"set\r\nse", 1},
		"before a blocked command": {"set\r\nblock\r\nset\r\n", 1},
		"more than may be held":    {strings.Repeat("set\r\n", maxHolds+100), maxHolds + 100},
	} {
		t.Run(name, func(t *testing.T) {
			s, _, peer := halfClosed(t, c.requests, 2)
			s.Release(2 * maxHolds)
			peer.expect(strings.Repeat("+OK\r\n", c.replies))
			peer.expectEnd()
		})
	}
}

func TestClientWhoseInputHasEndedDoesNotWaitForHeldRepliesForEver(t *testing.T) {
	_, c, peer := halfClosed(t, "set\r\n", 2)
	c.lastMs.Add(-heldAfterEndMs - 1)
	peer.expectEnd()
}

func TestCrowdedServerGivesUpOnlyOnRepliesThatAreLate(t *testing.T) {
	_, c, _ := halfClosed(t, "set\r\n", 2)
	late := make(chan []bool)
	c.Loop().Post(func() {
		var results []bool
		for _, waited := range []int64{0, crowdedHeldAfterEndMs + 1} {
			for _, others := range []int64{0, 1} {
				c.lastMs.Store(c.loop.monoMs() - waited)
				c.loop.srv.open.Add(others)
				results = append(results, c.heldTooLong())
				c.loop.srv.open.Add(-others)
			}
		}
		late <- results
	})
	require.Equal(t, []bool{false, false, false, true}, <-late)
}

func TestLateRepliesDoNotDropTheRequestsBehindThem(t *testing.T) {
	s, c, peer := halfClosed(t, strings.Repeat("set\r\n", maxHolds+100), 10)
	require.False(t, closesLateClient(s, c, 6))
	s.Release(2 * maxHolds)
	peer.expect(strings.Repeat("+OK\r\n", maxHolds+100))
	peer.expectEnd()
}

func TestNearlyFullServerDropsTheRequestsOfAClientThatHasLeft(t *testing.T) {
	s, c, _ := halfClosed(t, strings.Repeat("set\r\n", maxHolds+100), 10)
	require.True(t, closesLateClient(s, c, 7))
	eventually(t, "the drop is counted", func() bool { return s.Stats.DepartedClosed.Load() == 1 })
}

// closesLateClient reports whether the timeouts close c beside a number of other clients, once its replies are late.
func closesLateClient(s *Server, c *Conn, others int64) bool {
	closing := make(chan bool)
	c.Loop().Post(func() {
		s.open.Add(others)
		defer s.open.Add(-others)
		c.lastMs.Add(-heldAfterEndMs - 1)
		c.loop.checkConnTimeouts(c, s.settings.Load())
		closing <- c.Closing()
	})
	return <-closing
}
