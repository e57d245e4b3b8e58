package aofcheck

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// hasWriter reports whether a process has the file open for writing, even one in another container. The kernel then refuses a read
// lease. It returns false if it cannot tell: only the file's owner and root may take a lease.
func hasWriter(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close() // also ends the lease
	var fs unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &fs) != nil {
		return false
	}
	switch uint32(fs.Type) {
	case unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC: // they also refuse a lease that their server has not granted
		return false
	}
	// A process that has just exited or forked may hold the file a little longer, and nothing signals its release.
	const attempts, interval = 10, 20 * time.Millisecond
	for range attempts {
		if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK); !errors.Is(err, unix.EAGAIN) {
			return false
		}
		time.Sleep(interval)
	}
	return true
}
