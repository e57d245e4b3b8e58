package round

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestRequestIsRepeatedOnlyAfterItHasLeft(t *testing.T) {
	var timer Timer[int64]
	timer.Begin(100)
	for _, step := range []struct {
		now, queued int64
		due         bool
	}{
		{now: 109},
		{now: 110, due: true},
		{now: 115},
		{now: 150, queued: 40},
		{now: 150, queued: 39, due: true},
	} {
		assert.Equal(t, step.due, timer.Resend(step.now, 10, step.queued), "%+v", step)
	}
	timer.ResendNow()
	assert.True(t, timer.Resend(150, 10, 1000))
	assert.False(t, timer.Resend(150, 10, 0))
}

func TestTimeoutDoublesAndExcludesOwnWaits(t *testing.T) {
	var timer Timer[int64]
	timer.Begin(100)
	assert.True(t, timer.Expired(110, 10))
	timer.Exclude(110, 4)
	assert.False(t, timer.Expired(113, 10))
	timer.Exclude(113, 1000)
	assert.True(t, timer.Expired(123, 10), "a wait from before the phase gives it no extra time")

	var timeouts []int64
	for range 6 {
		timer.TimedOut()
		timeouts = append(timeouts, timer.Timeout(10))
	}
	assert.Equal(t, []int64{20, 40, 80, 160, 160, 160}, timeouts)
	timer.Decided()
	assert.EqualValues(t, 10, timer.Timeout(10))
}

func TestPauseGrowsWithEachLoss(t *testing.T) {
	var timer Timer[int64]
	var windows []int64
	for range 4 {
		windows = append(windows, timer.Lost(10, 50))
	}
	assert.Equal(t, []int64{10, 20, 40, 50}, windows)
	timer.Decided()
	assert.EqualValues(t, 10, timer.Lost(10, 50))
}
