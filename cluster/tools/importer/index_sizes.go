package importer

import (
	"context"

	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// indexEstimate predicts the memory that a source shard's keys take in the target's search indexes.
type indexEstimate struct {
	*catalog.Footprint // of the sampled keys, in the indexes that the target keeps
	needsSample        bool
	// sourceBytes is the source's figure for its own indexes, whose definitions arrive only with its snapshot.
	sourceBytes int64
}

func (s *sourceShard) newIndexEstimate(ctx context.Context, kept catalog.Catalog) indexEstimate {
	info, _ := s.primary.Info(ctx, "INFO", "search") // the next request reports a lost connection
	return indexEstimate{catalog.NewFootprint(kept), kept.Len() > 0, session.Vitals(info).Number("search_used_memory_indexes")}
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
