package disk

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// Watch records the file system calls that have not returned, so that a hung disk can be noticed without waiting for it. The zero
// value is ready to use, and the nil Watch records nothing. It is safe for concurrent use.
type Watch struct {
	mu     sync.Mutex
	calls  []call    // guarded by mu; oldest first
	nextID uint64    // guarded by mu
	synced time.Time // guarded by mu; see LastSync
}

type call struct {
	id    uint64
	dir   string // not the file, which may have been renamed
	began time.Time
}

// Oldest returns the directory and the age of the oldest unfinished call, or zero values if there is none.
func (w *Watch) Oldest() (dir string, age time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.calls) == 0 {
		return "", 0
	}
	return w.calls[0].dir, time.Since(w.calls[0].began)
}

// LastSync returns when a file of FS was last synced, or the zero time.
func (w *Watch) LastSync() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.synced
}

// Do records work in dir as one call.
func (w *Watch) Do(dir string, work func() error) error {
	if w != nil {
		defer w.end(w.begin(dir))
	}
	return work()
}

func (w *Watch) begin(dir string) (id uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nextID++
	w.calls = append(w.calls, call{w.nextID, dir, time.Now()})
	return w.nextID
}

func (w *Watch) end(id uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls = slices.DeleteFunc(w.calls, func(c call) bool { return c.id == id })
}

// FS returns a file system that records the calls on base and on its files. A nil base selects OS.
func (w *Watch) FS(base FS) FS {
	if base == nil {
		base = OS{}
	}
	return watchedFS{base, w}
}

// watchedFS does not record Stat, Link, RemoveAll, CreateNew and CreatePrivate, nor calls on the files of the last two.
// One RemoveAll can take so long that it would look like a hung disk.
type watchedFS struct {
	FS
	w *Watch
}

func (f watchedFS) Create(path string) (File, error) {
	defer f.w.end(f.w.begin(filepath.Dir(path)))
	file, err := f.FS.Create(path)
	if err != nil {
		return nil, err
	}
	return f.w.file(filepath.Dir(path), file), nil
}

func (f watchedFS) Append(path string) (File, int64, error) {
	defer f.w.end(f.w.begin(filepath.Dir(path)))
	file, size, err := f.FS.Append(path)
	if err != nil {
		return nil, 0, err
	}
	return f.w.file(filepath.Dir(path), file), size, nil
}

func (f watchedFS) Open(path string) (io.ReadSeekCloser, int64, error) {
	defer f.w.end(f.w.begin(filepath.Dir(path)))
	reader, size, err := f.FS.Open(path)
	if err != nil {
		return nil, 0, err
	}
	return watchedReader{reader, filepath.Dir(path), f.w}, size, nil
}

func (f watchedFS) ReadDir(dir string) ([]os.DirEntry, error) {
	defer f.w.end(f.w.begin(dir))
	return f.FS.ReadDir(dir)
}

func (f watchedFS) Size(path string) (int64, error) {
	defer f.w.end(f.w.begin(filepath.Dir(path)))
	return f.FS.Size(path)
}

func (f watchedFS) Truncate(path string, size int64) error {
	defer f.w.end(f.w.begin(filepath.Dir(path)))
	return f.FS.Truncate(path, size)
}

func (f watchedFS) Rename(from, to string) error {
	defer f.w.end(f.w.begin(filepath.Dir(to)))
	return f.FS.Rename(from, to)
}

func (f watchedFS) Remove(path string) error {
	defer f.w.end(f.w.begin(filepath.Dir(path)))
	return f.FS.Remove(path)
}

func (f watchedFS) Mkdir(dir string) error {
	defer f.w.end(f.w.begin(dir))
	return f.FS.Mkdir(dir)
}

func (f watchedFS) SyncDir(dir string) error {
	defer f.w.end(f.w.begin(dir))
	return f.FS.SyncDir(dir)
}

// watchedReader omits io.WriterTo on purpose: one call would last for a whole copy, and look like a hung disk.
type watchedReader struct {
	io.ReadSeekCloser
	dir string
	w   *Watch
}

func (r watchedReader) Read(p []byte) (int, error) {
	defer r.w.end(r.w.begin(r.dir))
	return r.ReadSeekCloser.Read(p)
}

func (r watchedReader) Seek(offset int64, whence int) (int64, error) {
	defer r.w.end(r.w.begin(r.dir))
	return r.ReadSeekCloser.Seek(offset, whence)
}

// file wraps base. The result is a VectorWriter if base is one.
func (w *Watch) file(dir string, base File) File {
	f := watchedFile{base, dir, w}
	if vector, ok := base.(VectorWriter); ok {
		return watchedVectorFile{f, vector}
	}
	return f
}

type watchedFile struct {
	base File
	dir  string
	w    *Watch
}

func (f watchedFile) Write(p []byte) (int, error) {
	defer f.w.end(f.w.begin(f.dir))
	return f.base.Write(p)
}

func (f watchedFile) Sync() error {
	defer f.w.end(f.w.begin(f.dir))
	err := f.base.Sync()
	f.w.mu.Lock()
	defer f.w.mu.Unlock()
	f.w.synced = time.Now()
	return err
}

func (f watchedFile) Truncate(size int64) error {
	defer f.w.end(f.w.begin(f.dir))
	return f.base.Truncate(size)
}

func (f watchedFile) Close() error {
	defer f.w.end(f.w.begin(f.dir))
	return f.base.Close()
}

func (f watchedFile) uncached() File { return f.w.file(f.dir, Uncached(f.base)) }

type watchedVectorFile struct {
	watchedFile
	vector VectorWriter
}

func (f watchedVectorFile) WriteVector(parts [][]byte) (int, error) {
	defer f.w.end(f.w.begin(f.dir))
	return f.vector.WriteVector(parts)
}
