// Package archive reads and writes cluster backups in a Storage: one RDB file per shard and a manifest. A continuous
// archive, or Log, adds the writes between such backups. The package knows nothing of connections.
package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/store/slot"
)

const (
	manifestName = "manifest.json"
	// nodesName is the index that redis-cli and valkey-cli write.
	nodesName     = "nodes.json"
	maxIndexBytes = 16 << 20

	plainFormat = 1
	// encodedFormat has compressed or encrypted files, which releases up to 0.3.0 cannot read.
	encodedFormat = 2
)

// Manifest describes a backup. docs/internals/formats.md specifies the format.
type Manifest struct {
	Format int       `json:"format"` // 0 for a backup by another tool, which has only File and Slots
	Time   time.Time `json:"time"`
	Shards []Shard   `json:"shards"`
	// Unassigned are the slots that had no owner. It is nil in the backups of release 0.2.0 and of other tools.
	Unassigned Ranges `json:"unassigned"`
	// Shared holds the shared users and settings, if there were any.
	Shared File `json:"shared,omitzero"`
	// Cluster is the ID of the source. It is empty for Redis and Valkey, and in the backups of releases up to 0.3.0.
	Cluster string `json:"cluster,omitempty"`
	// Log is set for the base of a continuous archive.
	Log Anchor `json:"log,omitzero"`
}

// File describes a file as it is stored.
type File struct {
	Name   string `json:"file"`
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"`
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

// Open reads the index of a backup: a directory with a manifest, a directory written by redis-cli --cluster backup, or
// one RDB file.
func Open(ctx context.Context, at Location) (*Archive, error) {
	names, err := at.list(ctx)
	a := &Archive{at: at, names: names}
	switch {
	case len(names) == 0:
		dir, file := filepath.Split(at.Path)
		a.at.Path, a.single, a.Shards = dir, true, []Shard{{File: file, Slots: allSlots}}
		fileErr := a.measure(ctx)
		if fileErr == nil {
			return a, nil
		}
		if err == nil || errors.Is(err, syscall.ENOTDIR) {
			err = fmt.Errorf("%s is not a backup, or the backup did not finish: %w", at.Path, fileErr)
		}
	case err != nil:
	case slices.Contains(names, manifestName):
		a.Manifest, err = readManifest(ctx, at)
	case slices.Contains(names, nodesName):
		a.Shards, err = readNodes(ctx, at, names)
	default:
		if dated := datedBackups(names); len(dated) > 0 {
			return nil, fmt.Errorf("%s holds dated backups; name one of them. The newest are %s", at.Path, strings.Join(dated[:min(10, len(dated))], ", "))
		}
		err = fmt.Errorf("%s has neither %s nor %s: it is not a backup, or the backup did not finish", at.Path, manifestName, nodesName)
	}
	switch {
	case err != nil:
		return nil, err
	case a.Format == encodedFormat && at.Codec == nil:
		return nil, errors.New("it is compressed or encrypted, and no codec is set")
	case a.Format == 0:
		err = a.measure(ctx)
	}
	return a, cmp.Or(err, a.validate())
}

func readManifest(ctx context.Context, at Location) (m Manifest, err error) {
	if err = readJSON(ctx, at, manifestName, &m); err == nil && m.Format != plainFormat && m.Format != encodedFormat {
		err = fmt.Errorf("%s has format %d; this version reads formats %d and %d", manifestName, m.Format, plainFormat, encodedFormat)
	}
	return m, err
}

// measure finds the file sizes of a backup without a manifest.
func (a *Archive) measure(ctx context.Context) error {
	for i, s := range a.Shards {
		f, size, err := a.at.storage().Open(ctx, a.at.join(s.File))
		if err != nil {
			return err
		}
		a.Shards[i].Bytes = size
		_ = f.Close()
	}
	return nil
}

func readNodes(ctx context.Context, at Location, files []string) (shards []Shard, err error) {
	var nodes []struct {
		Name, Replicate string
		Slots           Ranges
	}
	if err := readJSON(ctx, at, nodesName, &nodes); err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if n.Replicate != "" {
			continue
		}
		found := slices.DeleteFunc(slices.Clone(files), func(name string) bool { return !strings.HasSuffix(name, "-"+n.Name+".rdb") })
		if len(found) != 1 {
			return nil, fmt.Errorf("expected one RDB file of primary %q, found %d", n.Name, len(found))
		}
		// These files are from different moments, so any slot may have moved in between.
		shards = append(shards, Shard{File: found[0], Slots: n.Slots, Importing: allSlots})
	}
	return shards, nil
}

func readJSON[T any](ctx context.Context, at Location, name string, into *T) error {
	path := at.join(name)
	f, _, err := at.storage().Open(ctx, path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if err := json.NewDecoder(io.LimitReader(f, maxIndexBytes)).Decode(into); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

func (m *Manifest) validate() error {
	if len(m.Shards) == 0 || len(m.Shards) > slot.Count {
		return fmt.Errorf("the backup lists %d shards", len(m.Shards))
	}
	if !m.Unassigned.valid() {
		return errors.New("the unassigned slots have invalid slot ranges")
	}
	if name := m.Shared.Name; name != "" && !filepath.IsLocal(name) {
		return fmt.Errorf("file %q is outside the backup directory", name)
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
