package tsc

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The system clock is read on both sides of each reading, so the bounds hold however long the test is descheduled.
func TestClockAgreesWithTheSystemClock(t *testing.T) {
	clock := Clock()
	outer, first, inner := time.Now(), clock(), time.Now()
	time.Sleep(20 * time.Millisecond)
	least, last, most := time.Since(inner), clock(), time.Since(outer)
	require.GreaterOrEqual(t, float64(last-first), 0.9*float64(least))
	require.LessOrEqual(t, float64(last-first), 1.1*float64(most))
}

func BenchmarkClock(b *testing.B) {
	start := time.Now()
	for name, clock := range map[string]func() int64{"counter": Clock(), "system": func() int64 { return int64(time.Since(start)) }} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				clock()
			}
		})
	}
}
