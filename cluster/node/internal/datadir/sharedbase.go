package datadir

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/store/disk"
)

// separateBase gives the RDB file and the base of the AOF their own inodes. Release 0.4.0 links them after a full sync, and a
// program that overwrites the RDB file in place then changes the AOF too. REQUIRES: the node has not begun to write.
func (d *Dir) separateBase(v Settings) {
	paths := d.aof.Paths()
	if len(paths) == 0 || !d.fs.sameFile(paths[0], v.rdbPath()) {
		return
	}
	// Replace the file that this start does not load, because the shutdown records have the modification time of the other.
	path, temp := v.rdbPath(), v.path(fmt.Sprintf("temp-sync-base-%d.rdb", os.Getpid()))
	if !v.AppendOnly {
		path, temp = paths[0], filepath.Join(filepath.Dir(paths[0]), fmt.Sprintf("temp-rewriteaof-%d.aof", os.Getpid()))
	}
	d.log.Notice("The RDB file is a hard link to the base of the AOF. Replacing {file} with a copy.", zap.String("file", path))
	if err := d.fs.replaceWithCopy(path, temp); err != nil {
		d.log.Warn("Cannot separate the RDB file from the base of the AOF, so do not overwrite it in place: {error}", zap.Error(err))
	}
}

// sameFile reports whether a and b are hard links to one file.
func (f fileSystem) sameFile(a, b string) bool {
	first, err := f.Stat(a)
	second, secondErr := f.Stat(b)
	return err == nil && secondErr == nil && first.links > 1 && first == second
}

// replaceWithCopy atomically replaces path with a copy of itself, which it writes to temp.
func (f fileSystem) replaceWithCopy(path, temp string) error {
	from, _, err := f.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // only read
	to, err := f.CreatePrivate(temp, path)
	if err != nil {
		return err
	}
	if _, err = io.Copy(disk.Paced(to, true), from); err == nil {
		err = to.Sync()
	}
	if err = cmp.Or(err, to.Close()); err == nil {
		err = f.Rename(temp, path)
	}
	if err != nil {
		_ = f.Remove(temp)
		return err
	}
	return f.SyncDir(filepath.Dir(path))
}
