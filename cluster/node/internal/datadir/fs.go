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

// tree holds the operations that the released disk.FS lacks. A disk.FS that does not implement them is assumed to wrap disk.OS.
type tree interface {
	Stat(path string) (fileInfo, error)
	ReadDir(dir string) ([]fs.DirEntry, error)
	// Link creates a hard link. It follows a symbolic link at from.
	Link(from, to string) error
	RemoveAll(path string) error
	// CreatePrivate creates a new file that will replace target. It has target's permissions, or else only its owner may use it.
	CreatePrivate(path, target string) (disk.File, error)
}

type fileInfo struct {
	size, modified int64 // bytes; Unix nanoseconds
	inode, links   uint64
}

type osTree struct{}

func (osTree) ReadDir(dir string) ([]fs.DirEntry, error) { return os.ReadDir(dir) }
func (osTree) RemoveAll(path string) error               { return os.RemoveAll(path) }

func (osTree) Stat(path string) (fileInfo, error) {
	info, err := os.Stat(path)
	if err != nil {
		return fileInfo{}, err
	}
	st := info.Sys().(*syscall.Stat_t)
	return fileInfo{info.Size(), info.ModTime().UnixNano(), st.Ino, uint64(st.Nlink)}, nil //nolint:unconvert // Nlink's type depends on the platform
}

func (osTree) Link(from, to string) error {
	file, err := filepath.EvalSymlinks(from)
	if err != nil {
		return err
	}
	return os.Link(file, to)
}

func (osTree) CreatePrivate(path, target string) (disk.File, error) {
	file, err := atomicfile.CreatePrivate(path)
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(target); err == nil {
		_ = file.Chmod(info.Mode().Perm()) // some file systems have no modes
	}
	return file, nil
}

// fileSystem performs all file operations of this package.
type fileSystem struct {
	disk.FS
	tree
}

func newFileSystem(base disk.FS) fileSystem {
	if base == nil {
		base = disk.OS{}
	}
	if t, ok := base.(tree); ok {
		return fileSystem{base, t}
	}
	return fileSystem{base, osTree{}}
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
