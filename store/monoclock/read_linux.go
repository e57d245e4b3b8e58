package monoclock

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

func read() (ts unix.Timespec, _ error) {
	// An ordinary system call would wake the runtime's monitor thread.
	_, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0)
	if errno != 0 {
		return ts, errno
	}
	return ts, nil
}
