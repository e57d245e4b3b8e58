package arena

import (
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// discard returns whole system pages to the kernel. A refusal (locked memory) costs memory, not correctness.
func discard(addr uintptr, n int) { _ = advise(addr, n, unix.MADV_DONTNEED) }

func disableHugePages(addr uintptr, n int) { _ = advise(addr, n, unix.MADV_NOHUGEPAGE) }

// populateUnsupported is set once the kernel has rejected MADV_POPULATE_WRITE (Linux before 5.14).
var populateUnsupported atomic.Bool

// populate makes whole system pages resident without changing their content.
func populate(addr uintptr, n int) {
	if !populateUnsupported.Load() && advise(addr, n, unix.MADV_POPULATE_WRITE) == unix.EINVAL {
		populateUnsupported.Store(true)
	}
}

// advise is madvise as a raw system call, because an ordinary one wakes the runtime's monitor thread.
func advise(addr uintptr, n, advice int) unix.Errno {
	_, _, errno := unix.RawSyscall(unix.SYS_MADVISE, addr, uintptr(n), uintptr(advice))
	return errno
}
