// Package tsc measures durations with the processor's time-stamp counter, which costs about a third of the system clock. It
// is for statistics and time budgets. Leases and expiry must not use it: it is not corrected, and a suspend may reset it.
package tsc

import (
	"sync"
	"time"
)

// Clock returns a function that gives the nanoseconds since this call. It falls back to the system's monotonic clock if the
// counter is not reliable.
func Clock() func() int64 {
	scale := calibrated()
	if scale == 0 {
		start := time.Now()
		return func() int64 { return int64(time.Since(start)) }
	}
	start := counter()
	return func() int64 {
		ticks := int64(counter() - start) // negative after a reset
		return ticks>>32*int64(scale) + int64(uint64(uint32(ticks))*(scale>>1)>>31)
	}
}

const (
	calibrationTime = 2 * time.Millisecond
	// maxUncertainty bounds the time between two readings of the clock around one of the counter. The scale is then within 0.1%.
	maxUncertainty = time.Microsecond
)

// calibrated returns the nanoseconds per tick with 32 fractional bits, or 0 if the counter cannot be used.
var calibrated = sync.OnceValue(func() uint64 {
	if !reliable() {
		return 0
	}
	began, first, ok := readBoth()
	time.Sleep(calibrationTime)
	ended, last, okLast := readBoth()
	nanos := float64(ended.Sub(began)) / float64(last-first)
	if !ok || !okLast || nanos < 0.1 || nanos > 2 { // between 0.5 and 10 GHz
		return 0
	}
	return uint64(nanos * (1 << 32))
})

// readBoth reads the clock and the counter at the same moment. It retries if the thread was interrupted.
func readBoth() (now time.Time, ticks uint64, ok bool) {
	for range 100 {
		if now, ticks = time.Now(), counter(); time.Since(now) <= maxUncertainty {
			return now, ticks, true
		}
	}
	return now, ticks, false
}
