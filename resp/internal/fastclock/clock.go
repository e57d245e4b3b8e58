// Package fastclock is a clock for timing commands. Where the kernel itself trusts the processor's time-stamp counter, it
// interpolates between readings of the monotonic clock with that counter, which is several times cheaper to read.
package fastclock

import (
	"math"
	"sync/atomic"
	"time"
)

const (
	// period is the number of cycles after which the monotonic clock is read again: 90 ms at 3 GHz.
	period = 1 << 28
	// maxSkew is the most cycles that a reading of the monotonic clock may take to serve as an anchor.
	maxSkew = period >> 15
	// tolerance is the relative difference within which two measurements of the counter's rate agree.
	tolerance = 0.001
	rateShift = 24
)

// anchor is a reading of both clocks. Immutable.
type anchor struct {
	cycles uint64
	ns     int64
	rate   uint64 // nanoseconds per cycle since the anchor before, shifted left by rateShift
	valid  uint64 // cycles for which rate may be used: period, or 0 if the rate is not steady
}

// Clock measures durations. Any goroutine may use it.
type Clock struct {
	start  time.Time
	anchor atomic.Pointer[anchor]
}

// Name describes the source of a Clock's readings on this machine.
func Name() string {
	if hasCounter {
		return "X86 TSC corrected by POSIX clock_gettime"
	}
	return "POSIX clock_gettime"
}

// New returns a clock that starts at 0.
func New() *Clock {
	c := &Clock{start: time.Now()}
	c.anchor.Store(&anchor{})
	return c
}

// Now returns the nanoseconds since New. It can step back by some microseconds when it is corrected.
func (c *Clock) Now() int64 {
	if !hasCounter {
		return int64(time.Since(c.start))
	}
	a, now := c.anchor.Load(), cycles()
	if ns, ok := a.interpolate(now); ok {
		return ns
	}
	ns := int64(time.Since(c.start))
	if now-a.cycles >= period && cycles()-now <= maxSkew {
		c.anchor.CompareAndSwap(a, a.next(now, ns))
	}
	return ns
}

// interpolate fails if the counter has left the anchor's period in either direction.
func (a *anchor) interpolate(cycles uint64) (ns int64, ok bool) {
	elapsed := cycles - a.cycles
	return a.ns + int64(elapsed*a.rate>>rateShift), elapsed < a.valid
}

// next returns the anchor for a later reading. A suspended or migrated machine distorts one measurement of the rate, so a
// rate is used only if the one before agrees.
func (a *anchor) next(cycles uint64, ns int64) *anchor {
	rate := float64(ns-a.ns) / float64(cycles-a.cycles) * (1 << rateShift)
	b := &anchor{cycles: cycles, ns: ns, rate: uint64(max(rate, 0))}
	if math.Abs(rate-float64(a.rate)) < tolerance*rate {
		b.valid = period
	}
	return b
}
