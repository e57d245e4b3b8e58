package aofcheck

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/store/disk"
)

// editedPrefix replaces the start of a key line. Readers skip the unknown annotation, and then ignore the checksums.
const editedPrefix = "#EDITED"

// Copy saves the AOF in a new directory beside it, and returns that directory. It leaves nothing behind if it fails.
func (a *AOF) Copy() (dir string, err error) {
	original, names := a.path(a.Files[0]), a.Files
	if a.Manifest != "" {
		original, names = a.Dir, append(slices.Clone(names), a.Manifest)
	}
	if dir, err = os.MkdirTemp(filepath.Dir(original), filepath.Base(original)+".before-fix-"); err != nil {
		return "", err
	}
	for _, name := range names {
		if err == nil {
			err = copyFile(a.path(name), filepath.Join(dir, name))
		}
	}
	if err == nil {
		err = errors.Join(disk.OS{}.SyncDir(dir), disk.OS{}.SyncDir(filepath.Dir(dir)))
	}
	if err != nil {
		return "", errors.Join(err, os.RemoveAll(dir))
	}
	return dir, nil
}

func copyFile(from, to string) error {
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(dst, src)
	return errors.Join(err, dst.Sync(), dst.Close())
}

// Repair drops everything from the first damage on, and switches off the checksums that Check has skipped. The damaged file is
// truncated after the later ones, so that an interrupted repair leaves no gap.
func (a *AOF) Repair(report Report) error {
	if len(report.Damaged()) > 0 && a.Manifest != "" {
		if err := removeShutdownRecords(filepath.Dir(a.Dir)); err != nil {
			return err
		}
	}
	for _, f := range report {
		if err := dropChecksums(a.path(f.Name), f.keyLines); err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	for i, f := range slices.Backward(report.Damaged()) {
		if i > 0 {
			f.Keep = 0
		}
		if err := (disk.OS{}).Truncate(a.path(f.Name), f.Keep); err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	return nil
}

// removeShutdownRecords makes the next start of a cluster node count as one after a crash, so that its shard elects the best copy.
// With its record, a primary would take the shorter files for a deliberate restore, and its replicas would discard their data.
func removeShutdownRecords(dataDir string) error {
	entries, err := os.ReadDir(dataDir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".shutdown") && e.Type().IsRegular() {
			err = errors.Join(err, os.Remove(filepath.Join(dataDir, e.Name())))
		}
	}
	return errors.Join(err, disk.OS{}.SyncDir(dataDir))
}

func dropChecksums(path string, keyLines []int64) error {
	if len(keyLines) == 0 {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	for _, offset := range keyLines {
		if err == nil {
			_, err = file.WriteAt([]byte(editedPrefix), offset)
		}
	}
	return errors.Join(err, file.Sync(), file.Close())
}
