package process

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// An idle node makes these calls periodically. They cannot block, so they are raw: an ordinary system call wakes the runtime's monitor
// thread, which then polls for a while.

// CPUTime returns the user and system time of the process, or 0 if it is unknown.
func CPUTime() time.Duration {
	var ts unix.Timespec
	_, _, _ = unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_PROCESS_CPUTIME_ID, uintptr(unsafe.Pointer(&ts)), 0)
	return time.Duration(ts.Nano())
}

// readProcFile returns the number of bytes that it has read from the start of a file in /proc, or 0 on failure.
func readProcFile(fd uintptr, buf []byte) int {
	n, _, errno := unix.RawSyscall6(unix.SYS_PREAD64, fd, uintptr(unsafe.Pointer(&buf[0])), uintptr(len(buf)), 0, 0, 0)
	if errno != 0 {
		return 0
	}
	return int(n)
}
