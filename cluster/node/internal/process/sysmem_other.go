//go:build !linux

package process

import "golang.org/x/sys/unix"

// SystemMemory returns the machine's physical memory in bytes, or 0 if it is unknown.
func SystemMemory() int64 {
	n, err := unix.SysctlUint64("hw.memsize")
	if err != nil {
		return 0
	}
	return int64(n)
}
