//go:build !linux

package filesys

import "syscall"

func spaceOf(fs *syscall.Statfs_t) Space {
	unit := uint64(fs.Bsize)
	return Space{Total: int64(fs.Blocks * unit), Free: int64(fs.Bavail * unit)}
}
