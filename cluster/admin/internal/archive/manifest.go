// Package archive reads and writes cluster backups on disk: one RDB file per shard and a manifest. It knows nothing of connections.
package archive

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/store/slot"
)

const (
	manifestName = "manifest.json"
	// nodesName is the index that redis-cli and valkey-cli write.
	nodesName     = "nodes.json"
	formatVersion = 1
	maxIndexBytes = 16 << 20
)

// Manifest describes a backup. docs/formats.md specifies the format.
type Manifest struct {
	Format int       `json:"format"` // 0 for a backup by another tool, which has only File and Slots
	Time   time.Time `json:"time"`
	Shards []Shard   `json:"shards"`
	// Unassigned are the slots that had no owner. It is nil in the backups of release 0.2.0 and of other tools.
	Unassigned Ranges `json:"unassigned"`
}

// Shard describes one RDB file.
type Shard struct {
	File      string `json:"file"`
	Node      string `json:"node"`
	Addr      string `json:"addr"`
	Replica   string `json:"replica,omitempty"` // the address that the file came from, if not Addr
	Slots     Ranges `json:"slots"`
	Importing Ranges `json:"importing,omitempty"`
	Keys      int64  `json:"keys"` // in Slots
	Bytes     int64  `json:"bytes"`
	SHA256    string `json:"sha256"`
}

// Ranges are pairs of a first and a last slot.
type Ranges [][2]slot.Slot

// RangesOf returns the ranges of set.
func RangesOf(set *slot.Set) Ranges {
	ranges := Ranges{}
	for _, r := range set.Ranges() {
		ranges = append(ranges, [2]slot.Slot{r.First, r.Last})
	}
	return ranges
}

func (rs Ranges) set() (set slot.Set) {
	for _, r := range rs {
		set.AddRange(slot.Range{First: r[0], Last: r[1]})
	}
	return set
}

func (rs Ranges) valid() bool {
	var next slot.Slot
	for _, r := range rs {
		if r[0] < next || r[1] < r[0] || r[1] >= slot.Count {
			return false
		}
		next = r[1] + 1
	}
	return true
}

var allSlots = Ranges{{0, slot.Count - 1}}

// Open reads the index of the backup at path: a directory with a manifest, a directory written by redis-cli --cluster backup, or
// one RDB file.
func Open(path string) (*Archive, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return &Archive{dir: filepath.Dir(path), single: true, Manifest: Manifest{Shards: []Shard{{File: filepath.Base(path), Slots: allSlots}}}}, nil
	}
	a := &Archive{dir: path}
	switch err = readJSON(filepath.Join(path, manifestName), &a.Manifest); {
	case errors.Is(err, fs.ErrNotExist):
		a.Shards, err = readNodes(path)
	case err == nil && a.Format != formatVersion:
		err = fmt.Errorf("%s has format %d; this version reads format %d", manifestName, a.Format, formatVersion)
	}
	if err != nil {
		return nil, err
	}
	return a, a.validate()
}

func readNodes(dir string) (shards []Shard, err error) {
	var nodes []struct {
		Name, Replicate string
		Slots           Ranges
	}
	if err := readJSON(filepath.Join(dir, nodesName), &nodes); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s has neither %s nor %s: it is not a backup, or the backup did not finish", dir, manifestName, nodesName)
	} else if err != nil {
		return nil, err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if n.Replicate != "" {
			continue
		}
		found := slices.DeleteFunc(slices.Clone(files), func(f fs.DirEntry) bool { return !strings.HasSuffix(f.Name(), "-"+n.Name+".rdb") })
		if len(found) != 1 {
			return nil, fmt.Errorf("expected one RDB file of primary %q, found %d", n.Name, len(found))
		}
		// These files are from different moments, so any slot may have moved in between.
		shards = append(shards, Shard{File: found[0].Name(), Slots: n.Slots, Importing: allSlots})
	}
	return shards, nil
}

func readJSON[T any](path string, into *T) error {
	f, err := openRegular(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if err := json.NewDecoder(io.LimitReader(f, maxIndexBytes)).Decode(into); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// openRegular refuses pipes and devices, which could block and cannot be read twice.
func openRegular(path string) (*os.File, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%q is not a regular file", path)
	}
	return os.Open(path)
}

func (m *Manifest) validate() error {
	if len(m.Shards) == 0 || len(m.Shards) > slot.Count {
		return fmt.Errorf("the backup lists %d shards", len(m.Shards))
	}
	if !m.Unassigned.valid() {
		return errors.New("the unassigned slots have invalid slot ranges")
	}
	var owned slot.Set
	for _, s := range m.Shards {
		if !filepath.IsLocal(s.File) {
			return fmt.Errorf("file %q is outside the backup directory", s.File)
		}
		if !s.Slots.valid() || !s.Importing.valid() {
			return fmt.Errorf("%q has invalid slot ranges", s.File)
		}
		slots := s.Slots.set()
		if owned.Intersects(&slots) {
			return fmt.Errorf("the slots of %q overlap those of another shard", s.File)
		}
		owned.Union(&slots)
	}
	return nil
}

// Uncovered returns the slots that no shard of the backup owned.
func (m *Manifest) Uncovered() slot.Set {
	left := allSlots.set()
	for _, s := range m.Shards {
		left.Subtract(new(s.Slots.set()))
	}
	return left
}
