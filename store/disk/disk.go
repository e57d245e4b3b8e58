// Package disk is what the packages that keep data need of a file system: an interface small
// enough that a test can stand in for the machine and lose what was never synced, fail, or run
// full (disktest does). OS is the real one. store/aof and store/persist write through it. It must
// not know what the files mean.
//
// A write is durable after File.Sync; a name is durable after SyncDir of its directory. Nobody may
// count on more.
//
// # Concurrency
//
// An FS may be used by any goroutine; a File by one at a time, except that Sync may run beside
// Write.
package disk

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/sextantdb/sextant/store/filesys"
)

// FS is a file system. Errors for files that are not there satisfy errors.Is(err, fs.ErrNotExist).
type FS interface {
	// Create makes an empty file, in place of an older one.
	Create(path string) (File, error)
	// Append opens a file to write behind its end, or makes an empty one, and tells its size.
	Append(path string) (File, int64, error)
	// CreateNew makes a file for writing and reading. It fails if the name exists, even as a symbolic link.
	CreateNew(path string) (RandomFile, error)
	// CreatePrivate makes a new file that will replace target. It has target's permissions, or else only its owner may use it.
	CreatePrivate(path, target string) (File, error)
	// Open opens a file for reading and tells its size.
	Open(path string) (io.ReadSeekCloser, int64, error)
	// Stat follows symbolic links.
	Stat(path string) (Info, error)
	// ReadDir lists a directory, sorted by name.
	ReadDir(dir string) ([]fs.DirEntry, error)
	// Size is the length of a file.
	Size(path string) (int64, error)
	// Truncate cuts a file, durably.
	Truncate(path string, size int64) error
	Rename(from, to string) error
	// Link creates a hard link. It follows a symbolic link at from.
	Link(from, to string) error
	Remove(path string) error
	RemoveAll(path string) error
	// Mkdir makes a directory if there is none.
	Mkdir(dir string) error
	// SyncDir makes the names in a directory durable.
	SyncDir(dir string) error
}

// File is a file being written. Write may write less than it was given, then its error says why.
type File interface {
	io.WriteCloser
	Sync() error
	// Truncate cuts what was written; the next Write goes behind the new end.
	Truncate(size int64) error
}

// RandomFile is a File that can be read and written at any offset. It stays usable after its name is removed.
type RandomFile interface {
	File
	io.ReaderAt
	io.WriterAt
	Info() (Info, error)
}

// Info describes a file.
type Info struct {
	Size, Modified       int64 // bytes; Unix nanoseconds
	Device, Inode, Links uint64
}

// SameFile reports whether both describe one file.
func (i Info) SameFile(other Info) bool { return i.Device == other.Device && i.Inode == other.Inode }

// VectorWriter is a File that can write several buffers with one system call.
type VectorWriter interface {
	// WriteVector is Write for the concatenation of parts.
	WriteVector(parts [][]byte) (int, error)
}

// OS is the real FS.
type OS struct{}

// file is an *os.File in append mode, so that a Write after Truncate goes to the new end.
type file struct{ *os.File }

// Sync makes what was written durable; the times in the inode may wait.
func (f file) Sync() error { return Datasync(f.File) }

func (OS) open(path string, flags int) (File, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|flags, 0o644)
	if err != nil {
		return nil, err
	}
	return file{f}, nil
}

func (o OS) Create(path string) (File, error) { return o.open(path, os.O_TRUNC) }

func (o OS) Append(path string) (File, int64, error) {
	f, err := o.open(path, 0)
	if err != nil {
		return nil, 0, err
	}
	size, err := o.Size(path)
	if err != nil {
		_ = f.Close()
		return nil, 0, err
	}
	return f, size, nil
}

type randomFile struct{ *os.File }

func (f randomFile) Info() (Info, error) { return infoOf(f.Stat()) }

func (OS) CreateNew(path string) (RandomFile, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return nil, err
	}
	return randomFile{f}, nil
}

func (OS) CreatePrivate(path, target string) (File, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(target); err == nil {
		_ = f.Chmod(info.Mode().Perm()) // some file systems have no modes
	}
	return f, nil
}

func (OS) Stat(path string) (Info, error) { return infoOf(os.Stat(path)) }

func infoOf(info fs.FileInfo, err error) (Info, error) {
	if err != nil {
		return Info{}, err
	}
	st := info.Sys().(*syscall.Stat_t)
	//nolint:unconvert // the types of Dev and Nlink depend on the platform
	return Info{Size: info.Size(), Modified: info.ModTime().UnixNano(), Device: uint64(st.Dev), Inode: st.Ino, Links: uint64(st.Nlink)}, nil
}

func (OS) Link(from, to string) error {
	file, err := filepath.EvalSymlinks(from)
	if err != nil {
		return err
	}
	return os.Link(file, to)
}

func (OS) Open(path string) (io.ReadSeekCloser, int64, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err == nil && info.IsDir() {
		err = &fs.PathError{Op: "open", Path: path, Err: errors.New("is a directory")}
	}
	if err != nil {
		_ = f.Close()
		return nil, 0, err
	}
	return f, info.Size(), nil
}

func (OS) Size(path string) (int64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (OS) Truncate(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if err = f.Truncate(size); err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	return err
}

func (OS) ReadDir(dir string) ([]fs.DirEntry, error) { return os.ReadDir(dir) }
func (OS) RemoveAll(path string) error               { return os.RemoveAll(path) }
func (OS) Rename(from, to string) error              { return os.Rename(from, to) }
func (OS) Remove(path string) error                  { return os.Remove(path) }

func (OS) Mkdir(dir string) error {
	err := os.Mkdir(dir, 0o755)
	if errors.Is(err, fs.ErrExist) {
		if info, statErr := os.Stat(dir); statErr == nil && info.IsDir() {
			return nil
		}
	}
	return err
}

// SyncDir succeeds without effect on a file system that cannot sync directories, as in Redis.
func (OS) SyncDir(dir string) error { return filesys.SyncDir(dir) }
