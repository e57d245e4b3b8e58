package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/filesys"
)

var errCopyObsolete = errors.New("the copy is no longer needed")

// SeparateBase gives the RDB file and the base of the AOF their own inodes. Release 0.4.0 links them after a full sync, and a
// program that overwrites the RDB file in place then changes the AOF too. It runs while the node serves, and stops when quit is closed.
func (d *Dir) SeparateBase(quit <-chan struct{}) {
	v, paths := d.settings(), d.aof.Paths()
	if len(paths) == 0 {
		return
	}
	// Replace the file that a restart does not load, because the shutdown records have the modification time of the other.
	path, other, exclusive := v.rdbPath(), paths[0], d.files.Saver.WhileIdle
	if !v.AppendOnly {
		path, other = other, path
		exclusive = func(rename func() error) error { return d.aof.WithFiles(func([]string) error { return rename() }) }
	}
	linked, err := d.fs.Stat(path)
	if err != nil || linked.Links < 2 || !d.fs.unchanged(other, linked) {
		return
	}
	d.log.Notice("The RDB file is a hard link to the base of the AOF. Replacing {file} with a copy.", zap.String("file", path))
	temp := v.path(fmt.Sprintf("temp-sync-copy-%d.rdb", os.Getpid()))
	defer func() { _ = d.fs.Remove(temp) }()
	if err = checkSpace(v.path("."), 2*linked.Size); err == nil { // leave room for a save or a rewrite
		err = d.fs.copyFile(path, temp, quit)
	}
	if err == nil {
		err = exclusive(func() error {
			if !d.fs.unchanged(path, linked) || !d.fs.unchanged(other, linked) {
				return errCopyObsolete
			}
			return d.fs.Rename(temp, path)
		})
	}
	if err == nil {
		err = d.fs.SyncDir(filepath.Dir(path))
	}
	switch {
	case err == nil:
		d.log.Notice("The RDB file and the base of the AOF are now separate files.")
	case !errors.Is(err, errCopyObsolete):
		d.log.Warn("Cannot separate the RDB file from the base of the AOF, so do not overwrite it in place: {error}", zap.Error(err))
	}
}

// unchanged reports whether path names the file that was describes, with the same size and modification time.
func (f fileSystem) unchanged(path string, was disk.Info) bool {
	now, err := f.Stat(path)
	return err == nil && now.Inode == was.Inode && now.Size == was.Size && now.Modified == was.Modified
}

// FreeBytes returns the space that the file system of dir has left.
func FreeBytes(dir string) (int64, error) {
	space, err := filesys.Measure(dir)
	return space.Free, err
}

// checkSpace fails unless the file system of dir has that many free bytes.
func checkSpace(dir string, bytes int64) error {
	free, err := FreeBytes(dir)
	if err != nil {
		return err
	}
	if free < bytes {
		return fmt.Errorf("the copy needs %d free bytes, but the disk has %d", bytes, free)
	}
	return nil
}

// copyFile writes a synced copy of path to temp. It returns errCopyObsolete when quit is closed.
func (f fileSystem) copyFile(path, temp string, quit <-chan struct{}) error {
	const stepBytes = 4 << 20 // between two checks of quit
	from, _, err := f.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // only read
	to, err := f.CreatePrivate(temp, path)
	if err != nil {
		return err
	}
	for out := disk.Paced(to, true); err == nil; {
		select {
		case <-quit:
			err = errCopyObsolete
		default:
			_, err = io.CopyN(out, from, stepBytes)
		}
	}
	if errors.Is(err, io.EOF) {
		err = to.Sync()
	}
	return cmp.Or(err, to.Close())
}
