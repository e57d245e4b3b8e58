//go:build !linux && !darwin

package monoclock

import "golang.org/x/sys/unix"

// read may not count sleep. Releases are built only for Linux and macOS.
func read() (ts unix.Timespec, err error) {
	err = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts)
	return ts, err
}
