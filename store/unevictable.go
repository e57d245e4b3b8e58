package store

// UnevictableBytes estimates the part of UsedBytes that policy p cannot free. It assumes that the keys that p may evict
// have the same mean size as the others. With cache databases, it relies on CacheBytes.
func (s *Store) UnevictableBytes(p Policy) int64 {
	if p != NoEviction && !s.EvictionScope().Caches.Empty() {
		return max(s.UsedBytes()-s.CacheBytes(), 0)
	}
	var keys, evictable int64
	for db := range s.databases {
		keys += s.DBSize(db)
	}
	for stripe := range s.stripes {
		evictable += s.evictable(stripe, p)
	}
	if p == NoEviction || keys == 0 {
		return s.UsedBytes()
	}
	return int64(float64(s.UsedBytes()) * float64(max(keys-evictable, 0)) / float64(keys))
}
