package datadir

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/rdb"
)

// keptFiles is the one generation of data files that full syncs have replaced. It is a directory of hard
// links with the layout of a data directory.
type keptFiles struct {
	fs fileSystem // immutable
	mu sync.Mutex // serializes changes to the directory; taken after the AOF's directory lock
}

// A generation is built and deleted under another name, so that a crash leaves no partial one under keptDir.
const (
	partialSuffix  = ".new"
	previousSuffix = ".temp-previous" // whole for as long as keptDir is missing
)

func keptDir(v Settings) string { return v.rdbPath() + ".replaced" }

// recover completes or rolls back an interrupted change. REQUIRES: k.mu, or no concurrent use.
func (k *keptFiles) recover(dir string) error {
	if previous := dir + previousSuffix; !k.fs.missing(previous) {
		if k.fs.missing(dir) {
			if err := k.fs.Rename(previous, dir); err != nil {
				return err
			}
		}
		if err := k.discard(previous); err != nil {
			return err
		}
	}
	if k.fs.missing(dir + partialSuffix) {
		return nil
	}
	return k.discard(dir + partialSuffix)
}

// discard deletes a directory once the renames before it are durable.
func (k *keptFiles) discard(dir string) error {
	if err := k.fs.SyncDir(filepath.Dir(dir)); err != nil && !IsFull(err) {
		return err
	}
	return k.fs.RemoveAll(dir)
}

// replace makes paths the kept generation, in the subdirectory sub of dir. If it fails, the previous generation stays.
func (k *keptFiles) replace(dir, sub string, paths []string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.recover(dir); err != nil {
		return err
	}
	// An interrupted attempt may have kept these files and then deleted some of the originals.
	if k.holds(filepath.Join(dir, sub), paths) {
		return k.fs.SyncDir(filepath.Dir(dir))
	}
	defer func() { _ = k.recover(dir) }() // the next change or start tries again
	temp := dir + partialSuffix
	target := filepath.Join(temp, sub)
	if err := cmp.Or(k.fs.Mkdir(temp), k.fs.Mkdir(target)); err != nil {
		return err
	}
	for _, path := range paths {
		if err := k.fs.Link(path, filepath.Join(target, filepath.Base(path))); err != nil {
			return err
		}
	}
	if err := errors.Join(k.fs.SyncDir(target), k.fs.SyncDir(temp)); err != nil {
		return err
	}
	if err := k.fs.Rename(dir, dir+previousSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := k.fs.Rename(temp, dir); err != nil {
		return err
	}
	return k.fs.SyncDir(filepath.Dir(dir))
}

// holds reports whether dir has a hard link to each of paths.
func (k *keptFiles) holds(dir string, paths []string) bool {
	return !slices.ContainsFunc(paths, func(path string) bool {
		file, err := k.fs.Stat(path)
		link, linkErr := k.fs.Stat(filepath.Join(dir, filepath.Base(path)))
		return err != nil || linkErr != nil || file != link
	})
}

// release deletes the kept generation if that frees space, and reports whether it did.
func (k *keptFiles) release(dir string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.takesSpace(dir) {
		return false
	}
	if k.fs.Rename(dir, dir+partialSuffix) != nil { // a rename may need space too
		return k.fs.RemoveAll(dir) == nil
	}
	return k.discard(dir+partialSuffix) == nil
}

// takesSpace reports whether dir has a file that is no longer linked from the data directory.
func (k *keptFiles) takesSpace(dir string) bool {
	entries, _ := k.fs.ReadDir(dir)
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		path := filepath.Join(dir, e.Name())
		if e.IsDir() {
			return k.takesSpace(path)
		}
		info, err := k.fs.Stat(path)
		return err == nil && e.Type().IsRegular() && info.Links == 1
	})
}

// KeepDamaged keeps files that could not be loaded.
func (d *Dir) KeepDamaged() { d.Keep("are damaged") }

// KeepIfDiverged keeps the files if they may hold writes that the primary lacks. The arguments are those of repl.Storage.
func (d *Dir) KeepIfDiverged(current *rdb.Replication, primaryHas func(*rdb.Replication) bool) {
	if !d.HasData() {
		return
	}
	// The files lag behind memory, so either position is enough. Unreadable files have none.
	if saved := d.End(); !primaryHas(current) && !primaryHas(saved) {
		d.Keep("may hold writes that the new primary lacks")
	}
}

// Keep makes the files that a restart would load the kept generation. A failure is only logged.
func (d *Dir) Keep(reason string) {
	v := d.settings()
	dir := keptDir(v)
	var err error
	if d.LoadsAOF() {
		err = d.aof.WithFiles(func(paths []string) error { return d.kept.replace(dir, v.AppendDirname, paths) })
	} else {
		err = d.kept.replace(dir, "", []string{v.rdbPath()})
	}
	if err != nil {
		d.log.Warn("The data files {reason}, but cannot be kept before they are replaced: {error}", zap.String("reason", reason), zap.Error(err))
		return
	}
	d.log.Warn("The data files {reason}. They are kept in {dir}; delete that directory when you no longer need it.",
		zap.String("reason", reason), zap.String("dir", dir))
}

// ReleaseKeptIfFull gives the space of the kept generation to live data that could not be written for lack of it.
// Otherwise the node would refuse writes on a disk that is large enough for Redis.
func (d *Dir) ReleaseKeptIfFull(err error) {
	if dir := keptDir(d.settings()); IsFull(err) && d.kept.release(dir) {
		d.log.Warn("Deleted {dir} because the disk is full.", zap.String("dir", dir))
	}
}

// WriteError returns the error of an event that reports a failed write of a data file, or nil.
func WriteError(e persist.Event) error {
	switch e := e.(type) {
	case persist.OpenFailed:
		return e.Err
	case persist.WriteFailed:
		return e.Err
	case persist.RenameFailed:
		return e.Err
	case persist.AOFWriteFailed:
		return e.Err
	case persist.AOFSyncFailed:
		return e.Err
	case persist.AOFProblem:
		return e.Err
	}
	return nil
}
