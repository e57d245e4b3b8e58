package disktest

import (
	"errors"
	"io/fs"
	"path/filepath"
	"testing/fstest"

	"github.com/sextantdb/sextant/store/disk"
)

// ReadDir lists the files in dir.
func (m *Disk) ReadDir(dir string) ([]fs.DirEntry, error) {
	list := fstest.MapFS{}
	for _, path := range m.Names() {
		if filepath.Dir(path) == filepath.Clean(dir) {
			list[filepath.Base(path)] = new(fstest.MapFile)
		}
	}
	return list.ReadDir(".")
}

// The model has no permissions, times, links or directory tree, so it refuses the operations that need them.

func (*Disk) CreateNew(string) (disk.RandomFile, error)    { return nil, errors.ErrUnsupported }
func (*Disk) CreatePrivate(_, _ string) (disk.File, error) { return nil, errors.ErrUnsupported }
func (*Disk) Stat(string) (disk.Info, error)               { return disk.Info{}, errors.ErrUnsupported }
func (*Disk) Link(_, _ string) error                       { return errors.ErrUnsupported }
func (*Disk) RemoveAll(string) error                       { return errors.ErrUnsupported }
