package process

import "golang.org/x/sys/unix"

// SystemMemory returns the machine's physical memory in bytes, or 0 if it is unknown.
func SystemMemory() int64 {
	var si unix.Sysinfo_t
	if unix.Sysinfo(&si) != nil {
		return 0
	}
	return int64(si.Totalram) * int64(si.Unit)
}
