package node

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
)

// fullDisk is the state of a node with an AOF that has started on a full disk. It serves reads and refuses
// writes until there is space, instead of failing on its first write.
type fullDisk struct {
	// cause is the error that clients' writes are refused with; nil once the AOF works.
	cause atomic.Pointer[error]
	// relaxed makes appendfsync always act as everysec, so that deleting an expired key neither ends the
	// process nor blocks replies. Invariant: relaxed implies cause != nil, so no client write depends on it.
	relaxed atomic.Bool
	mu      sync.Mutex // orders commitFollows, which reads relaxed
}

const (
	probeBytes    = 16 << 10
	probeInterval = time.Second
)

func diskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// probeSpace writes and deletes a small file beside the AOF. It returns an error only if the disk is full.
func (n *Node) probeSpace(v *Values) error {
	dir := v.Path(v.AppendDirname)
	if _, err := os.Stat(dir); err != nil {
		dir = v.Dir
	}
	path := filepath.Join(dir, "temp-"+v.AppendFilename+".probe")
	defer os.Remove(path)
	if err := os.WriteFile(path, make([]byte, probeBytes), 0o644); diskFull(err) {
		return err
	}
	return nil
}

// openAOF is AOF.Open, except that a full disk only postpones writes.
func (n *Node) openAOF(v *Values) error {
	err := n.aof.Open(n.loadCtx)
	switch {
	case diskFull(err):
		n.aof.OpenLater()
	case err != nil:
		return err
	default:
		if err = n.probeSpace(v); err == nil {
			return nil
		}
	}
	n.log.Warn("The disk is full. Writes are refused until there is space: {error}", zap.Error(err))
	n.fullDisk.cause.Store(&err)
	n.fullDisk.relaxed.Store(true)
	n.refreshGates()
	n.goes(func() {
		n.releaseKeptIfFull(err)
		n.awaitSpace()
	})
	return nil
}

// awaitSpace polls, because the system does not signal free space.
func (n *Node) awaitSpace() {
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	for {
		select {
		case <-n.quit:
			return
		case <-tick.C:
		}
		v := n.cfg.Now()
		if !v.AppendOnly || n.probeSpace(v) == nil && !n.aof.Waiting() && n.aof.Flush(true) == nil {
			break
		}
	}
	n.fullDisk.relaxed.Store(false)
	n.commitFollows(n.cfg.Now())
	n.markAlways()
	n.fullDisk.cause.Store(nil)
	n.changed.notify()
	n.refreshGates()
	n.log.Notice("Writes are accepted again.")
}

// aofError is the reason why clients' writes cannot go to the AOF, or nil.
func (n *Node) aofError() error {
	if err := n.fullDisk.cause.Load(); err != nil {
		return *err
	}
	return n.aof.Failed()
}

// holdsStream reports whether a replica must wait for disk space before it applies its primary's writes.
func (n *Node) holdsStream() bool {
	if n.fullDisk.cause.Load() == nil {
		return false
	}
	v := n.cfg.Now()
	return !v.ReplicaIgnoreDiskWriteErrors || v.AppendFsync == FsyncAlways
}
