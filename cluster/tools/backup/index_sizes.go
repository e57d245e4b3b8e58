package backup

import (
	"context"
	"time"

	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// KeptIndexes returns the cluster's own search indexes that will cover the keys of a load. It leaves out those that the user may not read.
func KeptIndexes(ctx context.Context, c *session.Cluster, flush bool) (catalog.Catalog, error) {
	if flush {
		return catalog.Catalog{}, nil
	}
	encoded, err := DumpIndexes(ctx, c)
	if err != nil && !Unavailable(err) {
		return catalog.Catalog{}, err
	}
	kept, _ := catalog.Decode(encoded) // an estimate can do without the definitions of a later release
	return kept, nil
}

// countIndexes adds the memory that the keys of a restore will take in search indexes. If there are any, and a primary has a
// maxmemory, it reads the files again, unless an earlier call has measured the same indexes.
func (l *LoadCheck) countIndexes(ctx context.Context, c *session.Cluster, contents *archive.Contents) error {
	_, primaries := c.Primaries()
	limited, datasets := false, make([]int64, len(primaries))
	for i, r := range primaries {
		info, err := r.ReadInfo(ctx)
		if err != nil {
			return err
		}
		limited, datasets[i] = limited || info.Memory().Max > 0, info.Number("used_memory_dataset")
	}
	if !limited {
		return nil
	}
	indexes, err := KeptIndexes(ctx, c, l.Flush)
	indexes = indexes.With(contents.Indexes)
	if err != nil || indexes.Len() == 0 {
		return err
	}
	if m := contents.IndexBytes; m == nil || m.Definitions != string(indexes.Encode()) || m.Shards != len(primaries) {
		if contents.IndexBytes, err = measureIndexes(ctx, contents, indexes, len(primaries)); err != nil {
			return err
		}
	}
	sizes := new(*l.Sizes)
	for at, bytes := range contents.IndexBytes.Slots {
		sizes[at] += bytes
	}
	l.Sizes = sizes
	if l.overwritten != nil {
		l.overwritten = withIndexShare(l.overwritten, datasets)
	}
	return nil
}

func measureIndexes(ctx context.Context, contents *archive.Contents, indexes catalog.Catalog, shards int) (*archive.IndexBytes, error) {
	m := &archive.IndexBytes{Definitions: string(indexes.Encode()), Shards: shards}
	footprint, sum, now := catalog.NewFootprint(indexes), 0.0, time.Now().UnixMilli()
	err := contents.EachKey(ctx, func(_ slot.Slot, rec *rdb.Record) error {
		if rec.DB == 0 && (rec.ExpireAt == 0 || rec.ExpireAt > now) {
			weight := footprint.Add(rec.Key, (*value.Value)(&rec.Value))
			m.Slots[contents.SizedBy().Of(rec.Key)] += weight
			sum += weight
		}
		return nil
	})
	if err != nil {
		return nil, err
	} else if sum == 0 {
		return m, nil
	}
	perWeight := footprint.Bytes(1, shards) / sum
	for at := range m.Slots {
		m.Slots[at] *= perWeight
	}
	return m, nil
}

// withIndexShare adds to the memory of each primary's overwritten keys their share of its indexes.
func withIndexShare(overwritten func(context.Context, *session.Cluster) ([]int64, error), datasets []int64) func(context.Context, *session.Cluster) ([]int64, error) {
	return func(ctx context.Context, c *session.Cluster) ([]int64, error) {
		bytes, err := overwritten(ctx, c)
		_, primaries := c.Primaries()
		for i := 0; i < len(primaries) && err == nil; i++ {
			var info session.Vitals
			if info, err = primaries[i].Info(ctx, "INFO", "search"); err == nil {
				bytes[i] += int64(float64(info.Number("search_used_memory_indexes")) * min(float64(bytes[i])/float64(max(datasets[i], 1)), 1))
			}
		}
		return bytes, err
	}
}
