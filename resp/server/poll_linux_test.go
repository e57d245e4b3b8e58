//go:build !portable

package server

import (
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/fdwait"
)

func TestLoopParksAfterTrafficEnds(t *testing.T) {
	s := serve(t, newToy(), func(o *Options) { o.Loops, o.Settings.Hz = 1, 1 })
	c := dial(t, s)
	for range 100 {
		c.send("PING\r\n")
		c.expect("+PONG\r\n")
	}
	// A loop that keeps its thread starts a round every fdwait.ThreadWait.
	require.Eventually(t, func() bool {
		before := s.Stats.Rounds.Load()
		time.Sleep(10 * fdwait.ThreadWait)
		return s.Stats.Rounds.Load() == before
	}, patience, time.Millisecond)
}

// BenchmarkBurstAfterIdle reports the slowest reply of a burst during which the loop stops parking. The client waits in Go's
// poller, so a reply takes milliseconds if the loop leaves that poller without a thread.
func BenchmarkBurstAfterIdle(b *testing.B) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1)) // see Options.Brisk
	c := dial(b, serve(b, newToy(), func(o *Options) { o.Loops = 1 }))
	var total time.Duration
	for b.Loop() {
		time.Sleep(20 * fdwait.ThreadWait)
		var slowest time.Duration
		for range 20 {
			began := time.Now()
			c.send("PING\r\n")
			c.expect("+PONG\r\n")
			slowest = max(slowest, time.Since(began))
		}
		total += slowest
	}
	b.ReportMetric(float64(total.Microseconds())/float64(b.N), "µs/slowest-reply")
}
