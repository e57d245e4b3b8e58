package store

// UnevictableBytes estimates the part of UsedBytes that policy p cannot free. It assumes that keys with and without an expiry time
// have the same mean size.
func (s *Store) UnevictableBytes(p Policy) int64 {
	var keys, evictable int64
	for stripe := range s.stripes {
		keys += s.evictable(stripe, AllKeysLRU)
		evictable += s.evictable(stripe, p)
	}
	if p == NoEviction || keys == 0 {
		return s.UsedBytes()
	}
	return int64(float64(s.UsedBytes()) * float64(max(keys-evictable, 0)) / float64(keys))
}
