package repl

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/sextantdb/sextant/store/disk"
)

// rdbFile is an RDB on its way through a file: received from our primary, or made for replicas. Where
// Options.RDBPath says so it becomes the node's own RDB file once it is whole; else it never has a name, and is gone
// with the last who has it open.
type rdbFile struct {
	disk.RandomFile
	disk disk.FS
	out  io.Writer // RandomFile, synced in steps if it is to stay
	temp string    // its name while it has only this one; "" when it has none, or its final one
}

// freeTempName returns the temporary name for a purpose, and removes any file that an earlier process with our ID left there.
func freeTempName(d disk.FS, o *Options, purpose string) string {
	name := filepath.Join(o.TempDir, fmt.Sprintf("temp-%s-%d.rdb", purpose, os.Getpid()))
	_ = d.Remove(name)
	return name
}

// createRDB opens an empty one for writing and reading. There may be one of each purpose at a time.
func createRDB(d disk.FS, o *Options, purpose string, keep bool) (*rdbFile, error) {
	name := freeTempName(d, o, purpose)
	f, err := d.CreateNew(name)
	if err != nil {
		return nil, err
	}
	out := &rdbFile{RandomFile: f, disk: d, out: disk.Paced(f, keep && o.IncrementalSync), temp: name}
	if !keep {
		if err := out.unname(); err != nil {
			_ = f.Close()
			return nil, err
		}
	}
	return out, nil
}

// Write appends p, as rdb-save-incremental-fsync says.
func (f *rdbFile) Write(p []byte) (int, error) { return f.out.Write(p) }

// unname removes the temporary name, if there is one.
func (f *rdbFile) unname() error {
	if f.temp == "" {
		return nil
	}
	name := f.temp
	f.temp = ""
	return f.disk.Remove(name)
}

// rename gives it its final name. What it holds must be on disk by then.
func (f *rdbFile) rename(path string) error {
	if err := f.disk.Rename(f.temp, path); err != nil {
		return err
	}
	f.temp = ""
	return nil
}

// syncName makes the name durable.
func syncName(d disk.FS, path string) error { return d.SyncDir(filepath.Dir(path)) }
