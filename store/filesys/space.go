package filesys

import (
	"fmt"
	"syscall"
)

// Space describes a file system.
type Space struct {
	Total, Free int64 // bytes; Free excludes what is reserved for root
	InMemory    bool  // it is a tmpfs
}

// Measure describes the file system of dir.
func Measure(dir string) (Space, error) {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(dir, &fs); err != nil {
		return Space{}, fmt.Errorf("measuring the free space in %s: %w", dir, err)
	}
	return spaceOf(&fs), nil
}
