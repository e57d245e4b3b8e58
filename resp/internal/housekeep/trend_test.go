package housekeep

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyAShortSteepDeclineCountsAsShrinking(t *testing.T) {
	var trend Trend
	size := int64(1 << 30)
	for _, change := range []int64{0, 0, 1 << 20, -1000} {
		size += change
		trend.Sample(size)
		require.False(t, trend.Shrinking(), change)
	}
	for tick := range 2 * maxShrinkTicks {
		size -= size / 100
		trend.Sample(size)
		require.Equal(t, tick < maxShrinkTicks, trend.Shrinking(), tick)
	}
}
