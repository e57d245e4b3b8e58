package agent

import (
	"os"

	"golang.org/x/sys/unix"
)

// reserveBytes is room for many handovers and voter changes.
const reserveBytes = 256 << 10

// reserve allocates disk blocks past the end of the state file, so that a node whose disk has
// filled up can still vote and hand its shard over. It is best effort.
func reserve(f *os.File, size int64) {
	_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, size, reserveBytes)
}
