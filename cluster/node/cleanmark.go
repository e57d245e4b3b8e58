package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/store/disk"
)

// cleanMark returns the path of the file that proves the data on disk holds every acknowledged write. A
// graceful shutdown stamps it with the identity of the RDB or AOF files, and startup removes it before
// serving. Under appendfsync always it contains alwaysMark for as long as that policy holds.
func cleanMark(v *Values) string { return v.Path(v.DBFilename) + ".complete" }

const alwaysMark = "always\n"

func (n *Node) fileStamp(v *Values) (string, error) {
	if v.AppendOnly {
		return n.aof.Stamp(), nil
	}
	st, err := os.Stat(v.Path(v.DBFilename))
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%d %d\n", st.Size(), st.ModTime().UnixNano()), nil
}

func (n *Node) leaveCleanMark(v *Values) error {
	stamp, err := n.fileStamp(v)
	if err != nil {
		return err
	}
	return writeMark(v, stamp)
}

// writeMark need not be atomic: a torn mark matches no file.
func writeMark(v *Values, stamp string) error {
	if err := os.WriteFile(cleanMark(v), []byte(stamp), 0o644); err != nil {
		return fmt.Errorf("writing the clean shutdown marker: %w", err)
	}
	return disk.OS{}.SyncDir(filepath.Clean(v.Dir))
}

// hasCleanMark reports whether what is on disk is complete.
func (n *Node) hasCleanMark(v *Values) bool {
	mark, err := os.ReadFile(cleanMark(v))
	if err != nil || len(mark) == 0 {
		return false
	}
	if string(mark) == alwaysMark {
		// This mark cannot show that the files were cut short. An async cluster compares copies instead.
		compares := v.ClusterEnabled && v.ClusterConsistency != ConsistencyStrict
		return v.AppendOnly && n.aof.Present() && !compares
	}
	stamp, err := n.fileStamp(v)
	return err == nil && stamp == string(mark)
}

// dropCleanMark removes the mark, or replaces it with alwaysMark. It runs just before the node acknowledges
// writes, so a failed start keeps the mark.
func (n *Node) dropCleanMark(v *Values) error {
	if v.AppendOnly && v.AppendFsync == FsyncAlways && !n.aof.Waiting() && !n.damaged.Load() {
		if err := writeMark(v, alwaysMark); !diskFull(err) {
			return err
		}
	}
	return removeMark(v)
}

func removeMark(v *Values) error {
	if err := removeDurably(cleanMark(v)); err != nil {
		return fmt.Errorf("removing the clean shutdown marker: %w", err)
	}
	return nil
}

// changeDir applies CONFIG SET dir. It removes the marks in both directories, since neither is current.
func (n *Node) changeDir(old, v *Values) error {
	if !n.cfg.Embedded {
		if err := os.Chdir(v.Dir); err != nil {
			return config.Strerror(err)
		}
	}
	if old.AppendOnly && v.AppendOnly {
		n.log.Warn("The AOF stays in {dir} until appendonly is turned off and on again. Do that before restarting with the new dir.",
			zap.String("dir", old.Dir))
	}
	if n.agent != nil {
		n.log.Warn("{file} stays in {dir}. Stop the node and move the file before restarting with the new dir.",
			zap.String("file", v.ClusterConfigFile), zap.String("dir", old.Dir))
	}
	return errors.Join(removeMark(old), removeMark(v))
}

// markAlways writes alwaysMark after a policy change, once all earlier writes are on disk.
func (n *Node) markAlways() {
	v := n.cfg.Now()
	if !v.AppendOnly || v.AppendFsync != FsyncAlways || n.aof.Waiting() || n.aof.Flush(true) != nil {
		return
	}
	if err := writeMark(v, alwaysMark); err != nil {
		n.log.Warn("{error}", zap.Error(err))
	}
}

// removeDurably removes a file, if it exists, and syncs its directory.
func removeDurably(path string) error {
	err := os.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return disk.OS{}.SyncDir(filepath.Dir(path))
}
