package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/sextantdb/sextant/cluster/atomicfile"
	"github.com/sextantdb/sextant/store/disk"
)

// fileSystem performs all file operations of this package.
type fileSystem struct{ disk.FS }

func newFileSystem(base disk.FS) fileSystem {
	if base == nil {
		base = disk.OS{}
	}
	return fileSystem{base}
}

// isReadOnly reports whether err means that this process may not write there.
func isReadOnly(err error) bool {
	return errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrPermission)
}

// missing reports whether path is known not to exist.
func (f fileSystem) missing(path string) bool {
	_, err := f.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func (f fileSystem) readFile(path string) ([]byte, error) {
	file, _, err := f.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(file)
}

// createFunc creates an empty file, and chooses its permissions.
type createFunc func(path string) (disk.File, error)

// writeUnsynced writes a file in place, so a crash may leave only a part of it.
func (f fileSystem) writeUnsynced(path string, content []byte) error {
	file, err := f.Create(path)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return cmp.Or(err, file.Close())
}

// createDurably creates an empty file, and syncs its directory.
func (f fileSystem) createDurably(path string) error {
	if err := f.writeUnsynced(path, nil); err != nil {
		return err
	}
	return f.SyncDir(filepath.Dir(path))
}

// replaceDurably replaces a file atomically, or removes it if text is empty. The caller serializes calls for one path.
func (f fileSystem) replaceDurably(path, text string) error { return f.replace(f.Create, path, text) }

// replacePrivately is replaceDurably with the permissions of CreatePrivate instead of those of a data file.
func (f fileSystem) replacePrivately(path, text string) error {
	return f.replace(func(temp string) (disk.File, error) {
		_ = f.Remove(temp) // it exists only if the cleanup after an earlier failure has failed too
		return f.CreatePrivate(temp, path)
	}, path, text)
}

func (f fileSystem) replace(create createFunc, path, text string) error {
	if text == "" {
		return f.removeDurably(path)
	}
	target := atomicfile.Target{FS: f.FS, Path: path, Temp: fmt.Sprintf("%s.temp-%d", path, os.Getpid())}
	return atomicfile.Write(target, create, func(file disk.File) error {
		_, err := io.WriteString(file, text)
		return err
	})
}

// removeDurably removes a file, if it exists, and syncs its directory.
func (f fileSystem) removeDurably(path string) error {
	err := f.Remove(path)
	if errors.Is(err, syscall.EROFS) { // reported even for a missing file
		_, lookup := f.Size(path)
		err = cmp.Or(lookup, err)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return f.SyncDir(filepath.Dir(path))
}
