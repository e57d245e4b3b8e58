package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// dropCache asks the kernel to free the clean pages of f between two offsets. A failure only leaves them cached.
func dropCache(f *os.File, from, to int64) {
	if raw, err := f.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.Fadvise(int(fd), from, to-from, unix.FADV_DONTNEED) })
	}
}
