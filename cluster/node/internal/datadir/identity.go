package datadir

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/sextantdb/sextant/store/aof"
)

// identity describes data files in load order. The resume point stores it whole. The shutdown record stores its stamp and its
// fingerprint. All three encodings are released formats.
type identity []fileIdentity

type fileIdentity struct {
	Name     string `json:"name"`
	Size     int64  `json:"size"` // -1 if the file cannot be examined
	Modified int64  `json:"mtime_ns"`

	path string
}

// identify describes the files that a restart would load. The identity lists them all, even after an error.
func (d *Dir) identify(v Settings) (id identity, isAOF bool, err error) {
	var paths []string
	if v.AppendOnly {
		paths = d.aof.Paths()
	}
	isAOF = len(paths) > 0
	if !isAOF { // an RDB file is also loaded in place of a missing AOF
		paths = []string{v.rdbPath()}
	}
	id, err = d.describe(paths...)
	return id, isAOF, err
}

// describe lists all paths, even after an error.
func (d *Dir) describe(paths ...string) (id identity, err error) {
	for _, path := range paths {
		info, statErr := d.fs.Stat(path)
		if statErr != nil {
			info.Size, err = -1, cmp.Or(err, statErr)
		}
		id = append(id, fileIdentity{filepath.Base(path), info.Size, info.Modified, path})
	}
	return id, err
}

// sizes is the stamp of an AOF.
func (id identity) sizes() (stamp string) {
	for _, f := range id {
		stamp += fmt.Sprintf("%s %d\n", f.Name, f.Size)
	}
	return stamp
}

// rdbStamp is the stamp of an RDB file.
func (id identity) rdbStamp() string { return fmt.Sprintf("%d %d\n", id[0].Size, id[0].Modified) }

func (id identity) equal(other identity) bool {
	return slices.EqualFunc(id, other, func(a, b fileIdentity) bool {
		return a.Name == b.Name && a.Size == b.Size && a.Modified == b.Modified
	})
}

// stamp returns shard.Files.Stamp.
func (d *Dir) stamp(v Settings) (stamp string, _ error) {
	switch id, isAOF, err := d.identify(v); {
	case isAOF:
		stamp = id.sizes()
	case v.AppendOnly && d.aof.Present(): // it has no usable manifest
	case err != nil:
		return "", err
	default:
		stamp = id.rdbStamp()
	}
	return stamp, nil
}

// fingerprint returns shard.Files.Fingerprint: a hash of each file's size and of the bytes at both ends.
func (d *Dir) fingerprint(v Settings) (string, error) {
	const sampleBytes = 64 << 10
	id, _, err := d.identify(v)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	h := sha256.New()
	for _, f := range id {
		fmt.Fprintln(h, f.Size)
		size := min(f.Size, sampleBytes)
		for _, from := range []int64{0, f.Size - size} {
			sample, err := aof.Source{FS: d.fs, Path: f.path, Size: f.Size}.Read(from, size)
			if err != nil {
				return "", err
			}
			h.Write(sample)
		}
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}
