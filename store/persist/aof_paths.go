package persist

import (
	"path/filepath"
	"strings"
)

// Paths lists the files that a load would read, in order.
func (a *AOF) Paths() []string {
	if a.Bad() != nil {
		return nil
	}
	a.dirMu.Lock()
	defer a.dirMu.Unlock()
	return a.dir.Paths()
}

// Supersede makes the AOF count as missing, so that Open writes a new base. The files stay until then. REQUIRES: Bad returns nil.
func (a *AOF) Supersede() {
	a.dirMu.Lock()
	defer a.dirMu.Unlock()
	a.dir.Supersede()
}

// WithFiles calls f with the manifest and all data files, while no rewrite can rename or delete them. It lists
// the directory, so it also works if the manifest is damaged.
func (a *AOF) WithFiles(f func(paths []string) error) error {
	a.dirMu.Lock()
	defer a.dirMu.Unlock()
	st := a.o.Settings()
	dir, named := filepath.Join(st.Dir, st.DirName), map[string]bool{}
	if a.dir != nil {
		dir = a.dir.Path("")
		for _, file := range a.dir.Manifest().Files() {
			named[file.Name] = true
		}
	}
	entries, err := a.o.FS.ReadDir(dir)
	if err != nil {
		return err
	}
	var paths []string
	for _, e := range entries {
		if named[e.Name()] || ownsFile(st.Filename, e.Name()) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return f(paths)
}

// ownsFile reports whether name is one that an AOF with that appendfilename uses. Servers may share a directory.
func ownsFile(prefix, name string) bool {
	rest, ok := strings.CutPrefix(name, prefix+".")
	switch strings.TrimLeft(rest, "0123456789") {
	case "manifest", ".base.rdb", ".base.aof", ".incr.aof":
		return ok
	}
	return false
}

// DiscardBadManifest deletes the files of an AOF whose manifest cannot be read, so that Enable can start a new
// one. It does nothing if Bad returns nil.
func (a *AOF) DiscardBadManifest() error {
	if a.Bad() == nil {
		return nil
	}
	return a.WithFiles(func(paths []string) (err error) {
		for _, path := range paths {
			if err := a.o.FS.Remove(path); err != nil {
				return err
			}
		}
		if a.dir, err = a.openDir(); err == nil {
			a.bad.Store(nil)
		}
		return err
	})
}
