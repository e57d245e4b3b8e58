//go:build !linux

package process

import (
	"time"

	"golang.org/x/sys/unix"
)

// CPUTime returns the user and system time of the process, or 0 if it is unknown.
func CPUTime() time.Duration {
	var usage unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// readProcFile returns the number of bytes that it has read from the start of a file in /proc, or 0 on failure.
func readProcFile(fd uintptr, buf []byte) int {
	n, _ := unix.Pread(int(fd), buf, 0)
	return max(n, 0)
}
