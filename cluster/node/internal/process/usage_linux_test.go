package process

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestUsageAgreesWithGetrusage(t *testing.T) {
	before, resident := CPUTime(), ResidentBytes()
	var usage unix.Rusage
	require.NoError(t, unix.Getrusage(unix.RUSAGE_SELF, &usage))
	reported := time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	const tick = 20 * time.Millisecond
	require.Positive(t, before)
	require.LessOrEqual(t, before, reported+tick)
	require.GreaterOrEqual(t, CPUTime(), reported-tick)
	require.Greater(t, resident, int64(1<<20))
	require.Less(t, resident, 2*usage.Maxrss<<10)
}
