package process

import (
	"os"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// statm stays open for the life of the process, because opening it costs several times as much as reading it. It is nil if the
// file is unavailable.
var statm = sync.OnceValue(func() *os.File {
	f, _ := os.Open("/proc/self/statm")
	return f
})

// ResidentBytes returns the resident set size, or 0 if it is unknown.
func ResidentBytes() int64 {
	if statm() == nil {
		return 0
	}
	var buf [64]byte // enough for the first two numbers
	n, err := unix.Pread(int(statm().Fd()), buf[:], 0)
	if err != nil {
		return 0
	}
	_, rest, _ := strings.Cut(string(buf[:n]), " ")
	resident, _, _ := strings.Cut(rest, " ")
	pages, _ := strconv.ParseInt(resident, 10, 64)
	return pages * int64(os.Getpagesize())
}
