package datadir

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing/fstest"

	"github.com/sextantdb/sextant/store/disk"
)

// crashDisk is a file system in memory. Unlike disktest.Disk it has directories, hard links and times, and unsynced changes stay
// unsynced when the process dies.
type crashDisk struct {
	mu     sync.Mutex
	inodes []inode         // 0 means no file, and 1 is the root
	clock  int64           // counts changes
	before func(op string) // called under mu before each change; may be nil
}

// names maps directory entries to inodes.
type names map[string]int

// inode is a file or a directory. Its slices' elements are immutable, so that disks can share them.
type inode struct {
	data, synced []byte
	modified     int64
	versions     []names // a directory's states from the last sync to now; nil for a file
}

func (n *inode) entries() names {
	if n.versions == nil {
		return nil
	}
	return n.versions[len(n.versions)-1]
}

func newCrashDisk() *crashDisk { return &crashDisk{inodes: []inode{{}, {versions: []names{{}}}}} }

// killedLocked returns the disk that the next process finds.
func (c *crashDisk) killedLocked() *crashDisk {
	return &crashDisk{inodes: slices.Clone(c.inodes), clock: c.clock}
}

// powerCut returns the disk after a power failure. Each file and directory keeps the first keep(n) of its n unsynced changes.
func (c *crashDisk) powerCut(keep func(n int) int) *crashDisk {
	c.mu.Lock()
	defer c.mu.Unlock()
	after := c.killedLocked()
	for i := range after.inodes {
		n := &after.inodes[i]
		if n.versions != nil {
			n.versions = []names{n.versions[keep(len(n.versions)-1)]}
		} else if bytes.HasPrefix(n.data, n.synced) {
			n.synced = n.data[:len(n.synced)+keep(len(n.data)-len(n.synced))]
		}
		n.data = n.synced
	}
	return after
}

func (c *crashDisk) find(path string) int {
	path = filepath.Clean(path)
	if path == "/" {
		return 1
	}
	return c.inodes[c.find(filepath.Dir(path))].entries()[filepath.Base(path)]
}

// bind changes entries of the directory that holds path, atomically.
func (c *crashDisk) bind(path string, changes names) {
	dir := &c.inodes[c.find(filepath.Dir(path))]
	next := maps.Clone(dir.entries())
	maps.Copy(next, changes)
	maps.DeleteFunc(next, func(_ string, n int) bool { return n == 0 })
	dir.versions = append(slices.Clip(dir.versions), next)
}

// do calls f with the inode of path. op names a change, and is empty for a read.
func (c *crashDisk) do(op, path string, f func(n int)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.find(path)
	if n == 0 {
		return &fs.PathError{Op: op, Path: path, Err: syscall.ENOENT}
	}
	c.clock++
	if op != "" && c.before != nil {
		c.before(op + " " + path)
	}
	f(n)
	return nil
}

func (c *crashDisk) ensure(path string, empty inode) (n int, size int64, err error) {
	err = c.do("create "+filepath.Base(path)+" in", filepath.Dir(path), func(int) {
		n = c.find(path)
		if n == 0 {
			n, c.inodes = len(c.inodes), append(c.inodes, empty)
			c.bind(path, names{filepath.Base(path): n})
		}
		size = int64(len(c.inodes[n].data))
	})
	return n, size, err
}

func (c *crashDisk) Mkdir(dir string) error {
	_, _, err := c.ensure(dir, inode{versions: []names{{}}})
	return err
}

func (c *crashDisk) Append(path string) (disk.File, int64, error) {
	n, size, err := c.ensure(path, inode{})
	return crashFile{c, n}, size, err
}

func (c *crashDisk) Create(path string) (disk.File, error) {
	f, size, err := c.Append(path)
	if size > 0 {
		err = f.Truncate(0)
	}
	return f, err
}

func (c *crashDisk) CreatePrivate(path, _ string) (disk.File, error) { return c.Create(path) }

func (c *crashDisk) CreateNew(string) (disk.RandomFile, error) { return nil, errors.ErrUnsupported }

type crashReader struct{ io.ReadSeeker }

func (crashReader) Close() error { return nil }

func (c *crashDisk) Open(path string) (io.ReadSeekCloser, int64, error) {
	var data []byte
	err := c.do("", path, func(n int) { data = c.inodes[n].data })
	return crashReader{bytes.NewReader(data)}, int64(len(data)), err
}

func (c *crashDisk) Size(path string) (int64, error) {
	_, size, err := c.Open(path)
	return size, err
}

func (c *crashDisk) links(dir, file int) (count uint64) {
	if dir == file {
		return 1
	}
	for _, n := range c.inodes[dir].entries() {
		count += c.links(n, file)
	}
	return count
}

func (c *crashDisk) Stat(path string) (info disk.Info, err error) {
	err = c.do("", path, func(n int) {
		info = disk.Info{Size: int64(len(c.inodes[n].data)), Modified: c.inodes[n].modified, Inode: uint64(n), Links: c.links(1, n)}
	})
	return info, err
}

func (c *crashDisk) ReadDir(dir string) ([]fs.DirEntry, error) {
	list := fstest.MapFS{}
	if err := c.do("", dir, func(n int) {
		for name, child := range c.inodes[n].entries() {
			list[name] = new(fstest.MapFile)
			if c.inodes[child].versions != nil {
				list[name].Mode = fs.ModeDir
			}
		}
	}); err != nil {
		return nil, err
	}
	return list.ReadDir(".")
}

func (c *crashDisk) Truncate(path string, size int64) error {
	return c.do("truncate", path, func(n int) {
		f := &c.inodes[n]
		f.data, f.synced, f.modified = f.data[:size], f.data[:size], c.clock
	})
}

func (c *crashDisk) Rename(from, to string) error {
	if filepath.Dir(from) != filepath.Dir(to) { // each directory needs its own sync
		return c.do("move", from, func(n int) {
			c.bind(to, names{filepath.Base(to): n})
			c.bind(from, names{filepath.Base(from): 0})
		})
	}
	return c.do("rename", from, func(n int) { c.bind(to, names{filepath.Base(from): 0, filepath.Base(to): n}) })
}

func (c *crashDisk) Link(from, to string) error {
	return c.do("link", from, func(n int) { c.bind(to, names{filepath.Base(to): n}) })
}

func (c *crashDisk) Remove(path string) error {
	return c.do("remove", path, func(int) { c.bind(path, names{filepath.Base(path): 0}) })
}

func (c *crashDisk) RemoveAll(path string) error {
	entries, _ := c.ReadDir(path)
	for _, e := range entries {
		_ = c.RemoveAll(filepath.Join(path, e.Name()))
	}
	_ = c.Remove(path) // fails only if path is missing
	return nil
}

func (c *crashDisk) SyncDir(dir string) error {
	return c.do("sync", dir, func(n int) { c.inodes[n].versions = []names{c.inodes[n].entries()} })
}

type crashFile struct {
	disk  *crashDisk
	inode int
}

func (f crashFile) change(op string, edit func(*inode)) error {
	return f.disk.do(op+" a file in", "/", func(int) { edit(&f.disk.inodes[f.inode]) })
}

func (f crashFile) Write(p []byte) (int, error) {
	return len(p), f.change("write", func(n *inode) { n.data, n.modified = slices.Concat(n.data, p), f.disk.clock })
}

func (f crashFile) Truncate(size int64) error {
	return f.change("truncate", func(n *inode) { n.data, n.modified = n.data[:size], f.disk.clock })
}

func (f crashFile) Sync() error  { return f.change("sync", func(n *inode) { n.synced = n.data }) }
func (f crashFile) Close() error { return nil }
