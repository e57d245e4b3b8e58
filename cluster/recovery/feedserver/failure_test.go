package feedserver

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyARepeatedFailureIsShown(t *testing.T) {
	var f failureSeries
	now := time.Now()
	for i, step := range []struct {
		after        time.Duration
		report, want string
	}{
		{0, "full", ""}, {failureGrace, "disk\r\nfull", "disk full"}, {time.Second, "", ""},
		{time.Second, "full", ""}, {2 * failureTTL, "full", ""}, {failureGrace, "full", "full"},
	} {
		now = now.Add(step.after)
		f.add(step.report, now)
		require.Equal(t, step.want, f.lasting(now), "step %d", i)
	}
	require.Empty(t, f.lasting(now.Add(2*failureTTL)))
}
