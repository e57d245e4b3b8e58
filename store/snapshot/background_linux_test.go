package snapshot

import (
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// workOn does steps on one CPU while more returns true, and returns the CPU time that they got. It keeps the thread, which therefore
// ends with the goroutine.
func workOn(cpu *unix.CPUSet, more func(used time.Duration) bool) (used time.Duration, err error) {
	runtime.LockOSThread()
	var first, now unix.Timespec
	err = errors.Join(unix.SchedSetaffinity(0, cpu), unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &first))
	for err == nil && more(used) {
		err = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now)
		used = time.Duration(now.Nano() - first.Nano())
	}
	return used, err
}

func TestBackgroundThreadProceedsOnABusyCPU(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4)) // the kernel decides who runs
	var allowed, one unix.CPUSet
	require.NoError(t, unix.SchedGetaffinity(0, &allowed))
	for cpu := 0; one.Count() == 0; cpu++ {
		if allowed.IsSet(cpu) {
			one.Set(cpu)
		}
	}

	const foregroundTime = 300 * time.Millisecond
	var ended atomic.Bool
	foreground := Go(false, func() error {
		defer ended.Store(true)
		_, err := workOn(&one, func(used time.Duration) bool { return used < foregroundTime })
		return err
	})
	var got time.Duration
	background := Go(true, func() (err error) {
		y := newYielder()
		got, err = workOn(&one, func(time.Duration) bool { y.offer(); return !ended.Load() })
		return err
	})
	require.NoError(t, errors.Join(<-foreground, <-background))
	require.Greater(t, got, foregroundTime/10)
}

func TestBackgroundThreadHasALowerPriority(t *testing.T) {
	nice := func(low bool) int {
		var priority int
		require.NoError(t, <-Go(low, func() (err error) {
			priority, err = unix.Getpriority(unix.PRIO_PROCESS, 0)
			return err
		}))
		return 20 - priority
	}
	require.Equal(t, min(nice(false)+3, 19), nice(true))
}
