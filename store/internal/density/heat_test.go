package density

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLargeKeyRanksByItsOwnHits(t *testing.T) {
	for _, hitsPerTick := range []int64{2, 50, 2000} {
		m, log, now := New(nil), new(Log), Time(timeMask-epochTicks) // the clock wraps
		for cell := range cells {
			m.worth.Load()[cell] = 1.0 / turnoverTicks
		}
		// The large key has 200 times the hits per byte of the small one.
		stamp, bytes := now.Stamp(0), hitsPerTick*turnoverTicks
		outlasts := func() bool { return m.Rank(log, stamp, bytes, now) < m.Rank(log, (now-100).Stamp(0), 200, now) }
		protected := 0
		for range 5 * epochTicks {
			for range hitsPerTick {
				stamp = m.Hit(log, stamp, now)
			}
			now++
			if outlasts() {
				protected++
			}
		}
		require.Greater(t, protected, 5*epochTicks*9/10, "%d hits per tick", hitsPerTick)

		now += epochTicks
		require.False(t, outlasts(), "after the last hit")
		for range 10 {
			now += epochTicks
			stamp = m.Hit(log, stamp, now)
		}
		require.False(t, outlasts(), "with rare hits")
	}
}
