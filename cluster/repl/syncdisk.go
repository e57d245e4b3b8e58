package repl

import (
	"io"
	"os"

	"github.com/sextantdb/sextant/store/disk"
)

// syncDisk is the file system that holds the files of full syncs. It adds the operations that the released disk.FS lacks.
type syncDisk interface {
	disk.FS
	// createNew creates a file for writing and reading. It fails if the name exists, even as a symbolic link.
	createNew(path string) (syncFile, error)
	link(from, to string) error
	stat(path string) (os.FileInfo, error)
}

// syncFile is an open file of a syncDisk. It stays usable after its name is removed.
type syncFile interface {
	disk.File
	io.ReaderAt
	io.WriterAt
	Stat() (os.FileInfo, error)
}

// osDisk is the real syncDisk.
type osDisk struct{ disk.OS }

func (osDisk) link(from, to string) error            { return os.Link(from, to) }
func (osDisk) stat(path string) (os.FileInfo, error) { return os.Stat(path) }

func (osDisk) createNew(path string) (syncFile, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return nil, err
	}
	return f, nil
}
