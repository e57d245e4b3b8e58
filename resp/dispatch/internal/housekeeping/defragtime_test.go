package housekeeping

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDefragTimerExcludesIdleTime(t *testing.T) {
	var timer defragTimer
	for _, ms := range []int64{100, 300, 250, 5000, 5050} {
		timer.note(ms * 1e6)
	}
	require.Equal(t, 250*time.Millisecond, timer.total)
	require.Equal(t, 50*time.Millisecond, timer.current)
	require.True(t, timer.runningLocked(6e9))
	require.False(t, timer.runningLocked(7e9))
}
