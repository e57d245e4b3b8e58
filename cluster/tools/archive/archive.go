package archive

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"hash/maphash"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// Archive is a stored backup. Reading it takes memory for one value at a time.
type Archive struct {
	Manifest
	// Progress counts the bytes read or written. Any goroutine may read or reset it.
	Progress atomic.Int64
	// SkipModuleKeys leaves out the keys of module types, which otherwise make the backup unreadable.
	SkipModuleKeys bool

	at     Location
	names  []string // in the directory
	single bool     // one RDB file without an index
	// digests identifies each file that has matched the manifest, at far less cost than SHA-256. The reader of the files owns it.
	digests map[string]uint64
}

// Contents is what Verify found.
type Contents struct {
	Keys      int64        // in the files of the shards that owned them
	InTransit int64        // in the files of shards that were importing them
	Obsolete  int64        // left in a shard that had given their slot away; not restored
	Largest   int64        // bytes of the largest key and value, as stored
	Databases map[int]bool // those with keys to restore
	Libraries map[string]string
	Shared    []Item
	KeyGroups *slot.Groups  // the newest in any file
	Level     feature.Level // that the keys need, or 0 if any release can store them
	Conflicts []string      // libraries whose code differs between shards; the first shard's is kept
	Unchecked []string      // files that have no checksum at all
	// Warnings has the distinct warnings of the files' readers, such as one for a newer RDB version.
	Warnings []string
	// Indexes has the search indexes of all files, and SkippedIndexes names those that cannot be restored.
	Indexes        catalog.Catalog
	SkippedIndexes error
	// Modules has an entry for each module type whose data is skipped, with its number of keys.
	Modules map[string]int64
	// Altered describes the keys whose values a restore changes.
	Altered AlteredKeys
	// SlotBytes is the Footprint of the keys to restore that have not expired.
	SlotBytes [slot.Count]float64
	// SlotKeys counts the keys of each slot, including those in transit.
	SlotKeys [slot.Count]int64
	// SlotSavings is the part of SlotBytes that value-compression would save.
	SlotSavings [slot.Count]float64
	// SlotLargest is the stored size of the largest of those keys.
	SlotLargest [slot.Count]int64
	// IndexBytes is the memory of the keys in search indexes, once a caller has measured it. SizeBy discards it.
	IndexBytes *IndexBytes

	archive  *Archive
	shards   []shardContents
	occupied slot.Set     // the slots that have keys
	sizedBy  *slot.Groups // the groups of SlotBytes
	// byDatabase divides SlotBytes and SlotSavings by database and blessing, without the fixed cost of a slot.
	byDatabase map[databaseSlot]keySizes
	// selected, if set, limits the keys to restore; see KeysOf.
	selected func(key []byte) bool
	into     *int              // see IntoDatabase
	omitted  store.DatabaseSet // see WithoutDatabases
	rules    *ruleHistory
	skipped  map[replay.Key]bool // see SkipSplitSeries
	resize   bool                // skipped has changed since SlotBytes was computed

	compression store.CompressionEstimator
}

// IndexBytes is an estimate for one set of definitions and one number of shards.
type IndexBytes struct {
	Definitions string
	Shards      int
	Slots       [slot.Count]float64
}

type shardContents struct {
	keys, inTransit int64
	slots           slot.Set
	ledger          *migrate.Ledger
	groups          keygroup.State // of its file
}

// Size returns the stored size of the files.
func (a *Archive) Size() int64 {
	bytes := a.Shared.Bytes
	for _, s := range a.Shards {
		bytes += s.Bytes
	}
	return bytes
}

// Verify decodes every value and compares the files with the manifest.
func (a *Archive) Verify(ctx context.Context) (*Contents, error) {
	c, err := a.survey(ctx)
	if err != nil {
		return nil, err
	}
	for i, s := range a.Shards {
		if a.Format != 0 && c.shards[i].keys != s.Keys {
			return nil, fmt.Errorf("%q has %d keys in its slots, but the manifest says %d", s.File, c.shards[i].keys, s.Keys)
		}
	}
	return c, nil
}

