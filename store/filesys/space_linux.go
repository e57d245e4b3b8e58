package filesys

import (
	"cmp"
	"syscall"
)

func spaceOf(fs *syscall.Statfs_t) Space {
	const tmpfsMagic = 0x01021994
	// Blocks are counted in Frsize. Bsize is the preferred size of a transfer, which is 256 times that on virtiofs.
	unit := uint64(cmp.Or(fs.Frsize, fs.Bsize))
	return Space{Total: int64(fs.Blocks * unit), Free: int64(fs.Bavail * unit), InMemory: fs.Type == tmpfsMagic}
}
