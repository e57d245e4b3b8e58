package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/disk"
)

// While a server writes an AOF, an owner file beside the manifest names that server by its dbfilename. It is empty, so a full disk
// cannot lose it, and a copy of the AOF's directory includes it.

const ownerSuffix = ".owner"

func ownerPath(v Settings, dbFilename string) string {
	return filepath.Join(v.path(v.AppendDirname), v.AppendFilename+"@"+dbFilename+ownerSuffix)
}

// owners returns the dbfilenames in the owner files. There are several after CONFIG SET dbfilename.
func (f fileSystem) owners(v Settings) (names []string) {
	entries, _ := f.ReadDir(v.path(v.AppendDirname)) // the directory may be missing
	for _, e := range entries {
		if rest, ok := strings.CutPrefix(e.Name(), v.AppendFilename+"@"); ok && strings.HasSuffix(rest, ownerSuffix) {
			names = append(names, strings.TrimSuffix(rest, ownerSuffix))
		}
	}
	return names
}

// WroteAOF reports whether this server was writing an AOF when it last ran. A nil base selects disk.OS.
func WroteAOF(base disk.FS, v Settings) bool {
	return slices.Contains(newFileSystem(base).owners(v), v.DBFilename) && !aof.Locked(v.Dir, v.AppendDirname, v.AppendFilename)
}

// CheckOwner returns ErrNoDefaultAOF if the AOF is only a default, and a server with another dbfilename owns it.
func CheckOwner(base disk.FS, v Settings) error {
	if owners := newFileSystem(base).owners(v); v.DefaultAOF && len(owners) > 0 && !slices.Contains(owners, v.DBFilename) {
		return foreignAOF(v.path(v.AppendDirname))
	}
	return nil
}

func foreignAOF(path string) error {
	return noDefaultAOF(fmt.Errorf("%s holds the AOF of another server or an earlier run. If it has this server's data, start once with "+
		"appendonly yes. Otherwise move it away, or give each server its own dir", path))
}

// OwnAOF records that this server writes the AOF.
func (d *Dir) OwnAOF() {
	v := d.settings()
	path := ownerPath(v, v.DBFilename)
	if !d.fs.missing(path) {
		return
	}
	if err := d.fs.createDurably(path); err != nil {
		d.log.Warn("Cannot create {file}, so the next start may need appendonly yes to load the AOF: {error}",
			zap.String("file", path), zap.Error(err))
	}
}

// DisownAOF records that this server has turned its AOF off. The files of another server's AOF stay.
func (d *Dir) DisownAOF() {
	v := d.settings()
	if owners := d.fs.owners(v); slices.Contains(owners, v.DBFilename) {
		d.removeOwners(v, owners)
	}
}

// removeFormerOwners leaves only this server's owner file.
func (d *Dir) removeFormerOwners(v Settings) {
	d.removeOwners(v, slices.DeleteFunc(d.fs.owners(v), func(name string) bool { return name == v.DBFilename }))
}

func (d *Dir) removeOwners(v Settings, names []string) {
	for _, name := range names {
		_ = d.fs.removeDurably(ownerPath(v, name)) // a read-only directory keeps it, and also keeps its data files
	}
}

// ErrNoDefaultAOF wraps the reason why a server cannot have an AOF that is only a default. The server must run without one.
var ErrNoDefaultAOF = errors.New("this server has no AOF")

func noDefaultAOF(reason error) error { return fmt.Errorf("%w: %w", ErrNoDefaultAOF, reason) }
