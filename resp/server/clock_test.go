package server

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/monoclock"
)

// A request compares Loop.Mono with the end of a lease, which is a time on monoclock.
func TestLoopsUseTheClockOfLeases(t *testing.T) {
	before := monoclock.Now()
	_, mono := systemClock()
	require.InDelta(t, before, mono, float64(monoclock.Now()-before)+float64(2*time.Millisecond))
}

func TestConnectionAgeIgnoresTheWallClock(t *testing.T) {
	var wallMs, mono atomic.Int64
	wallMs.Store(9_000_000)
	s := serve(t, newToy(), func(o *Options) { o.Clock = func() (int64, int64) { return wallMs.Load(), mono.Load() } })
	c := dial(t, s)
	c.send("PING\r\n")
	c.expect("+PONG\r\n")
	conn := s.Conns()[0]
	wallMs.Store(5000)
	mono.Add(int64(2 * time.Second))
	require.Equal(t, 2*time.Second, conn.Numbers().Age)
	require.Equal(t, 2*time.Second, conn.Numbers().Idle)
	require.EqualValues(t, 3000, conn.Numbers().LastMs)
}
