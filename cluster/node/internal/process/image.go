package process

import (
	"fmt"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// UnmapStartupPages removes the executable's read-only pages from the resident set. Initialization touches nearly all of them,
// and a running server needs about half. They stay in the page cache, and the kernel maps them again on use. It does nothing
// without /proc.
func UnmapStartupPages() {
	smaps, err := os.ReadFile("/proc/self/smaps")
	exe, exeErr := os.Readlink("/proc/self/exe")
	if err != nil || exeErr != nil {
		return
	}
	for _, m := range cleanMappings(string(smaps), exe) {
		_ = unix.Madvise(unsafe.Slice((*byte)(unsafe.Add(nil, m.start)), m.end-m.start), unix.MADV_DONTNEED) // on failure they stay
	}
}

type mapping struct{ start, end uintptr }

// cleanMappings returns the read-only mappings of file that have no modified pages. Relocations and breakpoints modify pages,
// and unmapping those would undo them.
func cleanMappings(smaps, file string) (clean []mapping) {
	var current mapping // zero unless it is a read-only mapping of file
	for line := range strings.SplitSeq(smaps, "\n") {
		var m mapping
		var perms string
		if _, err := fmt.Sscanf(line, "%x-%x %s", &m.start, &m.end, &perms); err == nil {
			current = m
			if strings.Contains(perms, "w") || !strings.HasSuffix(line, " "+file) {
				current = mapping{}
			}
		} else if current.end != 0 && strings.Join(strings.Fields(line), " ") == "Anonymous: 0 kB" {
			clean = append(clean, current)
		}
	}
	return clean
}
