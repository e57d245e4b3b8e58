package archive

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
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

func (l Location) checkFiles(ctx context.Context, limit int) error {
	names, err := l.list(ctx)
	if len(names) > limit {
		return fmt.Errorf("%s is not empty", l.Path)
	}
	return err
}

type localStorage struct{}

func (localStorage) Put(_ context.Context, path string, from io.Reader) error {
	return writeFile(path, path+".tmp", from, os.Rename)
}

func (localStorage) Create(_ context.Context, path string, _ int64, contents func() io.Reader) error {
	return writeFile(path, path+".tmp-"+rand.Text(), contents(), func(temporary, path string) error {
		if err := os.Link(temporary, path); err != nil {
			return &fs.PathError{Op: "link", Path: path, Err: errors.Unwrap(err)}
		}
		return os.Remove(temporary)
	})
}

// writeFile writes a temporary file, and has publish give it its name.
func writeFile(path, temporary string, from io.Reader, publish func(temporary, path string) error) error {
	if err := makeDir(filepath.Dir(path)); err != nil {
		return err
	}
	f, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if _, err = io.Copy(f, from); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = publish(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name())
		return err
	}
	return syncDir(filepath.Dir(path))
}

func makeDir(path string) error {
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	err := os.MkdirAll(path, 0o700)
	_ = syncDir(filepath.Dir(path)) // the parent may be unreadable
	return err
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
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
