//go:build !portable

package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestTheClockIsBootTimeAlsoAfterASleep(t *testing.T) {
	bootTime := func() int64 {
		var ts unix.Timespec
		require.NoError(t, unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts))
		return ts.Nano()
	}
	check := func() {
		t.Helper()
		const slack = int64(2 * time.Millisecond)
		before, wallBefore := bootTime(), time.Now().UnixMilli()
		nowMs, mono := systemClock()
		require.GreaterOrEqual(t, mono, before-slack)
		require.LessOrEqual(t, mono, bootTime()+slack)
		require.GreaterOrEqual(t, nowMs, wallBefore)
		require.LessOrEqual(t, nowMs, time.Now().UnixMilli())
	}
	check()
	check()
	c := compared.Load()
	compared.Store(&clocks{c.wall - int64(time.Hour), c.boot - int64(time.Hour)}) // what was known before an hour's sleep
	check()
}
