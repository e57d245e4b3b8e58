package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/rdb"
)

// keptFiles is the one generation of data files that full syncs have replaced. It is a directory of hard
// links with the layout of a data directory.
type keptFiles struct {
	mu sync.Mutex // serializes changes to the directory; taken after the AOF's directory lock
}

func keptDir(v *Values) string { return v.Path(v.DBFilename) + ".replaced" }

// replace makes paths the kept generation, in the subdirectory sub of dir. If it fails, the previous generation stays.
func (k *keptFiles) replace(dir, sub string, paths []string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	temp := dir + ".new"
	defer os.RemoveAll(temp)
	target := filepath.Join(temp, sub)
	if err := errors.Join(os.RemoveAll(temp), os.MkdirAll(target, 0o755)); err != nil {
		return err
	}
	for _, path := range paths {
		// Link the file itself if the name is a symbolic link.
		file, err := filepath.EvalSymlinks(path)
		if err == nil {
			err = os.Link(file, filepath.Join(target, filepath.Base(path)))
		}
		if err != nil {
			return err
		}
	}
	syncDir := disk.OS{}.SyncDir
	if err := errors.Join(syncDir(target), syncDir(temp)); err != nil {
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.Rename(temp, dir); err != nil {
		return err
	}
	return syncDir(filepath.Dir(dir))
}

// release deletes the kept generation if that frees space, and reports whether it did. Files that are still
// linked from the data directory free none.
func (k *keptFiles) release(dir string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	frees := false
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var st syscall.Stat_t
		if err == nil && entry.Type().IsRegular() && syscall.Stat(path, &st) == nil && st.Nlink == 1 {
			frees = true
		}
		return nil
	})
	return frees && os.RemoveAll(dir) == nil
}

var _ repl.FileKeeper = replStorage{}

// KeepFiles keeps the files that a restart would load if they are damaged, or may hold writes that the primary lacks.
func (s replStorage) KeepFiles(current *rdb.Replication, primaryHas func(*rdb.Replication) bool) {
	n := s.n
	if n.shard.State().Damaged {
		n.keepFiles("are damaged")
		return
	}
	if n.store.TotalKeys() == 0 && len(n.libraries.all()) == 0 && !n.repl.Flushed() {
		return
	}
	v := n.cfg.Now()
	var saved *rdb.Replication // stays nil if the files cannot be read, so they are kept
	if n.loadsAOF(v) {
		_ = n.aof.Flush(false) // failures are logged
		saved, _ = n.aof.PeekPosition()
	} else if _, err := os.Stat(v.Path(v.DBFilename)); err != nil {
		return
	} else {
		saved, _ = n.loader.PeekPosition(v.Path(v.DBFilename))
	}
	// The files lag behind memory, so either position is enough.
	if !primaryHas(current) && !primaryHas(saved) {
		n.keepFiles("may hold writes that the new primary lacks")
	}
}

func (s replStorage) SyncFailed(err error) { s.n.releaseKeptIfFull(err) }

// loadsAOF reports whether a restart would load the AOF instead of the RDB file.
func (n *Node) loadsAOF(v *Values) bool { return v.AppendOnly && n.aof.Present() }

// keepFiles makes the files that a restart would load the kept generation. A failure is only logged.
func (n *Node) keepFiles(reason string) {
	v := n.cfg.Now()
	dir := keptDir(v)
	var err error
	if n.loadsAOF(v) {
		err = n.aof.WithFiles(func(paths []string) error { return n.kept.replace(dir, v.AppendDirname, paths) })
	} else {
		err = n.kept.replace(dir, "", []string{v.Path(v.DBFilename)})
	}
	if err != nil {
		n.log.Warn("The data files {reason}, but cannot be kept before they are replaced: {error}", zap.String("reason", reason), zap.Error(err))
		return
	}
	n.log.Warn("The data files {reason}. They are kept in {dir}; delete that directory when you no longer need it.",
		zap.String("reason", reason), zap.String("dir", dir))
}

// releaseKeptIfFull gives the space of the kept generation to live data that could not be written for lack of it.
// Otherwise the node would refuse writes on a disk that is large enough for Redis.
func (n *Node) releaseKeptIfFull(err error) {
	if dir := keptDir(n.cfg.Now()); diskFull(err) && n.kept.release(dir) {
		n.log.Warn("Deleted {dir} because the disk is full.", zap.String("dir", dir))
	}
}

// writeError returns the error of an event that reports a failed write of a data file, or nil.
func writeError(e persist.Event) error {
	switch e := e.(type) {
	case persist.OpenFailed:
		return e.Err
	case persist.WriteFailed:
		return e.Err
	case persist.AOFWriteFailed:
		return e.Err
	case persist.AOFSyncFailed:
		return e.Err
	case persist.AOFProblem:
		return e.Err
	}
	return nil
}
