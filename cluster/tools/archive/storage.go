package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/sextantdb/sextant/cluster/atomicfile"
	"github.com/sextantdb/sextant/store/disk"
)

// Storage holds the files of backups. Its methods are safe for concurrent use, and report its own failures as *fs.PathError.
type Storage interface {
	// Put writes a file durably. The file appears only when it is complete.
	Put(ctx context.Context, path string, from io.Reader) error
	// Create is Put for a file that must not exist, or else it returns fs.ErrExist. Of concurrent calls, at most one succeeds.
	// Each call of contents returns a new reader of the same size bytes.
	Create(ctx context.Context, path string, size int64, contents func() io.Reader) error
	// Open returns a file's contents and size, or fs.ErrNotExist.
	Open(ctx context.Context, path string) (io.ReadCloser, int64, error)
	// List returns the sorted names in a directory, or none if it does not exist. The name of a subdirectory ends with a slash.
	List(ctx context.Context, dir string) ([]string, error)
	// Delete removes a file if it exists, or a whole directory if path ends with a slash.
	Delete(ctx context.Context, path string) error
}

// Codec compresses and encrypts files. The end of a file's name identifies its encoding.
type Codec interface {
	// Suffix ends the names of the files that Encode writes. It is empty if Encode only copies.
	Suffix() string
	Encode(to io.Writer, from io.Reader) error
	Decode(name string, from io.Reader) (io.ReadCloser, error)
}

// Location is the place of a backup.
type Location struct {
	Path    string
	Storage Storage // nil for the local file system
	Codec   Codec   // nil for plain files
}

func (l Location) storage() Storage {
	if l.Storage == nil {
		return localStorage{}
	}
	return l.Storage
}

// join does not clean the path, which may be a URL.
func (l Location) join(name string) string {
	if l.Path == "" {
		return name
	}
	return strings.TrimRight(l.Path, "/") + "/" + name
}

// Sub returns the location of a subdirectory.
func (l Location) Sub(name string) Location {
	l.Path = l.join(name)
	return l
}

func (l Location) list(ctx context.Context) ([]string, error) {
	if l.Path == "" {
		return nil, errors.New("the backup's path is empty")
	}
	return l.storage().List(ctx, l.Path)
}

// CheckEmpty fails unless the location is an empty directory or does not exist.
func (l Location) CheckEmpty(ctx context.Context) error { return l.checkFiles(ctx, 0) }

// CheckWritable fails if this process could not create a local directory. A bucket cannot be tested without a write.
func (l Location) CheckWritable() error {
	const writeAndSearch = 0o3
	for dir := l.Path; l.Storage == nil; dir = filepath.Dir(dir) {
		if err := syscall.Access(dir, writeAndSearch); err == nil {
			break
		} else if !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
			return &fs.PathError{Op: "write to", Path: dir, Err: err}
		}
	}
	return nil
}

func (l Location) checkFiles(ctx context.Context, limit int) error {
	names, err := l.list(ctx)
	names = slices.DeleteFunc(names, func(name string) bool { return name == "lost+found/" }) // a new file system has it
	if len(names) > limit {
		return fmt.Errorf("%s is not empty", l.Path)
	}
	return err
}

// localDisk is the file system on which a localStorage writes.
type localDisk interface {
	disk.FS
	// renameNew is Rename, but fails with fs.ErrExist if the new name exists.
	renameNew(from, to string) error
}

// privateDisk is the real localDisk. Only their owner may use the files and directories that it creates.
type privateDisk struct{ disk.OS }

func (privateDisk) Create(path string) (disk.File, error) {
	f, err := atomicfile.CreatePrivate(path)
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (privateDisk) Mkdir(dir string) error { return os.MkdirAll(dir, 0o700) }

func (privateDisk) renameNew(from, to string) error {
	if err := os.Link(from, to); err != nil {
		return &fs.PathError{Op: "link", Path: to, Err: errors.Unwrap(err)}
	}
	return os.Remove(from)
}

// noReplace is a localDisk whose Rename replaces no file.
type noReplace struct{ localDisk }

func (d noReplace) Rename(from, to string) error { return d.renameNew(from, to) }

type localStorage struct {
	disk localDisk // nil selects privateDisk
}

func (s localStorage) writesTo() localDisk { return cmp.Or[localDisk](s.disk, privateDisk{}) }

func (s localStorage) Put(_ context.Context, path string, from io.Reader) error {
	return writeFile(s.writesTo(), path, path+".tmp", from)
}

func (s localStorage) Create(_ context.Context, path string, _ int64, contents func() io.Reader) error {
	temp := path + ".tmp-" + rand.Text()
	err := writeFile(noReplace{s.writesTo()}, path, temp, contents())
	if failure, ok := errors.AsType[*fs.PathError](err); ok && failure.Path == temp { // so that a repeated failure has the same text
		return &fs.PathError{Op: failure.Op, Path: path, Err: failure.Err}
	}
	return err
}

func writeFile(on disk.FS, path, temp string, from io.Reader) error {
	if err := makeDir(on, filepath.Dir(path)); err != nil {
		return err
	}
	return atomicfile.Write(atomicfile.Target{FS: on, Path: path, Temp: temp}, on.Create, func(f disk.File) error {
		_, err := io.Copy(f, from)
		return err
	})
}

// makeDir creates a directory and its missing parents, and syncs the name of each.
func makeDir(on disk.FS, dir string) error {
	parent := filepath.Dir(dir)
	if _, err := on.Size(dir); err == nil || parent == dir {
		return nil
	}
	if err := makeDir(on, parent); err != nil {
		return err
	}
	err := on.Mkdir(dir)
	_ = on.SyncDir(parent) // the parent may be unreadable
	return err
}

// Open refuses pipes and devices, which could block and cannot be read twice.
func (localStorage) Open(_ context.Context, path string) (io.ReadCloser, int64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, 0, err
	}
	if !info.Mode().IsRegular() {
		return nil, 0, &fs.PathError{Op: "open", Path: path, Err: errors.New("not a regular file")}
	}
	f, err := os.Open(path)
	return f, info.Size(), err
}

func (localStorage) List(_ context.Context, dir string) (names []string, _ error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		name := e.Name()
		if e.IsDir() {
			name += "/"
		}
		names = append(names, name)
	}
	return names, err
}

func (localStorage) Delete(_ context.Context, path string) error { return os.RemoveAll(path) }
