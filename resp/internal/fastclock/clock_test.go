package fastclock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// steady returns the anchor after three periods of a counter with two cycles per nanosecond.
func steady() *anchor {
	a := &anchor{}
	for i := range uint64(3) {
		a = a.next(1<<40+i*period, int64(i*period/2))
	}
	return a
}

func TestInterpolatesOnlyWithinThePeriod(t *testing.T) {
	a := steady()
	ns, ok := a.interpolate(a.cycles + 2000)
	require.True(t, ok)
	require.Equal(t, a.ns+1000, ns)
	for _, cycles := range []uint64{a.cycles + period, a.cycles - 1, 0} {
		_, ok = a.interpolate(cycles)
		require.False(t, ok, "at %d", cycles)
	}
}

func TestDistortedRateIsNotUsed(t *testing.T) {
	a := steady()
	for name, b := range map[string]*anchor{
		"the counter stood still":         a.next(a.cycles+period, a.ns+int64(time.Hour)),
		"the monotonic clock stood still": a.next(a.cycles+1000*period, a.ns+period/2),
		"the counter was reset":           a.next(5, a.ns+period/2),
	} {
		for periods := range 3 {
			_, ok := b.interpolate(b.cycles + 1)
			require.Equal(t, periods == 2, ok, "%s, %d periods later", name, periods)
			b = b.next(b.cycles+period, b.ns+period/2)
		}
	}
}

func TestFollowsTheMonotonicClock(t *testing.T) {
	const slack = int64(time.Millisecond)
	c := New()
	for time.Since(c.start) < 500*time.Millisecond {
		before := int64(time.Since(c.start))
		now := c.Now()
		require.GreaterOrEqual(t, now, before-slack)
		require.LessOrEqual(t, now, int64(time.Since(c.start))+slack)
		time.Sleep(time.Millisecond)
	}
}
