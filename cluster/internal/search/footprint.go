package search

import "slices"

// Rebuilding reports whether an index is incomplete since a load. A new definition does not count, because all nodes build it at once.
func (s *Service) Rebuilding() bool {
	return slices.ContainsFunc(s.indexer.current.Load().all, func(x *index) bool { return x.rebuild && !x.isBuilt() })
}

// IndexBytes estimates the memory that some of this node's keys take in its indexes, from the average of all its keys.
func (s *Service) IndexBytes(keys int64) int64 {
	var all int64
	for db := range s.deps.Store.Databases() {
		all += s.deps.Store.DBSize(db)
	}
	return int64(float64(s.indexer.memory.indexes.Load()) * float64(keys) / float64(max(all, keys, 1)))
}
