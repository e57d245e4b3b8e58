package store

import (
	"math"
	"sync"
	"sync/atomic"
)

// The store does not count bytes by database, because that would cost every write. It estimates the size of the cache databases from
// their key counts, which are current, and the mean size of a sample of their keys in each stripe.
const (
	// A stripe is sampled again after cacheSurveyMs, or when its size has changed.
	cacheSurveyMs = 2000
	// The size has changed if the number of cache keys has doubled or halved, or if the stripe's bytes differ by one part in this many.
	cacheResizeShare = 8
	// The stripes divide cacheSurveyKeys by their numbers of keys, within the bounds for one sample.
	cacheSurveyKeys                = 8192
	minCacheSample, maxCacheSample = 16, 2048
	// A sample loses this share of its weight with each later one. A few large values can hold most of a cache's memory, and one
	// sample has too few of them.
	cacheSampleDecay = 1.0 / 16
	// cacheSurveyStepKeys is about how many keys one call of SurveyCaches measures at most.
	cacheSurveyStepKeys = 4096
)

// cacheSurvey has the samples for one set of cache databases.
type cacheSurvey struct {
	caches DatabaseSet // immutable

	mu      sync.Mutex // guards next and the samples; its holder does not wait for a stripe
	next    int        // the stripe at which the next call begins
	samples []cacheSample
}

type cacheSample struct {
	atMs            int64
	size            stripeSize   // at the oldest sample in the sums
	bytes, measured float64      // the decaying sums of the samples
	meanBytes       atomic.Int64 // read without a lock
}

// stripeSize is a stripe's number of cache keys, and the bytes of all its databases.
type stripeSize struct{ keys, used int64 }

// resized reports whether the earlier samples describe too different a cache.
func (c *cacheSample) resized(now stripeSize) bool {
	keysDiffer := now.keys > 2*c.size.keys || now.keys < c.size.keys/2
	bytesDiffer := max(now.used-c.size.used, c.size.used-now.used) > c.size.used/cacheResizeShare
	return keysDiffer || bytesDiffer
}

func (c *cacheSample) add(bytes, measured int64, now stripeSize, nowMs int64) {
	kept := 1 - cacheSampleDecay
	if measured >= now.keys || c.resized(now) {
		kept = 0
		c.size = now
	}
	c.atMs = nowMs
	c.bytes = float64(kept*c.bytes) + float64(bytes)
	c.measured = float64(kept*c.measured) + float64(measured)
	c.meanBytes.Store(int64(math.Round(c.bytes / c.measured)))
}

func (c *cacheSample) due(now stripeSize, nowMs int64) bool {
	age := nowMs - c.atMs
	return age >= cacheSurveyMs || age < 0 || c.resized(now)
}

// planCacheSurvey discards the samples of other databases.
func (s *Store) planCacheSurvey(caches DatabaseSet) {
	if caches.Empty() {
		s.cacheSurvey.Store(nil)
	} else if old := s.cacheSurvey.Load(); old == nil || old.caches != caches {
		s.cacheSurvey.Store(&cacheSurvey{caches: caches, samples: make([]cacheSample, len(s.stripes))})
	}
}

// CacheBytes estimates the part of UsedBytes that the evictable keys of the cache databases take. It is 0 if there are no such databases, and
// until SurveyCaches has seen their keys. It takes no lock.
func (s *Store) CacheBytes() (bytes int64) {
	v := s.cacheSurvey.Load()
	if v == nil {
		return 0
	}
	for i := range s.stripes {
		bytes += v.samples[i].meanBytes.Load() * s.evictable(i, AllKeysLRU)
	}
	return min(bytes, s.UsedBytes()) // a bound for each stripe would keep only the errors that are too low
}

// SurveyCaches refreshes the samples behind CacheBytes. It leaves locked stripes to a later call. Call it several times a second.
// It needs no Txn.
func (s *Store) SurveyCaches(nowMs int64) {
	v := s.cacheSurvey.Load()
	if v == nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	total := s.evictableKeys()
	var t Txn
	for n, left := 0, int64(cacheSurveyStepKeys); n < len(s.stripes) && left > 0; n++ {
		stripe := v.next
		v.next = (stripe + 1) % len(s.stripes)
		sample, keys := &v.samples[stripe], s.evictable(stripe, AllKeysLRU)
		now := stripeSize{keys: keys, used: s.stripes[stripe].used.Load()}
		if keys == 0 || !sample.due(now, nowMs) || !t.TryBeginStripe(s, 0, stripe) {
			continue
		}
		t.ExpectReads()
		size := min(max(cacheSurveyKeys*keys/max(total, 1), minCacheSample), maxCacheSample)
		bytes, measured, seen := s.sampleCaches(&s.stripes[stripe], v.caches, size)
		t.End()
		if measured > 0 {
			sample.add(bytes, measured, now, nowMs)
		}
		left -= seen
	}
}

// sampleCaches looks at about size keys of the cache databases in a held stripe, and measures those that are not blessed. Each table
// contributes in proportion to its keys. Their order is that of their hashes, so those after a random position are a random sample.
func (s *Store) sampleCaches(st *stripe, caches DatabaseSet, size int64) (bytes, measured, seen int64) {
	var keys int64
	for db := range s.databases {
		if p := st.parts[s.spaces[db].Load()].Load(); p != nil && caches.Has(db) {
			keys += p.keys()
		}
	}
	stride := int(max(keys/size, 1))
	credit, wanted := st.random(stride), 0
	measure := func(b block) {
		if wanted == 0 {
			return
		}
		wanted, seen = wanted-1, seen+1
		if !blessed(b) {
			measured++
			bytes += Entry{st: st, b: b}.MemoryUsage()
		}
	}
	for db := range s.databases {
		p := st.parts[s.spaces[db].Load()].Load()
		if p == nil || !caches.Has(db) {
			continue
		}
		tables := s.tablesOf(p)
		for i := range tables {
			if !tables[i].used() {
				continue
			}
			credit += st.keysOf(&tables[i])
			wanted, credit = credit/stride, credit%stride
			var pos uint64
			if stride > 1 {
				pos = uint64(st.random(1<<30)) << 34
			}
			for wanted > 0 { // it wraps around at the end of the table
				_, pos = st.scanStep(&tables[i], pos, wanted, measure)
			}
		}
	}
	return bytes, measured, seen
}
