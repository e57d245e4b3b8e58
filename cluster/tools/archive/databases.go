package archive

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

type databaseSlot struct {
	db      int
	slot    slot.Slot
	blessed bool
}

// keySizes has the sums of Footprint and Saving for some keys, and the stored size of the largest.
type keySizes struct {
	bytes, savings float64
	largest        int64
}

// IntoDatabase makes EachKey report all keys in database db. REQUIRES: at most one database has keys.
func (c *Contents) IntoDatabase(db int) {
	c.into, c.Databases, c.IndexBytes = &db, map[int]bool{db: true}, nil
}

// WithoutDatabases returns a copy of c whose EachKey and sizes leave out some databases, except for their blessed keys.
// Its counts of keys are those of c.
func (c *Contents) WithoutDatabases(omit store.DatabaseSet) *Contents {
	kept := map[int]bool{}
	for db := range c.Databases {
		if !omit.Has(db) {
			kept[db] = true
		}
	}
	if len(kept) == len(c.Databases) {
		return c
	}
	part := &Contents{
		Keys: c.Keys, InTransit: c.InTransit, Largest: c.Largest, Databases: kept, Indexes: c.Indexes, KeyGroups: c.KeyGroups,
		archive: c.archive, shards: c.shards, occupied: c.occupied, sizedBy: c.sizedBy, selected: c.selected, into: c.into, omitted: omit,
		rules: c.rules, skipped: c.skipped,
	}
	for place, sizes := range c.byDatabase {
		if kept[place.db] || place.blessed {
			part.addToSlot(place.slot, sizes)
		}
	}
	return part
}

// mapDatabases applies IntoDatabase and WithoutDatabases to the keys that visit gets.
func (c *Contents) mapDatabases(visit func(slot.Slot, *rdb.Record) error) func(slot.Slot, *rdb.Record) error {
	return func(at slot.Slot, rec *rdb.Record) error {
		if c.into != nil {
			rec.DB = *c.into
		}
		if c.omitted.Has(rec.DB) && !rec.Blessed {
			return nil
		}
		return visit(at, rec)
	}
}

// ExtractDatabase writes the keys of one database to a new RDB file, and returns the contents of that file.
func (c *Contents) ExtractDatabase(ctx context.Context, db int, path string) (*Contents, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	w := rdb.NewWriter(f, rdb.WriterOptions{Compress: true})
	w.Begin(rdb.Info{CreatedUnix: time.Now().Unix(), Version: rdb.VersionRedis812})
	w.Select(db, 0, 0)
	err = c.EachKey(ctx, func(_ slot.Slot, rec *rdb.Record) error {
		if rec.DB == db {
			w.Entry(rec.Attributes, rec.Key, &rec.Value)
		}
		return w.Err()
	})
	if err := cmp.Or(err, w.End(), f.Sync(), f.Close()); err != nil {
		return nil, fmt.Errorf("writing %s: %w", path, err)
	}
	a, err := Open(ctx, Location{Path: path})
	if err != nil {
		return nil, err
	}
	return a.Verify(ctx)
}
