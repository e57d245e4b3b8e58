package arena

import (
	"bytes"
	"encoding/binary"
	"os"
	"slices"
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
	missing, ok := missingPages(addr)
	if !ok {
		missing, ok = missingPagesFromProc(addr)
	}
	if !ok || missing > collapseSlack {
		return false
	}
	// The huge pages stay afterwards, but the kernel will not refill pages that are discarded later.
	defer disableHugePages(addr, chunkSize)
	memory := unsafe.Slice((*byte)(pointer(addr)), chunkSize)
	return unix.Madvise(memory, unix.MADV_HUGEPAGE) == nil && unix.Madvise(memory, unix.MADV_COLLAPSE) == nil
}

// missingPages counts the pages of the chunk at addr that are not resident.
func missingPages(addr uintptr) (missing int, ok bool) {
	var resident [chunkPages]byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, addr, chunkSize, uintptr(unsafe.Pointer(&resident)))
	return bytes.Count(resident[:], []byte{0}), errno == 0
}

// missingPagesFromProc is missingPages for a process whose seccomp filter denies mincore, as systemd's @system-service does.
func missingPagesFromProc(addr uintptr) (missing int, ok bool) {
	const entryBytes, present = 8, 1 << 63 // see proc_pid_pagemap(5)
	f, err := os.Open("/proc/self/pagemap")
	if err != nil {
		return 0, false
	}
	defer f.Close()
	var entries [chunkPages * entryBytes]byte
	if _, err := f.ReadAt(entries[:], int64(addr/pageSize*entryBytes)); err != nil {
		return 0, false
	}
	for entry := range slices.Chunk(entries[:], entryBytes) {
		if binary.NativeEndian.Uint64(entry)&present == 0 {
			missing++
		}
	}
	return missing, true
}
