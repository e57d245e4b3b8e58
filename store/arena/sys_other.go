//go:build !linux

package arena

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// discard returns whole system pages to the kernel by mapping new ones over them. On macOS and the BSDs, MADV_DONTNEED is
// only a paging hint and frees nothing.
func discard(addr uintptr, n int) {
	const flags = unix.MAP_ANON | unix.MAP_PRIVATE | unix.MAP_FIXED
	if _, err := unix.MmapPtr(-1, 0, pointer(addr), uintptr(n), unix.PROT_READ|unix.PROT_WRITE, flags); err != nil {
		panic(fmt.Sprintf("arena: remap of %d bytes: %v", n, err))
	}
}

func disableHugePages(uintptr, int) {}

func collapse(uintptr) bool { return false }

func populate(uintptr, int) {}
