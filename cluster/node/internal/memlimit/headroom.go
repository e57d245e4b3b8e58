package memlimit

import (
	"fmt"
	"io/fs"
	"path"
)

// Headroom returns how much the process can allocate before the kernel has to kill it, and describes the limit. Unlike
// Limits.Available, it includes all caches and the usable swap space. root is the root file system.
func Headroom(root fs.FS) (bytes int64, limit string) {
	swapKB, _ := number(root, "/proc/meminfo", "SwapFree:")
	bytes, limit = Unlimited, "the machine"
	if kb, ok := number(root, "/proc/meminfo", "MemAvailable:"); ok {
		bytes = (kb+swapKB)<<10 + zfsCache(root)
	}
	c, dirs := cgroupDirs(root)
	swap := swapKB << 10
	if len(dirs) > 0 && c.neverSwaps(root, dirs[0]) {
		swap = 0
	}
	for _, dir := range dirs {
		swap = min(swap, c.freeSwap(root, dir))
	}
	for _, dir := range dirs {
		total := c.memoryLimit(root, dir)
		if total == Unlimited {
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

// neverSwaps reports whether the swappiness of the process's cgroup is 0. At a cgroup's limit the kernel then kills the process
// instead of swapping. It still swaps when the whole machine runs out of memory.
func (c controller) neverSwaps(root fs.FS, dir string) bool {
	file := "/proc/sys/vm/swappiness"
	if c == cgroupV1 {
		file = path.Join(dir, "memory.swappiness")
	}
	swappiness, ok := number(root, file, "")
	return ok && swappiness == 0
}

// freeSwap returns how much more one cgroup may swap out.
func (c controller) freeSwap(root fs.FS, dir string) int64 {
	if c == cgroupV2 {
		used, _ := number(root, path.Join(dir, "memory.swap.current"), "")
		return max(0, limitIn(root, path.Join(dir, "memory.swap.max"), "")-used)
	}
	stat := path.Join(dir, "memory.stat")
	both := min(limitIn(root, path.Join(dir, "memory.memsw.limit_in_bytes"), ""), limitIn(root, stat, "hierarchical_memsw_limit "))
	if both == Unlimited {
		return Unlimited
	}
	used, _ := number(root, stat, "total_swap ")
	return max(0, both-min(both, c.memoryLimit(root, dir))-used)
}
