package atomicfile

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/sextantdb/sextant/store/disk"
)

// Target describes the file to write.
type Target struct {
	FS   disk.FS
	Path string
	Temp string // in the directory of Path
	// Unsynced skips both syncs, for a cache whose reader detects damage.
	Unsynced bool
}

// Write creates t.Temp with create, passes it to fill, and renames it to t.Path. A symbolic link at t.Path is replaced, not
// followed. After an error, t.Path is unchanged unless only the sync of the directory has failed.
func Write[F disk.File](t Target, create func(path string) (F, error), fill func(F) error) error {
	file, err := create(t.Temp)
	if err != nil {
		return err // an existing file may belong to another writer
	}
	if err = fill(file); err == nil && !t.Unsynced {
		err = file.Sync()
	}
	if err = cmp.Or(err, file.Close()); err == nil {
		err = t.FS.Rename(t.Temp, t.Path)
	}
	if err != nil {
		_ = t.FS.Remove(t.Temp) // the first error is the one to report
		return err
	}
	if t.Unsynced {
		return nil
	}
	return t.FS.SyncDir(filepath.Dir(t.Path))
}

// CreatePrivate creates a file that only its owner may use. It fails if the name exists, even as a symbolic link.
func CreatePrivate(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|os.O_EXCL, 0o600)
}
