//go:build !portable

package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLoopParksAfterTrafficEnds(t *testing.T) {
	s := serve(t, newToy(), func(o *Options) { o.Loops, o.Settings.Hz = 1, 1 })
	c := dial(t, s)
	for range 100 {
		c.send("PING\r\n")
		c.expect("+PONG\r\n")
	}
	// A loop that keeps its thread starts a round every briskWaitMs.
	require.Eventually(t, func() bool {
		before := s.Stats.Rounds.Load()
		time.Sleep(10 * briskWaitMs * time.Millisecond)
		return s.Stats.Rounds.Load() == before
	}, patience, time.Millisecond)
}
