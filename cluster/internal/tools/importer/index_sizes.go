package importer

import (
	"context"

	"github.com/sextantdb/sextant/cluster/internal/search/catalog"
	"github.com/sextantdb/sextant/cluster/internal/tools/session"
	"github.com/sextantdb/sextant/cluster/manage"
)

// indexEstimate predicts the memory that a source shard's keys take in the target's search indexes.
type indexEstimate struct {
	*catalog.Footprint       // of the sampled keys
	foreignBytes       int64 // the source's own figure, if it is not Sextant and so cannot list its definitions
}

// newIndexEstimate combines the indexes that the target keeps with those of the source.
func (s *sourceShard) newIndexEstimate(ctx context.Context, kept catalog.Catalog) indexEstimate {
	var foreignBytes int64
	// A source without search has no such section, and the caller notices a lost connection.
	fields, err := s.primary.Info(ctx, "INFO", "search")
	if info := session.Vitals(fields); err == nil && info.Number("search_number_of_indexes") > 0 {
		if reply, err := s.primary.Call(ctx, session.ReplyTimeout, "FT._DUMP"); err == nil {
			own, _ := catalog.Decode(reply.Str) // the import skips the definitions that are not supported
			kept = kept.With(own)
		} else {
			foreignBytes = info.Number("search_used_memory_indexes")
		}
	}
	return indexEstimate{catalog.NewFootprint(kept), foreignBytes}
}

// spread adds bytes to the slots in proportion to how much each has grown since before.
func spread(sizes, before *manage.SlotLoads, bytes float64) {
	var growth float64
	for at := range sizes {
		growth += sizes[at] - before[at]
	}
	for at := 0; growth > 0 && at < len(sizes); at++ {
		sizes[at] += bytes * (sizes[at] - before[at]) / growth
	}
}
