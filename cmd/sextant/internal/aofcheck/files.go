// Package aofcheck finds and repairs damage in the append-only file of a stopped server. It reads records, and executes none.
package aofcheck

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/disk"
)

const manifestSuffix = ".manifest"

// AOF is the files that a server would load, in order. It is immutable.
type AOF struct {
	Dir      string   // absolute
	Manifest string   // the file's name, or "" for an AOF in a single file
	Files    []string // names
}

// Open accepts the directory of an AOF, its manifest, or one of its files. A file that a manifest names stands for the whole AOF,
// because truncating it alone would leave a gap before the later files.
func Open(path string) (*AOF, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	dir, name := filepath.Dir(path), filepath.Base(path)
	switch {
	case info.IsDir():
		dir = path
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", path)
	case strings.HasSuffix(name, manifestSuffix):
		return openManifest(dir, name)
	}
	manifests, err := manifestsIn(dir)
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		if len(manifests) != 1 {
			return nil, fmt.Errorf("%s has %d manifests; name the manifest or the file to check", dir, len(manifests))
		}
		return openManifest(dir, manifests[0])
	}
	for _, manifest := range manifests {
		if a, err := openManifest(dir, manifest); err != nil || slices.Contains(a.Files, name) {
			return a, err
		}
	}
	return &AOF{Dir: dir, Files: []string{name}}, nil
}

func manifestsIn(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), manifestSuffix) && !strings.HasPrefix(e.Name(), "temp-") {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func openManifest(dir, name string) (*AOF, error) {
	d, err := aof.OpenDir(disk.OS{}, filepath.Dir(dir), filepath.Base(dir), strings.TrimSuffix(name, manifestSuffix))
	if err != nil {
		return nil, err
	}
	if err := d.Manifest().CheckHistory(); err != nil {
		return nil, fmt.Errorf("%s: %w", d.ManifestPath(), err)
	}
	a := &AOF{Dir: dir, Manifest: name}
	for _, f := range d.Manifest().Files() {
		a.Files = append(a.Files, f.Name)
	}
	if len(a.Files) == 0 {
		return nil, errors.New(d.ManifestPath() + " names no file")
	}
	return a, nil
}

// Lock fails while a server uses the AOF, and keeps one from starting until unlock is called. If it cannot take the lock for
// another reason, it calls warn and succeeds.
func (a *AOF) Lock(warn func(error)) (unlock func(), err error) {
	if a.Manifest == "" { // a server moves such a file into a directory before it writes
		return func() {}, nil
	}
	lock := new(aof.Lock)
	if lock.AcquireOrWarn(filepath.Dir(a.Dir), filepath.Base(a.Dir), strings.TrimSuffix(a.Manifest, manifestSuffix), warn) != nil {
		return nil, fmt.Errorf("a running server uses %s", a.Dir)
	}
	return lock.Release, nil
}

// CheckNoWriter fails if a process has one of the files open for writing. It finds servers that take no lock, such as Redis.
func (a *AOF) CheckNoWriter() error {
	for _, name := range a.Files {
		if hasWriter(a.path(name)) {
			return fmt.Errorf("a running process has %s open for writing", a.path(name))
		}
	}
	return nil
}

func (a *AOF) path(name string) string { return filepath.Join(a.Dir, name) }
