package search

import "github.com/sextantdb/sextant/store"

// IndexBytes is the memory of this node's indexes.
func (s *Service) IndexBytes() int64 { return s.indexer.memory.indexes.Load() }

// DocumentBytes estimates the memory that a key takes in the indexes, from the average document of each. REQUIRES: its stripe is held.
func (s *Service) DocumentBytes(db int, e store.Entry) (bytes int64) {
	for _, x := range s.indexer.current.Load().all {
		if db != 0 || !accepts(x.def, e.Type()) || !x.def.Covers(e.Key()) {
			continue
		}
		if included, _ := x.def.Includes(e.Key(), sourceOf(e, 0)); included {
			bytes += x.queue.average.Load()
		}
	}
	return bytes
}
