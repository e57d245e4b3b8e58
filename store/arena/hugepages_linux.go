package arena

import (
	"bytes"
	"os"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// hugePagesAllowed follows the system's setting, which MADV_COLLAPSE itself ignores. With larger base pages, a huge page
// would exceed a chunk.
var hugePagesAllowed = sync.OnceValue(func() bool {
	mode, err := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled")
	return err == nil && !bytes.Contains(mode, []byte("[never]")) && os.Getpagesize() == pageSize
})

// collapse moves the chunk at addr to huge pages if nearly all of it is resident. It needs Linux 6.1.
func collapse(addr uintptr) bool {
	if !hugePagesAllowed() {
		return false
	}
	var resident [chunkPages]byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, addr, chunkSize, uintptr(unsafe.Pointer(&resident)))
	if errno != 0 || bytes.Count(resident[:], []byte{0}) > collapseSlack {
		return false
	}
	// The huge pages stay afterwards, but the kernel will not refill pages that are discarded later.
	defer disableHugePages(addr, chunkSize)
	memory := unsafe.Slice((*byte)(pointer(addr)), chunkSize)
	return unix.Madvise(memory, unix.MADV_HUGEPAGE) == nil && unix.Madvise(memory, unix.MADV_COLLAPSE) == nil
}