func (a *Archive) survey(ctx context.Context) (*Contents, error) {
	items, err := a.readShared(ctx)
	if err != nil {
		return nil, err
	}
	c := &Contents{archive: a, Shared: items, Databases: map[int]bool{}, Libraries: map[string]string{}, Modules: map[string]int64{}}
	c.rules = new(ruleHistory)
	now, groupsSeq := time.Now().UnixMilli(), uint64(0)
	for _, s := range a.Shards {
		found, importing := shardContents{slots: s.Slots.set(), ledger: migrate.NewLedger(nil, nil)}, s.Importing.set()
		err := a.scan(ctx, &s, rdb.ReaderOptions{SkippedModule: CountModules(c.Modules), Warn: c.addWarning}, func(r *rdb.Reader, rec *rdb.Record) (err error) {
			switch {
			case rec.Kind == rdb.KindKey:
				at := found.slotOf(rec.Key)
				switch {
				case found.slots.Has(at):
					found.keys++
				case importing.Has(at):
					found.inTransit++
				default:
					c.Obsolete++
					return nil
				}
				c.Databases[rec.DB] = true
				c.Altered.add(rec)
				c.rules.graph.AddRecord(rec)
				c.occupied.Add(at)
				c.SlotKeys[at]++
				c.addSize(at, rec, now)
				c.noteLevel(rec)
				c.Largest = max(c.Largest, rec.Size)
			case rec.Kind == rdb.KindFunction:
				c.addLibrary(string(rec.Text))
			case rec.Kind == rdb.KindAux && string(rec.Key) == rdb.AuxMigration:
				indexes, skipped := catalog.InMetadata(rec.Text)
				c.Indexes = c.Indexes.With(indexes)
				if skipped != nil {
					c.SkippedIndexes = skipped
				}
				var state keygroup.State
				if state, err = keygroup.InMetadata(rec.Text); err != nil {
					return err
				}
				found.groups = state
				if state.Seq > groupsSeq {
					c.KeyGroups, c.sizedBy, groupsSeq = state.Groups, state.Groups, state.Seq
				}
				_, err = found.ledger.Apply(rec.Text)
			case rec.Kind == rdb.KindEnd && r.Unchecked() && a.Format == 0:
				c.Unchecked = append(c.Unchecked, s.File)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		c.Keys, c.InTransit, c.shards = c.Keys+found.keys, c.InTransit+found.inTransit, append(c.shards, found)
	}
	return c, nil
}

// ReceivedFrom returns the slots that the backup's shards have received with all the keys of the shard with this id.
func (c *Contents) ReceivedFrom(id string) (received slot.Set) {
	for _, s := range c.shards {
		for shard, slots := range s.ledger.Receipts().From {
			if shard.String() == id {
				received.Union(&slots)
			}
		}
	}
	return received
}

// CountModules returns a value for rdb.ReaderOptions.SkippedModule that fills modules like Contents.Modules.
func CountModules(modules map[string]int64) func(rdb.ModuleData) {
	return func(m rdb.ModuleData) {
		keys := modules[m.Module]
		if m.IsKey {
			keys++
		}
		modules[m.Module] = keys
	}
}

func (c *Contents) noteLevel(rec *rdb.Record) {
	if rec.Blessed || rec.Value.TimedMembers() || rec.Value.Type == value.Suggestions {
		c.Level = feature.Release012
	}
}

func (c *Contents) addWarning(warning string) {
	if !slices.Contains(c.Warnings, warning) {
		c.Warnings = append(c.Warnings, warning)
	}
}

func (c *Contents) addLibrary(code string) {
	shebang, _, _ := strings.Cut(code, "\n")
	_, name, _ := strings.Cut(shebang, "=") // name is the only attribute that a library can have
	name = strings.Trim(name, " \t\r\"'")
	if known, ok := c.Libraries[name]; !ok {
		c.Libraries[name] = code
	} else if known != code && !slices.Contains(c.Conflicts, name) {
		c.Conflicts = append(c.Conflicts, name)
	}
}

// EachKey calls visit for the keys to restore. If a key is visited twice, the later value is the right one: keys in transit come
// first, because the slot's owner serves a key for as long as it has it. The result of KeysOf visits only the right value.
func (c *Contents) EachKey(ctx context.Context, visit func(slot.Slot, *rdb.Record) error) error {
	visit = c.mapDatabases(visit)
	if c.selected != nil {
		visit = c.skipRepeats(visit)
	}
	for _, inTransit := range []bool{c.selected == nil, c.selected != nil} {
		for i, s := range c.archive.Shards {
			slots := c.shards[i].slots
			if inTransit {
				if c.shards[i].inTransit == 0 {
					continue
				}
				slots = s.Importing.set()
				slots.Subtract(&c.shards[i].slots)
			}
			err := c.archive.scan(ctx, &s, rdb.ReaderOptions{}, func(_ *rdb.Reader, rec *rdb.Record) error {
				at := c.shards[i].slotOf(rec.Key)
				if rec.Kind != rdb.KindKey || !slots.Has(at) || inTransit && c.staleCopy(at, rec.DB, rec.Key) || c.selected != nil && !c.selected(rec.Key) {
					return nil
				} else if c.skips(rec) {
					return nil
				}
				return visit(at, rec)
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// skipRepeats passes on only the first value of each key. It remembers the keys of the slots that were moving.
func (c *Contents) skipRepeats(visit func(slot.Slot, *rdb.Record) error) func(slot.Slot, *rdb.Record) error {
	var moving slot.Set
	for _, s := range c.archive.Shards {
		moving.Union(new(s.Importing.set()))
	}
	type name struct {
		db  int
		key string
	}
	seen := map[name]bool{}
	return func(at slot.Slot, rec *rdb.Record) error {
		if moving.Has(at) {
			n := name{rec.DB, string(rec.Key)}
			if seen[n] {
				return nil
			}
			seen[n] = true
		}
		return visit(at, rec)
	}
}

// KeysOf returns only the keys that have one of slots in a cluster with these key groups. It reads the files again.
func (c *Contents) KeysOf(ctx context.Context, slots slot.Set, groups *slot.Groups) (*Contents, error) {
	part := &Contents{
		archive: c.archive, shards: c.shards, occupied: c.occupied, Largest: c.Largest, Databases: map[int]bool{}, KeyGroups: groups, sizedBy: groups,
		selected: func(key []byte) bool { return slots.Has(groups.Of(key)) }, rules: c.rules,
	}
	now := time.Now().UnixMilli()
	return part, part.EachKey(ctx, func(_ slot.Slot, rec *rdb.Record) error {
		part.Keys++
		part.Databases[rec.DB] = true
		part.addSize(groups.Of(rec.Key), rec, now)
		part.noteLevel(rec)
		return nil
	})
}

// staleCopy reports whether the owner of a slot had sent key without confirmation, and may have deleted it since.
func (c *Contents) staleCopy(at slot.Slot, db int, key []byte) bool {
	for i := range c.shards {
		if s := &c.shards[i]; s.slots.Has(at) {
			return s.ledger.Unconfirmed(db, key)
		}
	}
	return false
}

// scan reads one file to its end and checks its checksums.
func (a *Archive) scan(ctx context.Context, s *Shard, o rdb.ReaderOptions, visit func(*rdb.Reader, *rdb.Record) error) error {
	o.Databases, o.SkipModuleKeys, o.AcceptNewer = store.MaxDatabases, a.SkipModuleKeys, true
	return a.read(ctx, File{s.File, s.Bytes, s.SHA256}, func(in io.Reader) error {
		r := rdb.NewReader(in, o)
		for rec := new(rdb.Record); rec.Kind != rdb.KindEnd; {
			if err := r.Next(rec); err != nil {
				return fmt.Errorf("%q: %w", s.File, err)
			}
			if err := visit(r, rec); err != nil {
				return err
			}
		}
		switch rest, err := io.Copy(io.Discard, in); {
		case err != nil:
			return fmt.Errorf("%q: %w", s.File, err)
		case rest > 0 || len(r.Rest()) > 0: // for example an append-only file with an RDB preamble
			return fmt.Errorf("%q has data after the end of the RDB", s.File)
		}
		return nil
	})
}

// read passes the decoded contents of a file to consume, which must read them all, and compares the file with the manifest.
func (a *Archive) read(ctx context.Context, want File, consume func(io.Reader) error) error {
	f, _, err := a.at.storage().Open(ctx, a.at.join(want.Name))
	if err != nil {
		return a.explainMissing(ctx, err)
	}
	defer func() { _ = f.Close() }()
	m, digest := a.newMeter(ctx), new(maphash.Hash)
	digest.SetSeed(digestSeed)
	known, verified := a.digests[want.Name]
	stored := io.TeeReader(f, m)
	if verified {
		m.sum = digest
	} else {
		stored = io.TeeReader(stored, digest)
	}
	in := io.NopCloser(stored)
	if a.at.Codec != nil {
		if in, err = a.at.Codec.Decode(want.Name, in); err != nil {
			return fmt.Errorf("%q: %w", want.Name, err)
		}
	}
	defer func() { _ = in.Close() }()
	if err := consume(in); err != nil {
		return a.explainMissing(ctx, err) // a bucket can report it in the middle of a file
	}
	switch {
	case verified && digest.Sum64() != known:
		return fmt.Errorf("%q has changed since it was verified", want.Name)
	case !verified && a.Format != 0 && m.file(want.Name) != want:
		return fmt.Errorf("%q does not match the size and SHA-256 checksum in the manifest", want.Name)
	case a.digests == nil:
		a.digests = map[string]uint64{}
	}
	a.digests[want.Name] = digest.Sum64()
	return nil
}

// explainMissing adds the likely cause to the error for a missing file if the manifest is gone too.
func (a *Archive) explainMissing(ctx context.Context, err error) error {
	if !errors.Is(err, fs.ErrNotExist) || !slices.Contains(a.names, manifestName) {
		return err
	} else if _, manifestErr := readManifest(ctx, a.at); !errors.Is(manifestErr, fs.ErrNotExist) {
		return err
	}
	return fmt.Errorf("the backup %s was deleted while it was being read, probably by --keep-for or --keep; choose a later one: %w", a.at.Path, err)
}

var digestSeed = maphash.MakeSeed()

// meter counts and hashes the bytes of a file, and stops a copy when its context ends.
type meter struct {
	ctx      context.Context
	progress *atomic.Int64
	sum      hash.Hash
	bytes    int64
}

func (a *Archive) newMeter(ctx context.Context) *meter {
	return &meter{ctx: ctx, progress: &a.Progress, sum: sha256.New()}
}

func (m *meter) Write(p []byte) (int, error) {
	m.sum.Write(p)
	m.bytes += int64(len(p))
	m.progress.Add(int64(len(p)))
	return len(p), context.Cause(m.ctx)
}

func (m *meter) file(name string) File {
	return File{name, m.bytes, hex.EncodeToString(m.sum.Sum(nil))}
}
