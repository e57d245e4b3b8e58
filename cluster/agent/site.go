package agent

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// site returns core.Config.Site for the process that has locked the state file at path. It names the
// kernel's boot, the directory's inode and the file: a copy of the directory has another inode or
// another kernel. Without a boot ID the site is random, and so proves nothing.
func site(path string) uint64 {
	name := rand.Text()
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if dir, statErr := os.Stat(filepath.Dir(path)); err == nil && statErr == nil {
		if st, ok := dir.Sys().(*syscall.Stat_t); ok {
			name = fmt.Sprintf("%s %d %d %s", boot, st.Dev, st.Ino, filepath.Base(path))
		}
	}
	sum := sha256.Sum256([]byte(name))
	return binary.BigEndian.Uint64(sum[:]) | 1
}
