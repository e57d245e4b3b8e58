package monoclock

import "golang.org/x/sys/unix"

func read() (ts unix.Timespec, err error) {
	err = unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &ts) // on macOS, it counts sleep
	return ts, err
}
