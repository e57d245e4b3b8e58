package importer

import (
	"context"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// The estimate of a source shard measures up to measuredKeys keys. It reads up to fetchKeys of them, of at most sampledBytes each
// and about sampleBytes together. For a target that compresses or indexes them, it reads up to trainingKeys, to learn dictionaries.
const (
	measuredKeys = 20000
	trainingKeys = 8192
	sampledBytes = 1 << 20
	sampleBytes  = 16 << 20
)

// checkLoad checks the target against the coverage and the estimated size of the source.
func (im *importer) checkLoad(ctx context.Context) (warnings []string, err error) {
	check := backup.LoadCheck{LoadOptions: im.LoadOptions, Sizes: new(manage.SlotLoads), Unsaved: slot.SetOf(slot.Range{Last: slot.Count - 1}), Flush: im.Flush}
	nodes, targets := im.target.Primaries()
	limited, compresses := false, true
	for i, r := range targets {
		if info, _ := r.ReadInfo(ctx); info.Memory().Max > 0 { // the check reports an error
			shard, _ := im.target.ShardCompresses(ctx, nodes[i].ID, info)
			limited, compresses = true, compresses && shard
		}
	}
	groups, err := im.target.KeyGroups(ctx)
	if err != nil {
		return nil, err
	}
	kept, err := backup.KeptIndexes(ctx, im.target, im.Flush || !limited)
	if err != nil {
		return nil, err
	}
	for _, source := range im.sources {
		check.Unsaved.Subtract(&source.slots)
		if !limited {
			continue
		}
		err := source.estimate(ctx, groups, compresses, source.newIndexEstimate(ctx, kept), check.Sizes)
		source.primary.Disconnect()
		if err != nil {
			warnings = append(warnings, "the size of "+source.primary.Addr+" is not checked: "+session.Explain(err))
		}
	}
	more, err := check.Run(ctx, im.target)
	return append(warnings, more...), err
}

// estimate adds the memory that the shard's keys need on the target to sizes. Measured keys count in their own slots. The rest of
// the shard's memory is spread evenly over its slots. A sample of values converts the source's bytes to the target's.
func (s *sourceShard) estimate(ctx context.Context, groups *slot.Groups, compresses bool, indexes indexEstimate, sizes *manage.SlotLoads) error {
	info, err := s.primary.ReadInfo(ctx)
	if err != nil {
		return err
	}
	m := measurement{sample: map[replay.Key]int64{}, groups: groups, compresses: compresses, grouped: map[slot.Slot]float64{}, indexes: indexes}
	before := new(*sizes)
	dbs, keys := session.Keyspace(info)
	for _, db := range dbs {
		if err := m.scan(ctx, s, db); err != nil {
			return err
		}
	}
	ratio, err := m.ratio(ctx, s)
	if err != nil {
		return err
	}
	var rest, grouped float64
	for at, bytes := range m.grouped { // a group is assumed to have the same share of the unmeasured keys
		bytes *= max(float64(keys)/float64(m.keys), 1)
		sizes[at], grouped = sizes[at]+ratio*bytes, grouped+bytes
	}
	if m.keys >= measuredKeys && m.keys < keys {
		// The average misses rare large keys, and used_memory_dataset leaves out the source's overhead for each key.
		measured := m.bytes.Sum(&s.slots)
		byAverage := (measured - m.large) / float64(m.keys) * float64(keys-m.keys)
		rest = max(byAverage, float64(info.Number("used_memory_dataset"))-measured-grouped) / float64(s.slots.Len())
		indexes.sourceBytes = 0 // Redis includes them in used_memory_dataset
	}
	for at := range s.slots.All {
		sizes[at] += ratio * (m.bytes[at] + rest)
	}
	spread(sizes, before, indexes.Bytes(float64(keys)/float64(max(len(m.sample), 1)), 1)+float64(indexes.sourceBytes))
	return nil
}

// measurement is the MEMORY USAGE of some keys of a source shard.
type measurement struct {
	keys    int64
	bytes   manage.SlotLoads
	large   float64              // the bytes of the keys above sampledBytes
	sample  map[replay.Key]int64 // some of the other keys
	sampled int64                // their bytes

	compresses bool                  // the target has value-compression on
	groups     *slot.Groups          // of the target
	grouped    map[slot.Slot]float64 // the bytes of their keys, which are not in bytes
	indexes    indexEstimate
}

func (m *measurement) scan(ctx context.Context, s *sourceShard, db int) error {
	for cursor, more := "0", true; more && m.keys < measuredKeys; more = cursor != "0" {
		next, keys, err := scan(ctx, s.primary, db, cursor, &s.slots)
		if err != nil {
			return err
		}
		sizes, err := s.sizes(ctx, keys)
		if err != nil {
			return err
		}
		for i, key := range keys {
			at, grouped := m.groups.Match([]byte(key.Name))
			if grouped {
				m.grouped[at] += float64(max(sizes[i], 0))
			} else {
				m.bytes[slot.OfString(key.Name)] += float64(max(sizes[i], 0))
			}
			if sizes[i] > sampledBytes && !grouped {
				m.large += float64(sizes[i])
			} else if sizes[i] > 0 && (len(m.sample) < fetchKeys || (m.compresses || m.indexes.needsSample) && len(m.sample) < trainingKeys) && m.sampled < sampleBytes {
				m.sample[key], m.sampled = sizes[i], m.sampled+sizes[i]
			}
		}
		cursor, m.keys = next, m.keys+int64(len(keys))
	}
	return nil
}

// ratio returns the target's bytes per byte of the source. Values too large to sample count as they are.
func (m *measurement) ratio(ctx context.Context, s *sourceShard) (float64, error) {
	var ours, theirs int64
	var compression store.CompressionEstimator
	for keys := slices.SortedFunc(maps.Keys(m.sample), func(a, b replay.Key) int { return a.DB - b.DB }); len(keys) > 0; {
		n, err := s.fetch(ctx, keys, func(key replay.Key, rec *rdb.Record, _ int64) {
			if rec != nil {
				ours, theirs = ours+archive.Footprint(rec), theirs+m.sample[key]
				if key.DB == 0 {
					m.indexes.Add([]byte(key.Name), (*value.Value)(&rec.Value))
				}
				if m.compresses {
					ours -= archive.Saving(&compression, rec)
				}
			}
		})
		if err != nil {
			return 0, err
		}
		keys = keys[n:]
	}
	total := m.bytes.Sum(&s.slots)
	if theirs == 0 {
		return 1, nil
	}
	return (m.large + (total-m.large)*float64(ours)/float64(theirs)) / total, nil
}
