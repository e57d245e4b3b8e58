package memlimit

import (
	"fmt"
	"io/fs"
	"path"
)

// Headroom returns how much the process can allocate before the kernel has to kill it, and describes the limit. Unlike
// Limits.Available, it includes all caches and the swap space. root is the root file system.
func Headroom(root fs.FS) (bytes int64, limit string) {
	swapKB, _ := number(root, "/proc/meminfo", "SwapFree:")
	bytes, limit = Unlimited, "the machine"
	if kb, ok := number(root, "/proc/meminfo", "MemAvailable:"); ok {
		bytes = (kb+swapKB)<<10 + zfsCache(root)
	}
	c, dirs := cgroupDirs(root)
	swap := swapKB << 10
	for _, dir := range dirs {
		swap = min(swap, c.freeSwap(root, dir))
	}
	for _, dir := range dirs {
		total, ok := number(root, path.Join(dir, c.limit), "")
		if !ok || total > Unlimited/2 {
			continue
		}
		anonymous, _ := number(root, path.Join(dir, "memory.stat"), c.anonymous)
		shared, _ := number(root, path.Join(dir, "memory.stat"), c.shared)
		const kernelShare = 256 // for page tables
		if free := max(0, total+swap-anonymous-anonymous/kernelShare-shared); free < bytes {
			bytes, limit = free, fmt.Sprintf("the cgroup of %d MB", total>>20)
		}
	}
	return bytes, limit
}

// zfsCache returns the size of the ARC, which shrinks on demand although MemAvailable omits it.
func zfsCache(root fs.FS) (bytes int64) {
	for _, line := range lines(root, "/proc/spl/kstat/zfs/arcstats") {
		if _, err := fmt.Sscanf(line, "size 4 %d", &bytes); err == nil {
			break
		}
	}
	return bytes
}

// freeSwap returns how much more one cgroup may swap out.
func (c controller) freeSwap(root fs.FS, dir string) int64 {
	read := func(file, prefix string, absent int64) int64 {
		if n, ok := number(root, path.Join(dir, file), prefix); ok {
			return n
		}
		return absent
	}
	if c == cgroupV2 {
		return max(0, read("memory.swap.max", "", Unlimited)-read("memory.swap.current", "", 0))
	}
	if both := read("memory.memsw.limit_in_bytes", "", Unlimited); both <= Unlimited/2 {
		return max(0, both-read(c.limit, "", 0)-read("memory.stat", "total_swap ", 0))
	}
	return Unlimited
}
